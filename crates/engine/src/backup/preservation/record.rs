//! Reduces a message to the digests by which it is found at another sequence, or in another stream.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use crate::backup::stream_backup::StreamBackup;
use crate::copies::SOURCE_HEADER;
use lifeboat_archive::internal::offline::content_digest;
use lifeboat_archive::internal::{Message, Result};
use lifeboat_model::internal::Sequences;

#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    pub(super) sequence: u64,
    pub(super) time_ns: i64,
    pub(super) subject: u64,
    /// The subject, the payload and the headers, apart from the origin, which a repair can correct.
    pub(super) content: u64,
    pub(super) payload: u64,
    /// The subject, the payload and the `Nats-Msg-Id`, if there is one.
    pub(super) publish: Option<u64>,
    pub(super) origin: Option<Origin>,
}

/// Where a mirror or source has taken a message from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Origin {
    /// The index of the mirror or source in the configuration.
    pub(super) link: usize,
    pub(super) sequence: u64,
}

impl Record {
    pub(super) fn of(message: &Message<'_>, origin: Option<Origin>) -> Self {
        let body = content_digest(message);
        // The first line has the version.
        let fields = message.headers.split(|byte| *byte == b'\n').skip(1);
        let fields = fields.map(<[u8]>::trim_ascii_end);
        let fields: Vec<_> = fields
            .filter(|field| !field.is_empty() && !field.starts_with(SOURCE_HEADER.as_bytes()))
            .collect();
        Self {
            sequence: message.sequence,
            time_ns: message.time_ns,
            subject: hash(message.subject),
            content: hash((body, fields)),
            payload: payload_digest(message.payload),
            publish: message.header("Nats-Msg-Id").map(|id| hash((body, id))),
            origin,
        }
    }
}

pub(super) fn payload_digest(payload: &[u8]) -> u64 {
    content_digest(&Message {
        sequence: 0,
        subject: b"",
        headers: b"",
        payload,
        time_ns: 0,
    })
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

pub(super) fn read(
    stream: &StreamBackup,
    sequences: &Sequences,
    mut visit: impl FnMut(&Message<'_>),
) -> Result<()> {
    if sequences.is_empty() {
        return Ok(());
    }
    stream.archive.messages(Some(sequences), &mut |message| {
        visit(message);
        Ok(())
    })
}

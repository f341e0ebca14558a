//! The messages of an application, which stay in memory until its test has reported their IDs. The history has only digests.

use std::collections::HashMap;

use lifeboat_archive::internal::protocol::{Message, text};
use lifeboat_model::internal::Digest;

/// An ID has to be in this first part of a payload.
const MAX_PAYLOAD_BYTES: usize = 256 << 10;
const MAX_BYTES: usize = 256 << 20;
const MAX_MESSAGES: usize = 1_000_000;

#[derive(Debug, Default)]
pub(crate) struct Contents {
    messages: HashMap<Digest, Content>,
    bytes: usize,
    /// Whether a limit was reached, so that later messages are missing.
    pub(crate) is_incomplete: bool,
}

#[derive(Debug)]
pub(crate) struct Content {
    pub(crate) subject: String,
    pub(crate) headers: Box<[u8]>,
    pub(crate) payload: Box<[u8]>,
    pub(crate) payload_digest: Digest,
    /// The digest of its `Nats-Msg-Id`.
    pub(crate) id_digest: Option<Digest>,
    /// Whether a consumer has delivered it. Otherwise it can have gone to other clients only.
    pub(crate) is_delivered: bool,
}

impl Contents {
    pub(super) fn add(&mut self, message: &Message<'_>, is_delivered: bool) {
        let Message {
            subject,
            headers,
            payload,
            ..
        } = *message;
        if subject.starts_with(b"$JS.") || subject.starts_with(b"_INBOX.") {
            return;
        }
        self.is_incomplete |= self.bytes > MAX_BYTES || self.messages.len() >= MAX_MESSAGES;
        if self.is_incomplete {
            return;
        }
        let payload_digest = Digest::of(payload);
        let key = Digest::of_parts([subject, headers, &payload_digest.to_bytes()]);
        let content = self.messages.entry(key).or_insert_with(|| {
            let payload = &payload[..payload.len().min(MAX_PAYLOAD_BYTES)];
            self.bytes += subject.len() + headers.len() + payload.len();
            Content {
                subject: text(subject),
                headers: headers.into(),
                payload: payload.into(),
                payload_digest,
                id_digest: message.header("Nats-Msg-Id").map(Digest::of),
                is_delivered,
            }
        });
        content.is_delivered |= is_delivered;
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Content> {
        self.messages.values()
    }
}

//! The entries of a message archive (`NATSARC1`, ADR-63, `server/archive/archive.go`).
//!
//! The archive begins with eight bytes of magic. Entries follow:
//! ```text
//! uvarint name length | varint time ns | uvarint sequence | uvarint header size
//! | uvarint payload size | name | headers | payload
//! ```
//! The first entry is `state.json`. Then come `consumers/<name>` for each consumer that the state counts, the
//! messages in ascending order, and a closing entry with only zero fields. Only the S2 frames around the archive
//! have checksums.

use serde::{Deserialize, Serialize};

use super::super::compression::{Decoder, Span};
use super::super::cursor::{Cursor, put_uvarint, put_varint};
use super::super::defect::DefectKind;
use super::super::error::{ArchiveError, Result};

/// The first decoded bytes of a message archive.
pub(crate) const MAGIC: &[u8] = b"NATSARC1";
pub(super) const STATE: &str = "state.json";
pub(super) const CONSUMERS: &str = "consumers/";
/// Maximum length of a name. Servers accept 1 MiB (`maxNameLen`), but subjects in a block have at most 64 KiB.
const MAX_NAME_BYTES: u64 = u16::MAX as u64;
/// Maximum length of headers and of a payload. Servers accept only smaller messages, so a greater length is
/// damage.
const MAX_PART_BYTES: u64 = 64 << 20;
pub(super) const PLACE: &str = "the message archive";

/// The fields of an entry before its name.
#[derive(Default, PartialEq)]
pub(super) struct EntryHeader {
    pub(super) name_length: u64,
    pub(super) time_ns: i64,
    pub(super) sequence: u64,
    pub(super) header_length: u64,
    pub(super) payload_length: u64,
}

/// An entry, borrowed from the read buffer.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Entry<'a> {
    pub(super) time_ns: i64,
    pub(super) sequence: u64,
    pub(super) name: &'a [u8],
    pub(super) headers: &'a [u8],
    pub(super) payload: &'a [u8],
}

/// The payload of a consumer's entry (`SnapshotConsumerState` in `stream_backup.go`).
#[derive(Serialize, Deserialize)]
pub(super) struct ConsumerEntry<C, S> {
    pub(super) config: C,
    pub(super) state: S,
}

fn damaged(kind: DefectKind, detail: impl Into<String>) -> ArchiveError {
    ArchiveError::Damaged(kind.at(PLACE, detail))
}

fn truncated() -> ArchiveError {
    damaged(DefectKind::Truncated, "truncated inside an entry")
}

/// An entry whose content is still in the decoder.
pub(super) struct EntrySpan {
    header: EntryHeader,
    content: Span,
}

/// Reads the next entry. Returns `None` for the closing entry, whose fields are all zero.
pub(super) fn read(input: &mut Decoder) -> Result<Option<EntrySpan>> {
    let header = EntryHeader::read(input)?;
    if header == EntryHeader::default() {
        return Ok(None);
    }
    let length = header.name_length + header.header_length + header.payload_length;
    let content = input.read_span(to_size(length))?.ok_or_else(truncated)?;
    Ok(Some(EntrySpan { header, content }))
}

/// Converts a length of a header that is not [too large](EntryHeader::is_too_large).
fn to_size(length: u64) -> usize {
    usize::try_from(length).unwrap_or(usize::MAX)
}

impl EntrySpan {
    pub(super) fn entry<'a>(&'a self, input: &'a Decoder) -> Entry<'a> {
        let content = input.content_of(&self.content);
        let (name, rest) = content.split_at(to_size(self.header.name_length));
        let (headers, payload) = rest.split_at(to_size(self.header.header_length));
        Entry {
            time_ns: self.header.time_ns,
            sequence: self.header.sequence,
            name,
            headers,
            payload,
        }
    }
}

impl EntryHeader {
    fn read(input: &mut Decoder) -> Result<Self> {
        /// Five integers of at most ten bytes.
        const MAX_BYTES: usize = 50;
        let bytes = input.peek(MAX_BYTES)?;
        if bytes.is_empty() {
            let detail = "the closing entry is missing, so it may be truncated between two entries";
            return Err(damaged(DefectKind::NotClosed, detail));
        }
        let mut cursor = Cursor::new(bytes);
        let Some(header) = Self::parse(&mut cursor) else {
            return Err(if cursor.is_empty() {
                truncated()
            } else {
                damaged(DefectKind::TooLarge, "an integer has more than 64 bits")
            });
        };
        let length = bytes.len() - cursor.rest().len();
        input.consume(length);
        if header.is_too_large() {
            let detail = format!(
                "an entry is too large: {} bytes of name, {} of headers, {} of payload",
                header.name_length, header.header_length, header.payload_length
            );
            return Err(damaged(DefectKind::TooLarge, detail));
        }
        Ok(header)
    }

    pub(super) fn is_too_large(&self) -> bool {
        self.name_length > MAX_NAME_BYTES
            || self.header_length.max(self.payload_length) > MAX_PART_BYTES
    }

    pub(super) fn parse(cursor: &mut Cursor<'_>) -> Option<Self> {
        Some(Self {
            name_length: cursor.uvarint()?,
            time_ns: cursor.varint()?,
            sequence: cursor.uvarint()?,
            header_length: cursor.uvarint()?,
            payload_length: cursor.uvarint()?,
        })
    }
}

impl Entry<'_> {
    /// Appends the entry without its headers and payload.
    pub(super) fn put_header(&self, into: &mut Vec<u8>) {
        put_uvarint(into, self.name.len() as u64);
        put_varint(into, self.time_ns);
        put_uvarint(into, self.sequence);
        put_uvarint(into, self.headers.len() as u64);
        put_uvarint(into, self.payload.len() as u64);
        into.extend_from_slice(self.name);
    }
}

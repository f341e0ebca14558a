//! The records of a block file (`<N>.blk`), as the server's `filestore.go` writes them.
//!
//! All integers are little endian:
//! ```text
//! total length u32 (bit 31: has headers) | sequence u64 (bit 63: erased, bit 62: tombstone)
//! | time i64 ns | subject length u16 | subject | [header length u32 | headers] | payload | hash u64
//! ```
//! The hash is HighwayHash-64 over sequence, time, subject, headers and payload, keyed by the SHA-256 of
//! `<stream>-<block index>`. It does not cover the lengths. If a damaged length moves bytes between subject,
//! headers and payload, the hash still matches.
//!
//! To find such damage, a scan reports malformed headers and subjects that NATS clients can't publish to, and
//! compares the number of messages per subject with the index. Malformed headers and subjects are no proof of
//! damage: servers accept any bytes as headers, and subject transforms can create such subjects.

use std::ops::Range;

use super::super::cursor::Cursor;
use super::super::defect::{Defect, DefectKind};
use super::super::message::{Message, RECORD_BYTES};
use super::hash::HashKey;

pub(super) const HAS_HEADERS: u32 = 1 << 31;
pub(super) const ERASED: u64 = 1 << 63;
pub(super) const TOMBSTONE: u64 = 1 << 62;
/// Maximum size of a record. Servers have the same limit (`rlBadThresh`).
pub(crate) const MAX_RECORD_BYTES: usize = 32 << 20;
pub(super) const HASH_BYTES: usize = 8;
/// Position of sequence and time in a record.
const STAMP: Range<usize> = 4..20;

/// A record of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Record<'a> {
    /// A message.
    Message(Message<'a>),
    /// The sequence of a record without a message: it was erased in place, or there never was one.
    Erased(u64),
    /// A deleted sequence. Its message is in this block or in an earlier one.
    Tombstone(u64),
}

/// Reads the records of a block in order. After a damaged record, reading continues if its length is valid.
#[derive(Debug)]
pub(super) struct Records<'a> {
    place: &'a str,
    rest: &'a [u8],
    key: Option<HashKey>,
    last_hash: [u8; HASH_BYTES],
}

impl<'a> Records<'a> {
    /// Reads the records of a block. With a key, their hashes are checked.
    pub(super) fn new(block: &'a [u8], place: &'a str, key: Option<HashKey>) -> Self {
        Self {
            place,
            rest: block,
            key,
            last_hash: [0; HASH_BYTES],
        }
    }

    pub(super) fn last_hash(&self) -> [u8; HASH_BYTES] {
        self.last_hash
    }

    fn read(&mut self) -> Result<Record<'a>, Defect> {
        let rest = std::mem::take(&mut self.rest);
        let truncated = || DefectKind::Truncated.at(self.place, "the last record is truncated");
        let length = Cursor::new(rest).u32().ok_or_else(truncated)?;
        let has_headers = length & HAS_HEADERS != 0;
        let length = usize::try_from(length & !HAS_HEADERS).unwrap_or(usize::MAX);
        if !(RECORD_BYTES..=MAX_RECORD_BYTES).contains(&length) {
            let remaining = rest.len();
            let detail = format!(
                "invalid record length {length}: the remaining {remaining} bytes can't be read"
            );
            return Err(DefectKind::Record.at(self.place, detail));
        }
        let (record, rest) = rest.split_at_checked(length).ok_or_else(truncated)?;
        // The next record can be read even if this one is damaged.
        self.rest = rest;
        self.last_hash
            .copy_from_slice(&record[length - HASH_BYTES..]);
        decode(record, has_headers, self.key, self.place)
    }
}

/// Decodes one record of at least [`RECORD_BYTES`], without looking at its length field.
pub(super) fn decode<'a>(
    record: &'a [u8],
    has_headers: bool,
    key: Option<HashKey>,
    place: &str,
) -> Result<Record<'a>, Defect> {
    let (body, hash) = record.split_at(record.len() - HASH_BYTES);
    let Some(message) = split_fields(body, has_headers) else {
        return Err(DefectKind::Record.at(place, "the lengths in a record exceed its size"));
    };
    let sequence = message.sequence & !(ERASED | TOMBSTONE);
    let has_wrong_hash = |key| hash_fields(key, &body[STAMP], &message) != hash;
    if key.is_some_and(has_wrong_hash) {
        let detail = format!("the hash of sequence {sequence} does not match");
        return Err(DefectKind::RecordChecksum.at(place, detail));
    }
    Ok(if message.sequence & TOMBSTONE != 0 {
        Record::Tombstone(sequence)
    } else if message.sequence & ERASED != 0 {
        Record::Erased(sequence)
    } else {
        Record::Message(message)
    })
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, Defect>;

    fn next(&mut self) -> Option<Self::Item> {
        (!self.rest.is_empty()).then(|| self.read())
    }
}

/// Splits a record without its hash. The sequence still has the bits for erased records and tombstones.
fn split_fields(body: &[u8], has_headers: bool) -> Option<Message<'_>> {
    let mut fields = Cursor::new(body.get(STAMP.start..)?);
    let (sequence, time_ns) = (fields.u64()?, fields.i64()?);
    let subject_length = usize::from(fields.u16()?);
    let subject = fields.bytes(subject_length)?;
    let mut headers: &[u8] = &[];
    if has_headers {
        let length = usize::try_from(fields.u32()?).ok()?;
        headers = fields.bytes(length)?;
    }
    Some(Message {
        sequence,
        subject,
        headers,
        payload: fields.rest(),
        time_ns,
    })
}

/// Computes the hash of a record. `stamp` contains its encoded sequence and time.
fn hash_fields(key: HashKey, stamp: &[u8], message: &Message<'_>) -> [u8; HASH_BYTES] {
    key.hash([stamp, message.subject, message.headers, message.payload])
}

/// Appends the record of a message, which must not exceed [`MAX_RECORD_BYTES`].
pub(super) fn put_message(into: &mut Vec<u8>, message: &Message<'_>, key: HashKey) {
    let (length, headers) = (message.stored_bytes(), message.headers);
    let mut length = u32::try_from(length).unwrap_or(u32::MAX);
    if !headers.is_empty() {
        length |= HAS_HEADERS;
    }
    let start = into.len();
    into.extend(length.to_le_bytes());
    into.extend(message.sequence.to_le_bytes());
    into.extend(message.time_ns.to_le_bytes());
    let subject_length = u16::try_from(message.subject.len()).unwrap_or(u16::MAX);
    into.extend(subject_length.to_le_bytes());
    into.extend(message.subject);
    if !headers.is_empty() {
        into.extend(
            u32::try_from(headers.len())
                .unwrap_or(u32::MAX)
                .to_le_bytes(),
        );
        into.extend(headers);
    }
    into.extend(message.payload);
    let hash = hash_fields(key, &into[start..][STAMP], message);
    into.extend(hash);
}

/// Appends the record of a sequence without a message, as the server's `SkipMsg` does.
pub(super) fn put_erased(into: &mut Vec<u8>, sequence: u64, time_ns: i64, key: HashKey) {
    let erased = Message {
        sequence: sequence | ERASED,
        subject: b"",
        headers: b"",
        payload: b"",
        time_ns,
    };
    put_message(into, &erased, key);
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: Message<'_> = Message {
        sequence: 1,
        subject: b"a.b",
        headers: b"NATS/1.0\r\nA: b\r\n\r\n",
        payload: b"payload",
        time_ns: 1_700_000_000,
    };

    fn key() -> HashKey {
        HashKey::of_block("S", 1)
    }

    fn read(block: &[u8]) -> Vec<Result<Record<'_>, Defect>> {
        Records::new(block, "block 1", Some(key())).collect()
    }

    #[test]
    fn reads_messages_erased_records_and_tombstones() {
        let mut block = Vec::new();
        put_message(&mut block, &MESSAGE, key());
        put_erased(&mut block, 2, 0, key());
        put_erased(&mut block, 1 | TOMBSTONE, 0, key());
        let records: Vec<_> = read(&block).into_iter().map(Result::unwrap).collect();
        let expected = [
            Record::Message(MESSAGE),
            Record::Erased(2),
            Record::Tombstone(1),
        ];
        assert_eq!(records, expected);
    }

    #[test]
    fn detects_every_flipped_bit_and_every_truncation() {
        let mut block = Vec::new();
        put_message(&mut block, &MESSAGE, key());
        for index in 0..block.len() * 8 {
            let mut flipped = block.clone();
            flipped[index / 8] ^= 1 << (index % 8);
            let is_damaged = |record: &Result<Record<'_>, Defect>| match record {
                Ok(Record::Message(message)) => message.has_odd_headers(),
                other => other.is_err(),
            };
            assert!(read(&flipped).iter().any(is_damaged), "bit {index}");
        }
        for length in 1..block.len() {
            assert!(
                read(&block[..length]).iter().any(Result::is_err),
                "truncated to {length}"
            );
        }
    }

    #[test]
    fn reads_the_records_after_a_damaged_one() {
        let mut block = Vec::new();
        put_message(&mut block, &MESSAGE, key());
        let first = block.len();
        put_message(
            &mut block,
            &Message {
                sequence: 2,
                ..MESSAGE
            },
            key(),
        );
        block[first - 9] ^= 1;
        let records = read(&block);
        assert!(records[0].is_err());
        assert!(matches!(records[1], Ok(Record::Message(message)) if message.sequence == 2));
    }
}

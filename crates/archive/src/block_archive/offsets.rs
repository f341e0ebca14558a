//! Locates payloads and header lengths in a block file. Only tests that corrupt blocks need this.

use std::ops::Range;

use super::super::message::Message;
use super::record::{Record, Records};

/// Returns the positions of the payloads in a block file. Empty for a compressed or encrypted block.
pub fn payload_ranges(block: &[u8]) -> Vec<Range<usize>> {
    let ranges = messages(block).map(|message| range_of(block, message.payload));
    ranges.filter(|range| !range.is_empty()).collect()
}

/// The field of a record that contains the length of the message's headers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeaderLength {
    /// Offset of the field in the block. It has four bytes, little endian.
    pub offset: usize,
    /// Length of the headers.
    pub length: u32,
    /// Length of headers and payload together.
    pub max: u32,
}

/// Returns the header lengths of the messages in a block file. The hashes of records do not cover them.
pub fn header_lengths(block: &[u8]) -> Vec<HeaderLength> {
    let with_headers = messages(block).filter(|message| !message.headers.is_empty());
    let lengths = with_headers.map(|message| {
        let (headers, payload) = (message.headers.len(), message.payload.len());
        HeaderLength {
            offset: range_of(block, message.headers).start - size_of::<u32>(),
            length: u32::try_from(headers).unwrap_or(u32::MAX),
            max: u32::try_from(headers + payload).unwrap_or(u32::MAX),
        }
    });
    lengths.collect()
}

fn messages(block: &[u8]) -> impl Iterator<Item = Message<'_>> {
    Records::new(block, "a block", None).filter_map(|record| match record {
        Ok(Record::Message(message)) => Some(message),
        Ok(Record::Erased(_) | Record::Tombstone(_)) | Err(_) => None,
    })
}

fn range_of(block: &[u8], part: &[u8]) -> Range<usize> {
    let start = part.as_ptr().addr() - block.as_ptr().addr();
    start..start + part.len()
}

#[cfg(test)]
mod tests {
    use super::super::hash::HashKey;
    use super::super::record::put_message;
    use super::*;
    use crate::Message;

    #[test]
    fn locates_payloads_and_header_lengths() {
        let key = HashKey::of_block("S", 1);
        let mut block = Vec::new();
        for (sequence, payload) in [(1, &b"first"[..]), (2, b""), (3, b"third")] {
            let message = Message {
                sequence,
                time_ns: 7,
                subject: b"s",
                headers: b"NATS/1.0\r\n\r\n",
                payload,
            };
            put_message(&mut block, &message, key);
        }
        let ranges = payload_ranges(&block);
        let payloads: Vec<_> = ranges.into_iter().map(|range| &block[range]).collect();
        assert_eq!(payloads, [b"first", b"third"]);
        let lengths = header_lengths(&block);
        assert_eq!(lengths.len(), 3);
        for length in &lengths {
            let field = &block[length.offset..length.offset + 4];
            assert_eq!(field, 12_u32.to_le_bytes());
            assert_eq!(length.length, 12);
        }
        let max: Vec<_> = lengths.iter().map(|length| length.max).collect();
        assert_eq!(max, [17, 12, 17]);
    }

    #[test]
    fn finds_nothing_in_compressed_or_invalid_blocks() {
        for bytes in [&b""[..], b"cmp\x01\x05hello, world, hello", &[0xff; 100]] {
            assert!(payload_ranges(bytes).is_empty() && header_lengths(bytes).is_empty());
        }
    }
}

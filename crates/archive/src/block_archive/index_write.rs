//! Writes `index.db` for new blocks. With an index, servers load a stream without reading its blocks, which halves
//! the time of large restores.
//!
//! All servers read version 1 of the format. The index is omitted if this version can't describe the stream: with
//! gaps inside a block, or with messages that have a time to live or a schedule. It is also omitted for streams
//! with many subjects, to limit memory use. Servers then rebuild it from the blocks.

use std::collections::HashMap;

use serde_json::{Map, Value};

use super::super::cursor::{put_uvarint, put_varint};
use super::super::message::Message;
use super::hash::HashKey;
use super::index::MAGIC;
use lifeboat_model::internal::RemovalRules;

const VERSION: u8 = 1;
const MAX_SUBJECTS: usize = 100_000;

/// Collects the contents of the index while blocks are written.
#[derive(Debug, Default)]
pub(super) struct IndexWriter {
    blocks: Vec<Block>,
    subjects: HashMap<Box<[u8]>, Subject>,
    /// Whether the index is omitted.
    is_omitted: bool,
}

#[derive(Debug)]
struct Block {
    number: u64,
    bytes: u64,
    /// Sequence and time of the first message.
    first: (u64, i64),
    /// Sequence and time of the last message.
    last: (u64, i64),
}

#[derive(Debug)]
struct Subject {
    messages: u64,
    first_block: u64,
    last_block: u64,
}

impl IndexWriter {
    pub(super) fn begin(config: &Map<String, Value>) -> Self {
        Self {
            is_omitted: RemovalRules::of(config).can_time_messages(),
            ..Self::default()
        }
    }

    pub(super) fn omit(&mut self) {
        self.is_omitted = true;
        self.subjects.clear();
    }

    pub(super) fn message(&mut self, number: u64, message: &Message<'_>) {
        if self.is_omitted {
            return;
        }
        let position = (message.sequence, message.time_ns);
        match self.blocks.last_mut() {
            Some(block) if block.number == number => {
                if message.sequence != block.last.0 + 1 {
                    return self.omit();
                }
                block.last = position;
                block.bytes += message.stored_bytes();
            }
            _ => self.blocks.push(Block {
                number,
                bytes: message.stored_bytes(),
                first: position,
                last: position,
            }),
        }
        if let Some(subject) = self.subjects.get_mut(message.subject) {
            subject.messages += 1;
            subject.last_block = number;
        } else if self.subjects.len() < MAX_SUBJECTS {
            let subject = Subject {
                messages: 1,
                first_block: number,
                last_block: number,
            };
            self.subjects.insert(message.subject.into(), subject);
        } else {
            self.omit();
        }
    }

    /// Returns the content of the file, or `None` if the index is omitted or the difference of two times
    /// overflows. `last_hash` is the hash of the last record.
    pub(super) fn finish(&self, stream: &str, last_hash: [u8; 8]) -> Option<Vec<u8>> {
        let (first, last) = (self.blocks.first()?, self.blocks.last()?);
        if self.is_omitted {
            return None;
        }
        let messages = |block: &Block| block.last.0 - block.first.0 + 1;
        let base_time = first.first.1;
        let mut index = vec![MAGIC, VERSION];
        put_uvarint(&mut index, self.blocks.iter().map(messages).sum());
        put_uvarint(
            &mut index,
            self.blocks.iter().map(|block| block.bytes).sum(),
        );
        put_uvarint(&mut index, first.first.0);
        put_varint(&mut index, base_time);
        put_uvarint(&mut index, last.last.0);
        put_varint(&mut index, last.last.1);
        put_uvarint(&mut index, self.subjects.len() as u64);
        for (subject, counts) in &self.subjects {
            put_uvarint(&mut index, subject.len() as u64);
            index.extend_from_slice(subject);
            put_uvarint(&mut index, counts.messages);
            put_uvarint(&mut index, counts.first_block);
            if counts.messages > 1 {
                put_uvarint(&mut index, counts.last_block);
            }
        }
        put_uvarint(&mut index, self.blocks.len() as u64);
        for block in &self.blocks {
            put_uvarint(&mut index, block.number);
            put_uvarint(&mut index, block.bytes);
            put_uvarint(&mut index, block.first.0);
            put_varint(&mut index, block.first.1.checked_sub(base_time)?);
            put_uvarint(&mut index, block.last.0);
            put_varint(&mut index, block.last.1.checked_sub(base_time)?);
            // Number of deleted sequences inside the block.
            put_uvarint(&mut index, 0);
        }
        put_uvarint(&mut index, last.number);
        index.extend_from_slice(&last_hash);
        let hash = HashKey::of_stream(stream).hash([&index[..]]);
        index.extend_from_slice(&hash);
        Some(index)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::stream_index::Index;

    fn write(config: &Value, messages: &[(u64, u64, &str)]) -> Option<Index> {
        let mut writer = IndexWriter::begin(config.as_object().unwrap());
        for (block, sequence, subject) in messages {
            writer.message(
                *block,
                &Message {
                    sequence: *sequence,
                    subject: subject.as_bytes(),
                    headers: b"",
                    payload: b"x",
                    time_ns: 1000 + i64::try_from(*sequence).unwrap(),
                },
            );
        }
        let bytes = writer.finish("S", [7; 8])?;
        let (index, defect) = Index::decode(&bytes, Some("S")).unwrap();
        assert_eq!(defect, None);
        Some(index)
    }

    #[test]
    fn written_index_can_be_decoded() {
        let messages = [(1, 5, "a"), (1, 6, "b"), (2, 9, "a")];
        let index = write(&json!({}), &messages).unwrap();
        assert_eq!(
            (index.messages, index.first_sequence, index.last_sequence),
            (3, 5, 9)
        );
        assert_eq!((index.last_block, index.last_hash), (2, [7; 8]));
        assert!(index.contains(1, 6) && index.contains(2, 9) && !index.contains(1, 4));
    }

    #[test]
    fn omits_the_index_for_streams_that_version_1_can_not_describe() {
        assert!(write(&json!({}), &[(1, 5, "a"), (1, 7, "a")]).is_none());
        assert!(write(&json!({ "allow_msg_ttl": true }), &[(1, 5, "a")]).is_none());
        assert!(write(&json!({}), &[]).is_none());
    }
}

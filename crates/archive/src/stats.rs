//! Statistics that are collected while an archive is read.

use std::hash::{DefaultHasher, Hasher as _};

use super::message::Message;

/// Size of the data that was read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct Stats {
    /// Number of bytes after decompression.
    pub bytes: u64,
    /// Number of blocks. Always 0 for a message archive.
    pub blocks: u64,
    /// Number of messages, including deleted ones.
    pub messages: u64,
    /// Number of tombstones and of records without a message.
    pub deletions: u64,
}

/// Total size and time range of messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct MessageTotals {
    /// Size of their records in a stream's blocks.
    pub bytes: u64,
    /// Time of the first message, in nanoseconds since 1970.
    pub first_time_ns: Option<i64>,
    /// Time of the last message, in nanoseconds since 1970.
    pub last_time_ns: Option<i64>,
}

impl MessageTotals {
    /// Adds a message.
    pub fn add(&mut self, message: &Message<'_>) {
        self.bytes += message.stored_bytes();
        self.first_time_ns.get_or_insert(message.time_ns);
        self.last_time_ns = Some(message.time_ns);
    }
}

/// The number of messages per subject, reduced to one hash. It does not depend on the order of the messages and
/// needs constant memory. If two hashes differ, the counts differ.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SubjectCounts(u64);

impl SubjectCounts {
    /// Adds messages on a subject. Servers index neither empty subjects nor subjects with the byte 127
    /// (`stree.Insert`), so these are skipped.
    pub(super) fn add(&mut self, subject: &[u8], messages: u64) {
        if subject.is_empty() || subject.contains(&0x7f) {
            return;
        }
        let term = subject_hash(subject).wrapping_mul(messages);
        self.0 = self.0.wrapping_add(term);
    }
}

pub(super) fn subject_hash(subject: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(subject);
    hasher.finish()
}

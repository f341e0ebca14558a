//! The content of `index.db`. `block_archive` reads and writes the file.

use std::collections::BTreeMap;

use super::stats::SubjectCounts;
use lifeboat_model::internal::Sequences;

pub(crate) const HASH_BYTES: usize = 8;

/// The index of a stream.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Index {
    pub(crate) messages: u64,
    pub(crate) first_sequence: u64,
    pub(crate) last_sequence: u64,
    /// The time of the last sequence, or 0.
    pub(crate) last_time_ns: i64,
    pub(crate) subjects: SubjectCounts,
    /// The hashes of its subjects, in ascending order. Empty unless they were requested and are not too many.
    pub(crate) subject_hashes: Vec<u64>,
    /// Whether it has a subject with one message, and only the first block of that subject.
    pub(crate) lacks_last_blocks: bool,
    /// The hash of the last record of the last block.
    pub(crate) last_hash: [u8; HASH_BYTES],
    pub(crate) last_block: u64,
    pub(crate) blocks: BTreeMap<u64, IndexedBlock>,
}

/// A block in the index.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct IndexedBlock {
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) deleted: Sequences,
}

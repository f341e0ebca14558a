//! The result of scanning an archive.

use super::compression::Compression;
use super::consumer::Consumer;
use super::defect::Defects;
use super::layout::ArchiveFormat;
use super::stats::{MessageTotals, Stats};
use super::stream_state::StreamState;
use super::visitor::StreamMeta;
use lifeboat_model::internal::Sequences;

/// The contents and defects of an archive.
#[derive(Debug, Clone, Default)]
pub struct Scan {
    /// Format of the archive.
    pub format: ArchiveFormat,
    /// Compression of the archive.
    pub compression: Compression,
    /// The stream's metadata. Only block archives contain it.
    pub meta: Option<StreamMeta>,
    /// The stream's state. Only message archives contain it.
    pub state: Option<StreamState>,
    /// Sequences of the messages that a server has after restoring the archive.
    pub live: Sequences,
    /// Messages that the stream had when the backup began and that were removed before it ended: by limits, by
    /// age, or because consumers acknowledged them. Servers do not restore them.
    pub evicted: Sequences,
    /// Whether the blocks contain messages that are not in `live`, but that a server would restore because it
    /// rebuilds the index from the blocks.
    pub has_removed_messages: bool,
    /// Messages in the blocks that are missing from an index that was written later.
    pub removed_later: Sequences,
    /// Time of the last message, in nanoseconds since 1970.
    pub last_time_ns: Option<i64>,
    /// Whether this is the directory in a server's store. There, the blocks can be newer than the index, but the
    /// index is never newer than the blocks.
    pub is_store: bool,
    /// The last sequence in the archive. Its message may be deleted.
    pub last_sequence: u64,
    /// The last sequence according to the index. In a tar the index can be newer than the blocks: it then counts
    /// messages that were published during the backup and are not in the archive.
    pub indexed_sequence: u64,
    /// Number of messages according to the index, even if servers reject the index.
    pub indexed_messages: Option<u64>,
    /// Whether `live` is exact. Without an index that they accept, servers apply the stream's limits again to the
    /// messages in the blocks.
    pub is_exact: bool,
    /// The blocks in a later format. Their messages are not in `live`.
    pub unread_blocks: Vec<u64>,
    /// Whether the index has a later format. `live` can then have messages whose removal only the index records.
    pub has_unread_index: bool,
    /// The consumers, in the order of the archive.
    pub consumers: Vec<Consumer>,
    /// Size and times of the live messages. `None` if the scan also read deleted messages, because the totals then
    /// require a second pass.
    pub totals: Option<MessageTotals>,
    /// The defects found.
    pub defects: Defects,
    /// Number of bytes, blocks and records read.
    pub stats: Stats,
}

impl Scan {
    /// Whether all files that record sequences have a known format.
    pub fn has_all_sequences(&self) -> bool {
        self.unread_blocks.is_empty() && !self.has_unread_index
    }

    /// Returns the sequence of the first message, or 0 without messages.
    pub fn first_sequence(&self) -> u64 {
        self.live.min().unwrap_or(0)
    }
}

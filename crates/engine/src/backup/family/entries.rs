//! The messages of an upstream and of its copy, reduced to what identifies them.

use lifeboat_model::internal::Sequences;

/// How far the clock of a copy's server can be behind that of its upstream.
const CLOCK_SKEW_NS: i64 = 2_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    pub sequence: u64,
    pub time_ns: i64,
    pub digest: u64,
}

/// A message that a copy has taken from its upstream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CopiedEntry {
    pub sequence: u64,
    /// Its sequence in the upstream at that time.
    pub origin: u64,
    pub time_ns: i64,
    pub digest: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyKind {
    /// It has the sequences and the times of its upstream.
    Mirror,
    /// It has its own, and names the origin in a header.
    Source,
}

/// The messages of an upstream that a copy selects.
#[derive(Debug, Clone, Default)]
pub struct UpstreamEntries {
    /// In the order of their sequences.
    pub entries: Vec<Entry>,
    pub last_sequence: u64,
    /// The sequences whose messages its own realignment has removed, because it has or gets them at other ones.
    pub withdrawn: Sequences,
    /// Whether it has sources, so that it can have stored one message at different times.
    pub(super) is_aggregate: bool,
    /// The last message that is a rollup, if the copy allows none.
    pub(super) last_rejected_rollup: Option<u64>,
}

impl UpstreamEntries {
    pub fn at(&self, sequence: u64) -> Option<&Entry> {
        let found = self
            .entries
            .binary_search_by_key(&sequence, |entry| entry.sequence);
        found.ok().map(|index| &self.entries[index])
    }

    /// Whether there is a message after one sequence and before another.
    pub(super) fn has_between(&self, after: u64, before: u64) -> bool {
        let next = self
            .entries
            .partition_point(|entry| entry.sequence <= after);
        self.entries
            .get(next)
            .is_some_and(|entry| entry.sequence < before)
    }
}

impl CopiedEntry {
    /// Whether it can be a copy of this message, whichever sequence that has now.
    pub(super) fn can_be_copy_of(&self, original: &Entry, kind: CopyKind) -> bool {
        self.digest == original.digest
            && match kind {
                CopyKind::Mirror => self.time_ns == original.time_ns,
                CopyKind::Source => self.is_not_before(original.time_ns),
            }
    }

    pub(super) fn is_not_before(&self, upstream_time_ns: i64) -> bool {
        self.time_ns.saturating_add(CLOCK_SKEW_NS) >= upstream_time_ns
    }
}

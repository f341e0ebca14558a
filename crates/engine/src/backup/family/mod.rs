//! Compares a copy, which is a mirror or a stream with sources, with its upstream, message by message.
//!
//! `link` reduces the messages of both streams to entries. Two pure functions work on those: `tail` finds what only a copy has of a
//! damaged upstream, and `realignment` decides what a copy keeps once its upstream is repaired.
//!
//! ```text
//! backup of the upstream, running upstream, copy → tail → the messages that the backup gets
//! repaired upstream, copy → realignment → the messages that the copy keeps, and where it continues
//! ```
//!
//! An entry takes at most 32 bytes of memory.

mod entries;
mod link;
mod realignment;
mod tail;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::catch_up::FollowerHealth;
use super::preservation::{Removal, UpstreamSnapshot};
use lifeboat_model::internal::Sequences;

pub use link::{CopyLink, LinkedUpstream};
pub(super) use realignment::Realignment;
pub use tail::{BackupEnd, Tail};

/// A snapshot of this size is always taken.
const SMALL_SNAPSHOT: u64 = 1 << 30;
/// A larger one is taken if it has at most this many times the size of the repaired stream.
const MAX_SNAPSHOT_RATIO: u64 = 10;

/// What a recovery does about the relatives of a stream, so that the plan of its restore leaves those alone.
#[derive(Debug, Clone, Default)]
pub struct Family {
    /// The copies in its account that the recovery deals with afterwards.
    pub later_copies: BTreeSet<String>,
    /// What the upstreams of a copy have, as far as the recovery has read them.
    pub upstreams: Vec<Arc<LinkedUpstream>>,
    /// The keys of the upstreams to which the recovery fits a copy. It has fitted the backup of a missing copy already.
    pub fitted_upstreams: BTreeSet<String>,
    /// The jobs of the backup that a queue still had when the plan read it. If one is gone at the restore, a worker has finished it.
    pub surviving_jobs: Sequences,
    /// Set if the recovery has the system account.
    pub followers: Option<FollowerHealth>,
    /// Whether the stream has lost nothing, so that its backup is only an earlier snapshot.
    pub is_intact: bool,
    /// What the plan of the recovery has shown, and the user allows.
    pub shown_removal: Removal,
}

impl Family {
    /// Returns what the upstreams have, by their keys.
    pub fn upstream_snapshots(&self) -> BTreeMap<String, UpstreamSnapshot> {
        let upstreams = self.upstreams.iter();
        upstreams
            .map(|upstream| {
                (
                    upstream.link.upstream_key.clone(),
                    upstream.snapshot.clone(),
                )
            })
            .collect()
    }

    /// Whether the merge fits the stream to the upstream with this key.
    pub(super) fn realigns(&self, upstream_key: &str) -> bool {
        let mut upstreams = self.upstreams.iter();
        upstreams.any(|upstream| upstream.link.upstream_key == upstream_key)
    }
}

/// Returns the size of the largest relative that is read for a stream. The repair of a few messages must not copy a huge stream to
/// this machine.
pub fn snapshot_limit(stream_bytes: u64) -> u64 {
    let proportional = stream_bytes.saturating_mul(MAX_SNAPSHOT_RATIO);
    proportional.max(SMALL_SNAPSHOT)
}

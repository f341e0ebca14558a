//! Compares a restored stream with its backup.
//!
//! It compares snapshots, which is several times faster than reading single messages. A missing message needs a reason: it
//! has expired, or was acknowledged or evicted.

mod acknowledgements;
mod compare_archives;
pub(super) mod compare_replicas;
mod link_guard;
pub(super) mod missing_messages;
mod rollups;
mod subject_limit;
mod subject_reads;
mod verify_consumers;

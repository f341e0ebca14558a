//! Compares a restored stream with its backup.

mod acknowledgements;
mod compare_archives;
pub(super) mod compare_replicas;
mod link_guard;
pub(super) mod missing_messages;
mod rollups;
mod subject_reads;
mod verify_consumers;

//! What has happened to the selected messages, keys or objects.

use std::path::PathBuf;

use serde::Serialize;

use lifeboat_model::internal::finding::Findings;

#[derive(Debug, Clone, Default, Serialize)]
pub struct RepublishSummary {
    pub stream: String,
    pub published: u64,
    /// The stream has them.
    pub present: u64,
    /// Newer messages of their subjects have replaced them.
    pub outdated: u64,
    /// They are older than `max_age`, or than their own time to live.
    pub expired: u64,
    /// The server has not stored them, because their `Nats-Msg-Id` is within its duplicate window.
    pub duplicates: u64,
    /// The stream has no room for them beside the current messages of their subjects.
    pub no_room: u64,
    /// An interest stream would drop them.
    pub without_consumer: u64,
    /// They are too large, or have a header that the stream does not allow.
    pub rejected: u64,
    /// A client has published to their subjects during the command.
    pub overtaken: u64,
    /// Only for an object store, or if keys are restored by name.
    pub values: Option<ValueCounts>,
    /// Where the bucket was saved before values were overwritten.
    pub replaced_backup: Option<PathBuf>,
    /// What the counts do not show.
    #[serde(skip)]
    pub findings: Findings,
}

/// The numbers of the selected keys or objects.
#[derive(Debug, Clone, Copy, Default, Serialize)]
#[non_exhaustive]
pub struct ValueCounts {
    /// They were deleted or lost.
    pub restored: u64,
    pub overwritten: u64,
    /// They have the wanted value already.
    pub unchanged: u64,
    /// Clients have written them since, so they stay as they are.
    pub written_since: u64,
    /// Clients have deleted them since, and `republish` leaves that alone.
    pub deleted_since: u64,
    /// They were deleted at the chosen time already.
    pub deleted_before: u64,
    /// They are deleted, and their state at the chosen time is unknown.
    pub without_value: u64,
}

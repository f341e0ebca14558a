//! The thresholds of an audit.

use std::time::Duration;

use time::OffsetDateTime;

/// The thresholds for findings.
#[derive(Debug, Clone, Copy)]
pub struct Rules {
    /// The current time.
    pub now: OffsetDateTime,
    /// The maximum age of a fresh backup. Without it, backups of any age are fresh.
    pub max_age: Option<Duration>,
    /// The maximum number of operations that a replica may be behind its leader.
    pub max_lag: u64,
    /// The maximum time since a leader last heard from a replica. Without it, only the flags of the leader count.
    pub max_last_seen: Option<Duration>,
}

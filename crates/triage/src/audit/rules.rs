//! The thresholds of an audit.

use std::time::Duration;

use time::OffsetDateTime;

/// Without a maximum age, a backup is stale after this time, if its stream has newer messages.
pub(super) const DEFAULT_MAX_AGE: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The thresholds for findings.
#[derive(Debug, Clone, Copy)]
pub struct Rules {
    /// The current time.
    pub now: OffsetDateTime,
    /// The maximum age of a fresh backup. Without it, a backup is fresh for a week, and for as long as it has all messages.
    pub max_age: Option<Duration>,
    /// The maximum number of operations that a replica may be behind its leader.
    pub max_lag: u64,
    /// The maximum time since a leader last heard from a replica. Without it, only the flags of the leader count.
    pub max_last_seen: Option<Duration>,
}

//! Keeps the point before a removal that may have been a loss, without an alarm.

use std::cmp::Reverse;
use std::fmt;

use serde::{Deserialize, Serialize};
use time::serde::rfc3339;
use time::{Duration, OffsetDateTime};

use lifeboat_archive::model::count;

/// Each held point keeps the messages of all streams, so holds are few and they end.
const MAX_HOLDS: usize = 8;
pub(crate) const EXTRA_TIME: Duration = Duration::WEEK;

/// A stream has removed messages, and it is unknown whether ordinary work or a purge did that. A prune keeps the point before
/// for a week longer than other points.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hold {
    /// The stream.
    pub stream: String,
    /// The last point with the messages.
    pub point_before: u64,
    /// The end of the first point without them.
    #[serde(with = "rfc3339")]
    pub noticed_at: OffsetDateTime,
    /// The number of these messages.
    pub messages: u64,
}

/// Drops the smallest holds if they are too many.
pub(crate) fn keep_largest(holds: &mut Vec<Hold>) {
    holds.sort_by_key(|hold| Reverse((hold.messages, hold.point_before)));
    holds.truncate(MAX_HOLDS);
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "point {} ({} of {})",
            self.point_before,
            count(self.messages, "message"),
            self.stream
        )
    }
}

//! Keeps the point before a removal that may have been a loss, without an alarm.

use std::cmp::Reverse;
use std::fmt;

use serde::{Deserialize, Serialize};
use time::serde::rfc3339;
use time::{Duration, OffsetDateTime};

use lifeboat_model::internal::count;

/// Each held point keeps the messages of all streams, so holds are few and they end.
const MAX_HOLDS: usize = 8;
const EXTRA_TIME: Duration = Duration::WEEK;

/// A stream has removed messages, and it is unknown whether ordinary work or a purge did that. A prune keeps the point before
/// for a week longer than other points.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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

/// Returns the holds that remain if the points before `first`, which ended at `kept_since`, are removed.
pub(crate) fn end_old_holds(holds: Vec<Hold>, first: u64, kept_since: OffsetDateTime) -> Vec<Hold> {
    let (mut old, recent): (Vec<_>, Vec<_>) = holds
        .into_iter()
        .partition(|hold| hold.point_before < first);
    old.retain(|hold| kept_since - hold.noticed_at < EXTRA_TIME);
    keep_largest(&mut old);
    [old, recent].concat()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hold_ends_a_week_after_its_point_would_have_been_pruned() {
        let noticed_at = OffsetDateTime::UNIX_EPOCH;
        let holds = vec![Hold {
            stream: "ORDERS".into(),
            point_before: 1,
            noticed_at,
            messages: 20,
        }];
        let after = |days| end_old_holds(holds.clone(), 5, noticed_at + Duration::days(days));
        assert_eq!(after(6), holds);
        assert_eq!(after(8), []);
    }
}

//! The kinds of accidents. Restore points store them.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::continuity::{EarlierLimits, Ledger, Sighting, is_recreated};
use crate::{Retention, RetentionPolicy};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Damage {
    /// A client has deleted the stream.
    Deleted,
    /// The stream is gone, and no request explains that.
    Gone,
    /// The same, and a new stream has its name.
    Recreated,
    /// The stream has begun again at sequence 1.
    Wiped,
    /// The stream has gone back to an earlier state.
    RolledBack,
    /// One of the last three.
    Replaced,
    Purged,
    MessagesDeleted,
    /// Messages are gone, and neither a limit nor a request explains that.
    MessagesGone,
    /// A server has dropped messages whose files were damaged.
    Corrupted,
    LimitLowered(LoweredLimit),
    /// Messages have gone before this consumer received them.
    Unread {
        consumer: String,
    },
    /// An interest stream has dropped the messages that only this deleted consumer needed.
    BacklogDropped {
        consumer: String,
    },
    ConsumerDeleted {
        consumer: String,
    },
    ConsumerRecreated {
        consumer: String,
    },
    ConsumerSetBack {
        consumer: String,
    },
}

impl Damage {
    /// Names what has happened to a stream that does not continue its earlier history.
    pub fn of_parting(earlier: &Sighting, later: &Sighting) -> Self {
        let first_ns = later.counts.first_time_ns;
        let has_old_message = later.counts.messages > 0 && first_ns <= earlier.end.time_ns;
        if has_old_message {
            Self::RolledBack
        } else if is_recreated(earlier, later) {
            Self::Recreated
        } else if later.counts.first_sequence <= 1 {
            Self::Wiped
        } else {
            Self::Replaced
        }
    }

    /// Names what has removed the messages that a ledger counts as lost or suspect.
    pub fn of_removal(earlier: &Sighting, later: &Sighting, ledger: &Ledger) -> Self {
        let lowered = match &earlier.limits {
            EarlierLimits::Known(limits) => LoweredLimit::between(limits, &later.rules.limits),
            EarlierLimits::Digest | EarlierLimits::EditedAgain => None,
        };
        // What is lost despite the lower limit has another cause.
        lowered
            .filter(|_| ledger.lost == 0)
            .map_or(Self::MessagesGone, Self::LimitLowered)
    }

    /// Returns the consumer that it concerns.
    pub fn consumer(&self) -> Option<&str> {
        if let Self::Unread { consumer } | Self::BacklogDropped { consumer } = self {
            Some(consumer)
        } else {
            self.lost_consumer()
        }
    }

    /// Returns the consumer that is gone or has lost its position.
    pub fn lost_consumer(&self) -> Option<&str> {
        if let Self::ConsumerDeleted { consumer }
        | Self::ConsumerRecreated { consumer }
        | Self::ConsumerSetBack { consumer } = self
        {
            Some(consumer)
        } else {
            None
        }
    }

    pub fn rename_consumer(&mut self, rename: impl FnOnce(&str) -> String) {
        if let Self::Unread { consumer }
        | Self::BacklogDropped { consumer }
        | Self::ConsumerDeleted { consumer }
        | Self::ConsumerRecreated { consumer }
        | Self::ConsumerSetBack { consumer } = self
        {
            *consumer = rename(consumer);
        }
    }

    /// Whether the stream has lost its history, and with it the positions of its consumers.
    pub fn ends_history(&self) -> bool {
        matches!(
            self,
            Self::Deleted
                | Self::Gone
                | Self::Recreated
                | Self::Wiped
                | Self::RolledBack
                | Self::Replaced
        )
    }
}

/// A setting that removes more messages than before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "setting", rename_all = "snake_case")]
pub enum LoweredLimit {
    MaxMsgs {
        from: Option<u64>,
        to: u64,
    },
    MaxMsgsPerSubject {
        from: Option<u64>,
        to: u64,
    },
    MaxBytes {
        from: Option<u64>,
        to: u64,
    },
    MaxAge {
        from: Option<u64>,
        to: u64,
    },
    /// Messages now stay only until their consumers have finished them.
    Retention,
}

impl LoweredLimit {
    /// Returns the first limit that is new or lower.
    pub fn between(before: &Retention, now: &Retention) -> Option<Self> {
        let lower =
            |from: Option<u64>, to: Option<u64>| to.filter(|to| from.is_none_or(|from| *to < from));
        let became_queue =
            before.policy == RetentionPolicy::Limits && now.policy != RetentionPolicy::Limits;
        let candidates = [
            lower(before.messages, now.messages).map(|to| Self::MaxMsgs {
                from: before.messages,
                to,
            }),
            lower(before.age_ns, now.age_ns).map(|to| Self::MaxAge {
                from: before.age_ns,
                to,
            }),
            lower(before.bytes, now.bytes).map(|to| Self::MaxBytes {
                from: before.bytes,
                to,
            }),
            lower(before.per_subject, now.per_subject).map(|to| Self::MaxMsgsPerSubject {
                from: before.per_subject,
                to,
            }),
            became_queue.then_some(Self::Retention),
        ];
        candidates.into_iter().flatten().next()
    }
}

/// Writes `limit max_msgs lowered from 200 to 10`.
impl fmt::Display for LoweredLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (setting, from, to) = match *self {
            Self::MaxMsgs { from, to } => ("max_msgs", from, to),
            Self::MaxMsgsPerSubject { from, to } => ("max_msgs_per_subject", from, to),
            Self::MaxBytes { from, to } => ("max_bytes", from, to),
            Self::MaxAge { from, to } => ("max_age", from, to),
            Self::Retention => return f.write_str("retention changed from limits to interest"),
        };
        let text = |value: u64| {
            if let Self::MaxAge { .. } = self {
                humantime::format_duration(Duration::from_nanos(value)).to_string()
            } else {
                value.to_string()
            }
        };
        let from = from.map_or_else(|| String::from("unlimited"), text);
        write!(f, "limit {setting} lowered from {from} to {}", text(to))
    }
}

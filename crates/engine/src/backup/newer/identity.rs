//! Recognizes a message at another sequence, and after it was published again.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use lifeboat_archive::Message;

/// A message that is published again gets a new time. This header has the first one, in nanoseconds since 1970.
pub(crate) const ORIGINAL_TIME_HEADER: &str = "Lifeboat-Original-Time";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct MessageId {
    pub(crate) time_ns: i64,
    /// A coarse clock can give several messages the same time.
    content: u64,
}

impl MessageId {
    pub(crate) fn of(message: &Message<'_>) -> Self {
        Self {
            time_ns: original_time_ns(message),
            content: digest((message.subject, message.payload)),
        }
    }
}

pub(crate) fn original_time_ns(message: &Message<'_>) -> i64 {
    let stated = message.header(ORIGINAL_TIME_HEADER);
    stated
        .and_then(|text| text.parse().ok())
        .unwrap_or(message.time_ns)
}

pub(super) fn digest(content: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    content.hash(&mut hasher);
    hasher.finish()
}

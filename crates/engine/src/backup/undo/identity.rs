//! Recognizes a message at another sequence, and after it was published again.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use lifeboat_archive::internal::Message;
use lifeboat_archive::internal::offline::content_digest;
use lifeboat_model::internal::{HeaderBlock, exact_header};

/// A message that is published again gets a new time. This header has the first one, in nanoseconds since 1970.
const ORIGINAL_TIME_HEADER: &str = "Lifeboat-Original-Time";
/// What that header adds to a message that had no headers.
pub const MAX_MARK_BYTES: u64 = 57;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct MessageId {
    pub time_ns: i64,
    /// A coarse clock can give several messages the same time.
    pub content: u64,
}

impl MessageId {
    pub fn of(message: &Message<'_>) -> Self {
        Self {
            time_ns: original_time_ns(message),
            content: content_digest(message),
        }
    }
}

pub fn original_time_ns(message: &Message<'_>) -> i64 {
    let stated = exact_header(message.headers, ORIGINAL_TIME_HEADER);
    stated
        .and_then(|value| str::from_utf8(value).ok()?.parse().ok())
        .unwrap_or(message.time_ns)
}

/// Adds the header by which a later run recognizes the message.
pub fn marked(headers: HeaderBlock, original_time_ns: i64) -> HeaderBlock {
    headers.with(ORIGINAL_TIME_HEADER, original_time_ns)
}

pub fn digest(content: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    content.hash(&mut hasher);
    hasher.finish()
}

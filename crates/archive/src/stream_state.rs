//! The state of a stream as servers write it to `state.json` and `backup.json`.

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// A stream's state (`StreamState` in the server's `store.go`). Missing numbers are read as 0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamState {
    /// Number of messages.
    #[serde(default)]
    pub messages: u64,
    /// Size of their records in the stream's blocks.
    #[serde(default)]
    pub bytes: u64,
    /// Sequence of the first message, or the next sequence if the stream is empty.
    #[serde(default)]
    pub first_seq: u64,
    /// Time of the first message, RFC 3339.
    #[serde(default = "zero_time")]
    pub first_ts: String,
    /// The last sequence that was used.
    #[serde(default)]
    pub last_seq: u64,
    /// Time of the last sequence, RFC 3339.
    #[serde(default = "zero_time")]
    pub last_ts: String,
    /// Number of distinct subjects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub num_subjects: Option<u64>,
    /// Number of sequences between the first and the last without a message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub num_deleted: Option<u64>,
    /// Number of consumers.
    #[serde(default)]
    pub consumer_count: u64,
}

impl StreamState {
    pub(crate) fn unused() -> Self {
        Self {
            first_ts: zero_time(),
            last_ts: zero_time(),
            ..Self::default()
        }
    }
}

fn zero_time() -> String {
    String::from("0001-01-01T00:00:00Z")
}

/// Formats a time in nanoseconds since 1970 as RFC 3339. Without a time, returns Go's zero time.
pub fn time_text(time_ns: Option<i64>) -> String {
    time_ns
        .and_then(|time| OffsetDateTime::from_unix_timestamp_nanos(i128::from(time)).ok())
        .and_then(|time| time.format(&Rfc3339).ok())
        .unwrap_or_else(zero_time)
}

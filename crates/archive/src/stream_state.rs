//! The state of a stream as servers write it to `state.json` and `backup.json`.

use lifeboat_model::internal::zero_time;
use serde::{Deserialize, Serialize};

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

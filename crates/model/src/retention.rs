//! The retention policy and limits of a stream, by which the server removes messages.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::config::{RetentionPolicy, StreamConfig};

/// The retention policy and the limits of a stream.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// The retention policy.
    #[serde(rename = "retention")]
    pub policy: RetentionPolicy,
    /// Maximum number of messages. The server evicts the oldest beyond it.
    pub messages: Option<u64>,
    /// Maximum number of messages per subject.
    #[serde(default)]
    pub per_subject: Option<u64>,
    /// Maximum size in bytes.
    pub bytes: Option<u64>,
    /// Maximum age of a message in nanoseconds.
    pub age_ns: Option<u64>,
}

impl Retention {
    /// Reads the retention settings of a stream configuration. Limits that make the server reject new messages
    /// instead of evicting old ones (`discard: new`) are left out.
    pub fn from_config(config: &Map<String, Value>) -> Self {
        let number = |field: &str| {
            let number = config.get(field).and_then(Value::as_u64);
            number.filter(|number| *number > 0)
        };
        let text = |field: &str| config.get(field).and_then(Value::as_str);
        let rejects_per_subject = config.get("discard_new_per_subject") == Some(&Value::Bool(true));
        let rejects_new = text("discard") == Some("new");
        Self {
            policy: StreamConfig::of(config).retention(),
            messages: number("max_msgs").filter(|_| !rejects_new),
            per_subject: number("max_msgs_per_subject").filter(|_| !rejects_per_subject),
            bytes: number("max_bytes").filter(|_| !rejects_new),
            age_ns: number("max_age"),
        }
    }

    /// Whether the server ever removes messages on its own.
    pub fn removes_messages(&self) -> bool {
        *self != Self::default()
    }

    /// Whether new messages evict older ones.
    pub fn evicts_messages(&self) -> bool {
        self.messages.is_some() || self.per_subject.is_some() || self.bytes.is_some()
    }
}

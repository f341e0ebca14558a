//! The retention policy and limits of a stream, by which the server removes messages.

use serde::{Deserialize, Serialize};

use crate::config::RetentionPolicy;

/// The retention policy and the limits of a stream. Restore points store it, and a digest of it.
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    Messages,
    PerSubject,
    Bytes,
    Age,
}

impl Limit {
    pub const ALL: [Self; 4] = [Self::Messages, Self::PerSubject, Self::Bytes, Self::Age];

    /// Returns its name in a configuration.
    pub fn field(self) -> &'static str {
        match self {
            Self::Messages => "max_msgs",
            Self::PerSubject => "max_msgs_per_subject",
            Self::Bytes => "max_bytes",
            Self::Age => "max_age",
        }
    }
}

impl Retention {
    pub fn get(&self, limit: Limit) -> Option<u64> {
        match limit {
            Limit::Messages => self.messages,
            Limit::PerSubject => self.per_subject,
            Limit::Bytes => self.bytes,
            Limit::Age => self.age_ns,
        }
    }

    /// Whether it has a limit that is below that of another stream.
    pub fn is_lower(&self, limit: Limit, other: &Self) -> bool {
        self.get(limit).unwrap_or(u64::MAX) < other.get(limit).unwrap_or(u64::MAX)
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

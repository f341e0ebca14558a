//! The parts of a stream's configuration that remove messages.

use serde_json::{Map, Value};

use crate::config::{RetentionPolicy, StreamConfig};
use crate::retention::Retention;

/// What the name of a stream says about its clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum StreamKind {
    #[default]
    Plain,
    /// Clients purge its deleted keys in a compaction.
    KeyValue,
    /// Clients purge the chunks of replaced objects.
    ObjectStore,
    /// The server deletes its messages and consumers as devices disconnect.
    Mqtt,
}

impl StreamKind {
    pub fn of(name: &str) -> Self {
        match name.split_once('_') {
            Some(("KV", _)) => Self::KeyValue,
            Some(("OBJ", _)) => Self::ObjectStore,
            Some(("$MQTT", _)) => Self::Mqtt,
            Some(_) | None => Self::Plain,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Rules {
    pub kind: StreamKind,
    pub limits: Retention,
    pub allows_rollups: bool,
    pub allows_ttls: bool,
    pub allows_schedules: bool,
    /// Clients allow TTLs for every bucket, but use them only with `subject_delete_marker_ttl`.
    pub has_expiring_markers: bool,
    pub is_mirror: bool,
    pub is_replicated: bool,
    /// The server's limit for the size of a message.
    pub max_payload: u64,
    /// Before 2.15, a server outside a cluster dates a stream anew after a restart, an update and another restart.
    pub moves_creation_time: bool,
}

impl Rules {
    pub fn from_config(config: &Map<String, Value>) -> Self {
        let field = |name: &str| config.get(name).unwrap_or(&Value::Null);
        Self {
            kind: StreamKind::of(field("name").as_str().unwrap_or_default()),
            limits: Retention::from_config(config),
            allows_rollups: field("allow_rollup_hdrs") == true,
            allows_ttls: field("allow_msg_ttl") == true,
            allows_schedules: field("allow_msg_schedules") == true,
            has_expiring_markers: field("subject_delete_marker_ttl").as_u64() > Some(0),
            is_mirror: StreamConfig::of(config).is_mirror(),
            is_replicated: StreamConfig::of(config).replicas() > 1,
            max_payload: u64::MAX,
            moves_creation_time: false,
        }
    }

    pub fn is_queue(&self) -> bool {
        self.limits.policy != RetentionPolicy::Limits
    }

    /// Whether the server removes messages for newer ones of the same subject, and keeps the newer ones.
    pub fn replaces_values(&self) -> bool {
        !self.is_queue()
            && !self.allows_schedules
            && (self.limits.per_subject.is_some() || self.allows_rollups)
    }

    /// Whether the server can remove all messages before a sequence.
    pub fn can_remove_oldest(&self) -> bool {
        let limits = &self.limits;
        limits.age_ns.or(limits.messages).or(limits.bytes).is_some() || self.can_roll_up_all()
    }

    /// Clients of buckets roll up only single subjects.
    pub(super) fn can_roll_up_all(&self) -> bool {
        self.allows_rollups && self.kind == StreamKind::Plain
    }

    pub(super) fn can_make_gaps(&self) -> bool {
        self.is_queue()
            || self.replaces_values()
            || self.is_mirror
            || self.allows_ttls
            || self.allows_schedules
            || self.kind == StreamKind::Mqtt
    }

    /// Returns the most bytes that a message needs, with its subject and framing.
    pub(super) fn largest_message(&self) -> u64 {
        self.max_payload.saturating_mul(2)
    }
}

//! Compares configurations regardless of the fields that servers add or omit.
//!
//! Servers omit most empty fields, fill in defaults, and store their version in the metadata. Therefore a missing
//! field, an empty one and a default are equal. Fields that only a newer server knows are no difference and stay
//! unchanged.

mod bare_duration;
mod field_type;
mod fields;
mod views;

use std::fmt;

use serde::Serialize;
use serde_json::{Map, Value};

pub use field_type::FieldType;
pub use fields::{ConfigKind, Field};
pub use views::{
    ConfigJson, ConsumerConfig, RetentionPolicy, Storage, StreamConfig, links_mut, mirror_mut,
    sources_mut,
};

/// Whether a stream accepts atomic batches.
pub fn allows_batches(config: &Map<String, Value>) -> bool {
    config.get("allow_atomic") == Some(&Value::Bool(true))
}

/// A field that differs.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Change {
    /// The name of the field.
    pub field: String,
    /// The value on the server, or null if it is missing.
    pub old: Value,
    /// The value in the file, or null if it is missing.
    pub new: Value,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} -> {}", self.field, self.old, self.new)
    }
}

/// The prefix of the metadata keys that servers set.
const SERVER_METADATA_PREFIX: &str = "_nats.";

/// Returns the fields in which the configuration on the server differs from the saved one.
pub fn differences(
    kind: ConfigKind,
    saved: &Map<String, Value>,
    live: &Map<String, Value>,
) -> Vec<Change> {
    let omitted = live
        .keys()
        .filter(|field| is_omitted_if_empty(kind, field) && !saved.contains_key(*field));
    let fields = saved.keys().chain(omitted);
    let changes = fields.filter_map(|field| {
        let old = normalized_value(kind, field, live);
        let new = normalized_value(kind, field, saved);
        (old != new).then(|| Change {
            field: field.clone(),
            old,
            new,
        })
    });
    changes.collect()
}

/// Returns the fields in which the configuration of a stream on the server differs from the intended one.
pub fn stream_differences(intended: &Map<String, Value>, live: &Map<String, Value>) -> Vec<Change> {
    differences(ConfigKind::Stream, intended, live)
}

/// Returns the fields in which the configuration of a consumer on the server differs from the intended one.
pub fn consumer_differences(
    intended: &Map<String, Value>,
    live: &Map<String, Value>,
) -> Vec<Change> {
    differences(ConfigKind::Consumer, intended, live)
}

/// Returns the value of a field, or null if it is missing, empty or the default.
fn normalized_value(kind: ConfigKind, field: &str, config: &Map<String, Value>) -> Value {
    // Older servers omit the name of a consumer, which its file contains anyway.
    if kind == ConfigKind::Consumer && field == "name" {
        return Value::Null;
    }
    let Some(mut value) = config.get(field).cloned() else {
        return Value::Null;
    };
    if field == "metadata" {
        remove_server_metadata(&mut value);
    }
    let value = remove_empty(value);
    let is_default = kind
        .field(field)
        .is_some_and(|known| known.is_default(&value));
    // A stream without subjects uses its name as the subject.
    let is_default_subject = field == "subjects"
        && matches!(value.as_array().map(Vec::as_slice), Some([subject])
            if Some(subject) == config.get("name"));
    if is_default || is_default_subject {
        return Value::Null;
    }
    value
}

fn is_omitted_if_empty(kind: ConfigKind, field: &str) -> bool {
    kind.field(field)
        .is_some_and(|known| known.is_omitted_if_empty)
}

fn remove_server_metadata(metadata: &mut Value) {
    if let Some(metadata) = metadata.as_object_mut() {
        metadata.retain(|key, _| !key.starts_with(SERVER_METADATA_PREFIX));
    }
}

/// Whether a value has the effect of no value in every field.
pub fn is_empty(value: &Value) -> bool {
    remove_empty(value.clone()).is_null()
}

/// Removes empty parts from a value. Returns null if the result is empty.
fn remove_empty(mut value: Value) -> Value {
    if let Some(object) = value.as_object_mut() {
        let kept = std::mem::take(object)
            .into_iter()
            .map(|(key, value)| (key, remove_empty(value)));
        *object = kept.filter(|(_, value)| !value.is_null()).collect();
    }
    // Keep empty elements, because the position in a list is significant.
    for element in value.as_array_mut().into_iter().flatten() {
        if element.is_object() {
            *element = remove_empty(element.take());
        }
    }
    let is_empty = value == Value::Bool(false)
        || value.as_f64() == Some(0.0)
        || value.as_str().is_some_and(str::is_empty)
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(Map::is_empty);
    if is_empty { Value::Null } else { value }
}

/// Returns the configuration for creating a stream or consumer. Omits the metadata of the original server, which
/// another one would treat as set by the user.
pub fn config_to_create(saved: &Map<String, Value>) -> Map<String, Value> {
    let mut config = saved.clone();
    if let Some(metadata) = config.get_mut("metadata") {
        remove_server_metadata(metadata);
        if metadata.as_object().is_some_and(Map::is_empty) {
            config.remove("metadata");
        }
    }
    config
}

/// Returns the configuration of a server as the content of a file.
///
/// A server can have an `ack_wait` of 30 nanoseconds. In a file, a bare 30 is refused as a mistake, so it becomes `"30ns"`.
pub fn config_to_save(kind: ConfigKind, live: &Map<String, Value>) -> Map<String, Value> {
    let mut config = live.clone();
    for (name, value) in &mut config {
        if let Some(field) = kind.field(name) {
            field.add_units(value);
        }
    }
    config
}

/// Returns the configuration for updating a stream or consumer. Fields that are missing in the file keep their
/// values.
pub fn config_to_update(
    kind: ConfigKind,
    saved: &Map<String, Value>,
    live: &Map<String, Value>,
) -> Map<String, Value> {
    let mut config = config_to_create(saved);
    for (field, value) in live {
        if !saved.contains_key(field) && !is_omitted_if_empty(kind, field) {
            config.insert(field.clone(), value.clone());
        }
    }
    config
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn changed_fields(kind: ConfigKind, saved: Value, live: Value) -> Vec<String> {
        let map = |value: Value| value.as_object().unwrap().clone();
        let changes = differences(kind, &map(saved), &map(live));
        changes.into_iter().map(|change| change.field).collect()
    }

    #[test]
    fn ignores_fields_that_servers_add() {
        let saved = json!({
            "name": "A", "subjects": ["a"], "max_msgs": 0, "description": "", "metadata": {},
            "mirror": null, "placement": { "tags": [] },
        });
        let live = json!({
            "name": "A", "subjects": ["a"], "max_msgs": -1, "num_replicas": 1, "storage": "file",
            "duplicate_window": 120_000_000_000_u64, "compression": "none", "a_new_thing": "default",
            "metadata": { "_nats.level": "1" }, "consumer_limits": {},
        });
        assert_eq!(changed_fields(ConfigKind::Stream, saved, live), [""; 0]);
        let saved = json!({ "durable_name": "C", "ack_policy": "explicit" });
        let live = json!({
            "durable_name": "C", "name": "C", "ack_policy": "explicit", "ack_wait": 30_000_000_000_u64,
            "max_deliver": -1, "num_replicas": 0,
        });
        assert_eq!(changed_fields(ConfigKind::Consumer, saved, live), [""; 0]);
    }

    #[test]
    fn reports_fields_that_users_changed() {
        let saved = json!({
            "subjects": ["a", "b"], "max_msgs": 5, "metadata": { "owner": "x", "_nats.ver": "1" },
            "max_age": 1, "storage": "memory",
        });
        let live = json!({
            "subjects": ["b", "a"], "max_msgs": -1, "metadata": { "owner": "y", "_nats.ver": "2" },
            "max_age": 1, "description": "new", "republish": { "dest": "x" },
        });
        assert_eq!(
            changed_fields(ConfigKind::Stream, saved, live),
            [
                "subjects",
                "max_msgs",
                "metadata",
                "storage",
                "description",
                "republish"
            ]
        );
    }

    #[test]
    fn update_preserves_unknown_fields() {
        let map = |value: Value| value.as_object().unwrap().clone();
        let saved = map(json!({ "name": "A", "metadata": { "_nats.ver": "1" } }));
        let live = map(json!({ "name": "A", "description": "gone", "a_new_thing": 7 }));
        assert_eq!(
            Value::Object(config_to_update(ConfigKind::Stream, &saved, &live)),
            json!({ "name": "A", "a_new_thing": 7 })
        );
    }
}

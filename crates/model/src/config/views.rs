//! Typed views of configurations.
//!
//! A configuration stays JSON, because the fields of a newer server have to survive a restore. A view decodes fields and
//! judges nothing, so the engine and the checker can share it. A field that is absent, null or of a wrong type has its
//! default, as on a server.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

type Object = Map<String, Value>;

/// The forms in which a configuration is kept.
pub trait ConfigJson {
    /// Returns `None` if there is no configuration.
    fn fields(&self) -> Option<&Object>;
}

/// The configuration of a stream.
#[derive(Debug, Clone, Copy)]
pub struct StreamConfig<'a>(Option<&'a Object>);

/// The configuration of a consumer.
#[derive(Debug, Clone, Copy)]
pub struct ConsumerConfig<'a>(Option<&'a Object>);

/// Where a server keeps a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Storage {
    File,
    Memory,
}

/// The retention policy of a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RetentionPolicy {
    /// The server keeps acknowledged messages.
    #[default]
    Limits,
    /// The server removes a message once all consumers have acknowledged it.
    Interest,
    /// The server removes a message once one consumer has acknowledged it.
    WorkQueue,
}

impl ConfigJson for Object {
    fn fields(&self) -> Option<&Object> {
        Some(self)
    }
}

impl ConfigJson for Value {
    fn fields(&self) -> Option<&Object> {
        self.as_object()
    }
}

impl<'a> StreamConfig<'a> {
    pub fn of(config: &'a impl ConfigJson) -> Self {
        Self(config.fields())
    }

    pub fn storage(self) -> Storage {
        match self.field("storage").as_str() {
            Some("memory") => Storage::Memory,
            Some(_) | None => Storage::File,
        }
    }

    pub fn is_in_memory(self) -> bool {
        self.storage() == Storage::Memory
    }

    pub fn retention(self) -> RetentionPolicy {
        match self.field("retention").as_str() {
            Some("interest") => RetentionPolicy::Interest,
            Some("workqueue") => RetentionPolicy::WorkQueue,
            Some(_) | None => RetentionPolicy::Limits,
        }
    }

    /// Whether it is a work queue or an interest stream, which remove what their consumers have acknowledged.
    pub fn is_queue(self) -> bool {
        self.retention() != RetentionPolicy::Limits
    }

    pub fn is_work_queue(self) -> bool {
        self.retention() == RetentionPolicy::WorkQueue
    }

    pub fn is_interest(self) -> bool {
        self.retention() == RetentionPolicy::Interest
    }

    pub fn replicas(self) -> u64 {
        self.stated_replicas().unwrap_or(1)
    }

    /// Returns `None` if the number is left to the default, as in an update that changes other fields.
    pub fn stated_replicas(self) -> Option<u64> {
        positive(self.field("num_replicas"))
    }

    /// Returns the size that the stream reserves. `RemovalRules` says what happens at that size.
    pub fn max_bytes(self) -> Option<u64> {
        positive(self.field("max_bytes"))
    }

    pub fn is_sealed(self) -> bool {
        self.field("sealed") == true
    }

    /// Returns the subjects as they are written. Without any, a stream that is no copy listens on its name.
    pub fn subjects(self) -> impl Iterator<Item = &'a str> {
        self.items("subjects").iter().filter_map(Value::as_str)
    }

    /// Returns the link to the stream that it mirrors.
    pub fn mirror(self) -> Option<&'a Value> {
        Some(self.field("mirror")).filter(|link| link.is_object())
    }

    pub fn is_mirror(self) -> bool {
        self.mirror().is_some()
    }

    /// Returns the links to the streams that it sources.
    pub fn sources(self) -> &'a [Value] {
        self.items("sources")
    }

    pub fn has_sources(self) -> bool {
        !self.sources().is_empty()
    }

    /// Returns its sources and its mirror, wherever their upstreams are.
    pub fn links(self) -> impl Iterator<Item = &'a Value> {
        self.sources().iter().chain(self.mirror())
    }

    /// Whether it is a mirror or has sources.
    pub fn is_copy(self) -> bool {
        self.links().next().is_some()
    }

    /// Whether it can store other subjects than it listens on.
    pub fn stores_other_subjects(self) -> bool {
        self.is_copy() || self.field("subject_transform").is_object()
    }

    /// Whether its limits for consumers admit this one beside a number of others.
    pub fn admits_consumer(self, consumer: ConsumerConfig<'_>, others: u64) -> bool {
        let limits = self.field("consumer_limits");
        let exceeds = |name: &str| {
            let limit = positive(&limits[name]);
            limit.is_some() && positive(field_of(consumer.0, name)) > limit
        };
        positive(self.field("max_consumers")).is_none_or(|limit| others < limit)
            && !exceeds("max_ack_pending")
            && !exceeds("inactive_threshold")
    }

    pub(crate) fn field(self, name: &str) -> &'a Value {
        field_of(self.0, name)
    }

    pub(crate) fn positive(self, name: &str) -> Option<u64> {
        positive(self.field(name))
    }

    fn items(self, name: &str) -> &'a [Value] {
        self.field(name).as_array().map_or(&[], Vec::as_slice)
    }
}

impl<'a> ConsumerConfig<'a> {
    pub fn of(config: &'a impl ConfigJson) -> Self {
        Self(config.fields())
    }

    /// Returns `None` if the number follows from its stream.
    pub fn stated_replicas(self) -> Option<u64> {
        positive(field_of(self.0, "num_replicas"))
    }

    pub fn is_push(self) -> bool {
        let subject = field_of(self.0, "deliver_subject").as_str();
        subject.is_some_and(|subject| !subject.is_empty())
    }

    /// Whether an acknowledgement concerns only its own message.
    pub fn acknowledges_each(self) -> bool {
        field_of(self.0, "ack_policy") == "explicit"
    }

    pub fn max_ack_pending(self) -> Option<u64> {
        positive(field_of(self.0, "max_ack_pending"))
    }

    /// Returns the first sequence that it may deliver. `None` if that depends on the time of its creation, or of the messages.
    pub fn start_sequence(self) -> Option<u64> {
        match field_of(self.0, "deliver_policy").as_str() {
            Some("all") | None => Some(1),
            Some("by_start_sequence") => positive(field_of(self.0, "opt_start_seq")),
            Some(_) => None,
        }
    }
}

impl Storage {
    pub const ALL: [Self; 2] = [Self::File, Self::Memory];

    /// Returns its name in a configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Memory => "memory",
        }
    }

    /// Returns its name in the reports of usage and limits.
    pub fn usage_key(self) -> &'static str {
        match self {
            Self::File => "storage",
            Self::Memory => "memory",
        }
    }
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Like [`StreamConfig::sources`], to change them.
pub fn sources_mut(config: &mut Object) -> &mut [Value] {
    let sources = config.get_mut("sources").and_then(Value::as_array_mut);
    sources.map_or(&mut [], Vec::as_mut_slice)
}

/// Like [`StreamConfig::mirror`], to change it.
pub fn mirror_mut(config: &mut Object) -> Option<&mut Value> {
    config.get_mut("mirror").filter(|link| link.is_object())
}

/// Like [`StreamConfig::links`], to change them.
pub fn links_mut(config: &mut Object) -> impl Iterator<Item = &mut Object> {
    let fields = config.iter_mut();
    let links = fields.flat_map(|(field, value)| match (field.as_str(), value) {
        ("sources", Value::Array(sources)) => sources.as_mut_slice(),
        ("mirror", mirror) => std::slice::from_mut(mirror),
        _ => &mut [],
    });
    links.filter_map(Value::as_object_mut)
}

fn field_of<'a>(config: Option<&'a Object>, name: &str) -> &'a Value {
    let value = config.and_then(|fields| fields.get(name));
    value.unwrap_or(&Value::Null)
}

/// Servers take 0 and -1 for "not set".
fn positive(value: &Value) -> Option<u64> {
    value.as_u64().filter(|number| *number > 0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::ConfigKind;

    fn with_all_fields(value: &Value) -> Value {
        let names = ConfigKind::Stream.field_names().into_iter();
        names.map(|name| (name, value.clone())).collect()
    }

    #[test]
    fn a_field_that_is_not_set_has_its_default() {
        let unset = [json!(null), json!(0), json!(-1), json!(""), json!([])];
        let configs = unset.iter().map(with_all_fields);

        for json in configs.chain([json!({}), json!(null)]) {
            let config = StreamConfig::of(&json);
            assert_eq!(config.storage(), Storage::File, "{json}");
            assert_eq!(config.retention(), RetentionPolicy::Limits, "{json}");
            assert_eq!(config.replicas(), 1, "{json}");
            assert_eq!(config.stated_replicas(), None, "{json}");
            assert_eq!(config.max_bytes(), None, "{json}");
            assert_eq!(config.subjects().count(), 0, "{json}");
            assert!(!config.stores_other_subjects(), "{json}");
            assert_eq!(ConsumerConfig::of(&json).stated_replicas(), None, "{json}");
        }
    }

    #[test]
    fn fields_that_are_set_are_decoded() {
        let json = json!({
            "storage": "memory", "retention": "interest", "num_replicas": 3, "max_bytes": 10,
            "subjects": ["a", "b.>"], "sources": [{ "name": "A" }, { "name": "B" }],
        });
        let config = StreamConfig::of(&json);

        assert!(config.is_in_memory());
        assert!(config.is_queue() && config.is_interest() && !config.is_work_queue());
        assert_eq!((config.replicas(), config.max_bytes()), (3, Some(10)));
        assert_eq!(Vec::from_iter(config.subjects()), ["a", "b.>"]);
        assert!(config.has_sources() && !config.is_mirror());
    }

    #[test]
    fn links_are_read_and_changed_alike() {
        for (json, count) in [
            (json!({ "mirror": { "name": "A" }, "sources": null }), 1),
            (json!({ "mirror": null, "sources": [{}, {}] }), 2),
        ] {
            let mut config = json.as_object().unwrap().clone();
            assert_eq!(StreamConfig::of(&config).links().count(), count);
            assert_eq!(links_mut(&mut config).count(), count);
            let mirrors = mirror_mut(&mut config).iter().count();
            assert_eq!(sources_mut(&mut config).len() + mirrors, count);
        }
    }
}

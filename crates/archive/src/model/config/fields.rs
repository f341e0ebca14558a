//! The fields of stream and consumer configurations, with their types and defaults.

use serde_json::Value;

use super::field_type::FieldType::{
    self, Bool, Duration, Durations, Integer, Json, List, Period, Size, Text,
};

const SECOND: u64 = 1_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigKind {
    Stream,
    Consumer,
}

#[derive(Debug, Clone, Copy)]
pub struct Field {
    pub name: &'static str,
    pub field_type: FieldType,
    default: DefaultValue,
    /// Servers leave it out if it is empty. So if a file lacks the field, it is empty, and not unknown.
    pub(super) is_omitted_if_empty: bool,
}

/// What servers use for a field that is not set.
#[derive(Debug, Clone, Copy)]
enum DefaultValue {
    Empty,
    /// Zero and negative values mean that too.
    Unlimited,
    Text(&'static str),
    Number(u64),
}

/// `StreamConfig` in the server's `stream.go`, except the name.
const STREAM_FIELDS: &[Field] = &[
    Field::new("allow_atomic", Bool).omitted_if_empty(),
    Field::new("allow_batched", Bool).omitted_if_empty(),
    Field::new("allow_direct", Bool),
    Field::new("allow_msg_counter", Bool).omitted_if_empty(),
    Field::new("allow_msg_schedules", Bool).omitted_if_empty(),
    Field::new("allow_msg_ttl", Bool).omitted_if_empty(),
    Field::new("allow_rollup_hdrs", Bool),
    Field::new("compression", Text(&["none", "s2"])).text_by_default("none"),
    Field::new("consumer_limits", Json).omitted_if_empty(),
    Field::new("deny_delete", Bool),
    Field::new("deny_purge", Bool),
    Field::new("description", Text(&[])).omitted_if_empty(),
    Field::new("discard", Text(&["old", "new"])).text_by_default("old"),
    Field::new("discard_new_per_subject", Bool),
    Field::new("duplicate_window", Period).number_by_default(120 * SECOND),
    Field::new("first_seq", Integer),
    Field::new("max_age", Period).limit(),
    Field::new("max_bytes", Size).limit().omitted_if_empty(),
    Field::new("max_consumers", Integer).limit(),
    Field::new("max_msg_size", Size).limit(),
    Field::new("max_msgs", Integer).limit(),
    Field::new("max_msgs_per_subject", Integer).limit(),
    Field::new("metadata", Json).omitted_if_empty(),
    Field::new("mirror", Json).omitted_if_empty(),
    Field::new("mirror_direct", Bool),
    Field::new("no_ack", Bool).omitted_if_empty(),
    Field::new("num_replicas", Integer).number_by_default(1),
    Field::new("persist_mode", Text(&[])).text_by_default("default"),
    Field::new("placement", Json).omitted_if_empty(),
    Field::new("republish", Json).omitted_if_empty(),
    Field::new("retention", Text(&["limits", "interest", "workqueue"])).text_by_default("limits"),
    Field::new("sealed", Bool),
    Field::new("sources", Json).omitted_if_empty(),
    Field::new("storage", Text(&["file", "memory"])).text_by_default("file"),
    Field::new("subject_delete_marker_ttl", Period).omitted_if_empty(),
    Field::new("subject_transform", Json).omitted_if_empty(),
    Field::new("subjects", List).omitted_if_empty(),
];

/// `ConsumerConfig` in the server's `consumer.go`, except the name.
const CONSUMER_FIELDS: &[Field] = &[
    Field::new("ack_policy", Text(&[])).text_by_default("none"),
    Field::new("ack_wait", Duration).number_by_default(30 * SECOND),
    Field::new("backoff", Durations).omitted_if_empty(),
    Field::new("deliver_group", Text(&[])).omitted_if_empty(),
    Field::new("deliver_policy", Text(&[])).text_by_default("all"),
    Field::new("deliver_subject", Text(&[])).omitted_if_empty(),
    Field::new("description", Text(&[])).omitted_if_empty(),
    Field::new("direct", Bool).omitted_if_empty(),
    Field::new("durable_name", Text(&[])),
    Field::new("filter_subject", Text(&[])).omitted_if_empty(),
    Field::new("filter_subjects", List).omitted_if_empty(),
    Field::new("flow_control", Bool).omitted_if_empty(),
    Field::new("headers_only", Bool).omitted_if_empty(),
    Field::new("idle_heartbeat", Duration).omitted_if_empty(),
    Field::new("inactive_threshold", Duration).omitted_if_empty(),
    Field::new("max_ack_pending", Integer).number_by_default(1000),
    Field::new("max_batch", Integer).omitted_if_empty(),
    Field::new("max_bytes", Size).limit().omitted_if_empty(),
    Field::new("max_deliver", Integer).limit(),
    Field::new("max_expires", Duration).omitted_if_empty(),
    Field::new("max_waiting", Integer).number_by_default(512),
    Field::new("mem_storage", Bool).omitted_if_empty(),
    Field::new("metadata", Json).omitted_if_empty(),
    Field::new("num_replicas", Integer),
    Field::new("opt_start_seq", Integer),
    Field::new("opt_start_time", Text(&[])),
    Field::new("pause_until", Text(&[])).omitted_if_empty(),
    Field::new("priority_groups", List),
    Field::new("priority_policy", Text(&[])).text_by_default("none"),
    Field::new("priority_timeout", Duration),
    Field::new("rate_limit_bps", Integer)
        .limit()
        .omitted_if_empty(),
    Field::new("replay_policy", Text(&[])).text_by_default("instant"),
    Field::new("sample_freq", Text(&[])).omitted_if_empty(),
    Field::new("sourcing", Bool),
];

/// Options of the `nats` CLI, and the fields that they set.
const OPTION_NAMES: [(&str, &str); 6] = [
    ("ack", "ack_policy"),
    ("deliver", "deliver_policy"),
    ("dupe_window", "duplicate_window"),
    ("filter", "filter_subject"),
    ("replicas", "num_replicas"),
    ("subject", "subjects"),
];

impl ConfigKind {
    pub fn fields(self) -> &'static [Field] {
        match self {
            Self::Stream => STREAM_FIELDS,
            Self::Consumer => CONSUMER_FIELDS,
        }
    }

    /// Returns `None` for an unknown name, which a newer server may know.
    pub fn field(self, name: &str) -> Option<&'static Field> {
        self.fields().iter().find(|field| field.name == name)
    }

    pub fn field_names(self) -> Vec<&'static str> {
        self.fields().iter().map(|field| field.name).collect()
    }

    /// Like [`Self::field`], but it also takes an option of the `nats` CLI, or a spelling such as `maxAge`.
    pub fn intended_field(self, name: &str) -> Option<&'static Field> {
        let letters = |name: &str| name.replace(['_', '-'], "").to_ascii_lowercase();
        let option = OPTION_NAMES
            .iter()
            .find(|(option, _)| letters(option) == letters(name));
        let name = letters(option.map_or(name, |(_, field)| field));

        self.fields()
            .iter()
            .find(|field| letters(field.name) == name)
    }
}

impl Field {
    const fn new(name: &'static str, field_type: FieldType) -> Self {
        Self {
            name,
            field_type,
            default: DefaultValue::Empty,
            is_omitted_if_empty: false,
        }
    }

    const fn text_by_default(mut self, text: &'static str) -> Self {
        self.default = DefaultValue::Text(text);
        self
    }

    const fn number_by_default(mut self, number: u64) -> Self {
        self.default = DefaultValue::Number(number);
        self
    }

    const fn limit(mut self) -> Self {
        self.default = DefaultValue::Unlimited;
        self
    }

    const fn omitted_if_empty(mut self) -> Self {
        self.is_omitted_if_empty = true;
        self
    }

    /// Whether a value that is not empty has the effect of no value.
    pub(super) fn is_default(&self, value: &Value) -> bool {
        match self.default {
            DefaultValue::Empty => false,
            DefaultValue::Unlimited => value.as_i64().is_some_and(|limit| limit <= 0),
            DefaultValue::Text(text) => value == text,
            DefaultValue::Number(number) => value == number,
        }
    }
}

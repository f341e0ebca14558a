//! The fields of stream and consumer configurations, with their types and defaults.

use serde_json::{Number, Value};

use super::field_type::FieldType::{
    self, Bool, Duration, Durations, Integer, Json, List, Size, Text,
};

const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1_000_000_000;
/// The field of a stream that has some fields of a consumer.
const CONSUMER_LIMITS: &str = "consumer_limits";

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
    /// The least and the greatest number that servers accept.
    min: i128,
    max: i128,
    /// Servers reject a positive duration with fewer nanoseconds.
    shortest_ns: u64,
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
    Field::new(CONSUMER_LIMITS, Json).omitted_if_empty(),
    Field::new("deny_delete", Bool),
    Field::new("deny_purge", Bool),
    Field::new("description", Text(&[])).omitted_if_empty(),
    Field::new("discard", Text(&["old", "new"])).text_by_default("old"),
    Field::new("discard_new_per_subject", Bool),
    Field::new("duplicate_window", Duration)
        .not_negative()
        .at_least(100 * MILLISECOND)
        .number_by_default(120 * SECOND),
    Field::new("first_seq", Integer).unsigned(),
    Field::new("max_age", Duration)
        .not_negative()
        .at_least(100 * MILLISECOND)
        .limit(),
    Field::new("max_bytes", Size).limit().omitted_if_empty(),
    Field::new("max_consumers", Integer).limit(),
    Field::new("max_msg_size", Size)
        .within(i32::MIN as i128, i32::MAX as i128)
        .limit(),
    Field::new("max_msgs", Integer).limit(),
    Field::new("max_msgs_per_subject", Integer).limit(),
    Field::new("metadata", Json).omitted_if_empty(),
    Field::new("mirror", Json).omitted_if_empty(),
    Field::new("mirror_direct", Bool),
    Field::new("no_ack", Bool).omitted_if_empty(),
    Field::new("num_replicas", Integer)
        .within(0, 5)
        .number_by_default(1),
    Field::new("persist_mode", Text(&[])).text_by_default("default"),
    Field::new("placement", Json).omitted_if_empty(),
    Field::new("republish", Json).omitted_if_empty(),
    Field::new("retention", Text(&["limits", "interest", "workqueue"])).text_by_default("limits"),
    Field::new("sealed", Bool),
    Field::new("sources", Json).omitted_if_empty(),
    Field::new("storage", Text(&["file", "memory"])).text_by_default("file"),
    Field::new("subject_delete_marker_ttl", Duration)
        .not_negative()
        .at_least(SECOND)
        .omitted_if_empty(),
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
    Field::new("idle_heartbeat", Duration)
        .at_least(100 * MILLISECOND)
        .omitted_if_empty(),
    Field::new("inactive_threshold", Duration).omitted_if_empty(),
    Field::new("max_ack_pending", Integer).number_by_default(1000),
    Field::new("max_batch", Integer).omitted_if_empty(),
    Field::new("max_bytes", Size).limit().omitted_if_empty(),
    Field::new("max_deliver", Integer).limit(),
    Field::new("max_expires", Duration)
        .at_least(MILLISECOND)
        .omitted_if_empty(),
    Field::new("max_waiting", Integer).number_by_default(512),
    Field::new("mem_storage", Bool).omitted_if_empty(),
    Field::new("metadata", Json).omitted_if_empty(),
    Field::new("num_replicas", Integer).within(0, 5),
    Field::new("opt_start_seq", Integer).unsigned(),
    Field::new("opt_start_time", Text(&[])),
    Field::new("pause_until", Text(&[])).omitted_if_empty(),
    Field::new("priority_groups", List),
    Field::new("priority_policy", Text(&[])).text_by_default("none"),
    Field::new("priority_timeout", Duration),
    Field::new("rate_limit_bps", Integer)
        .unsigned()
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
            min: i64::MIN as i128,
            max: i64::MAX as i128,
            shortest_ns: 0,
            is_omitted_if_empty: false,
        }
    }

    const fn within(mut self, min: i128, max: i128) -> Self {
        self.min = min;
        self.max = max;
        self
    }

    const fn at_least(mut self, nanoseconds: u64) -> Self {
        self.shortest_ns = nanoseconds;
        self
    }

    const fn not_negative(self) -> Self {
        self.within(0, self.max)
    }

    const fn unsigned(self) -> Self {
        self.within(0, u64::MAX as i128)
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

    /// Parses a value from the command line.
    ///
    /// # Errors
    /// Why the text is no value of this field.
    pub fn parse(&self, text: &str) -> Result<Value, String> {
        self.check(self.field_type.parse(text)?)
    }

    /// Returns a value of a file as servers take it. Sizes and durations can be texts with a unit.
    ///
    /// # Errors
    /// Why it is no value of this field.
    pub fn convert(&self, value: &Value) -> Result<Value, String> {
        if self.is_nack_default(value) {
            return Ok(value.clone());
        }
        self.check(self.field_type.convert(value)?)
    }

    /// NACK gives this value to every consumer without an `ackWait`, so it is in many files that servers have written.
    fn is_nack_default(&self, value: &Value) -> bool {
        self.name == "ack_wait" && value == 1
    }

    fn check(&self, mut value: Value) -> Result<Value, String> {
        for (field, limit) in self.consumer_fields(&mut value) {
            let converted = field.convert(limit);
            *limit = converted.map_err(|reason| format!("{}: {reason}", field.name))?;
        }
        let number = value.as_number().and_then(Number::as_i128).unwrap_or(0);
        let bound = if number < self.min {
            format!("at least {}", self.min)
        } else if number > self.max {
            format!("at most {}", self.max)
        } else if (1..i128::from(self.shortest_ns)).contains(&number) {
            let shortest = std::time::Duration::from_nanos(self.shortest_ns);
            format!("0, or at least {}", humantime::format_duration(shortest))
        } else {
            return Ok(value);
        };
        Err(format!("the value is out of range; servers accept {bound}"))
    }

    /// Returns the fields of consumers inside a value.
    fn consumer_fields<'a>(&self, value: &'a mut Value) -> Vec<(&'static Self, &'a mut Value)> {
        let limits = value
            .as_object_mut()
            .filter(|_| self.name == CONSUMER_LIMITS);
        limits
            .into_iter()
            .flatten()
            .filter_map(|(name, limit)| Some((ConfigKind::Consumer.field(name)?, limit)))
            .collect()
    }

    /// Adds the unit to the durations that [`Self::convert`] would take for mistakes.
    pub(super) fn add_units(&self, value: &mut Value) {
        for (field, limit) in self.consumer_fields(value) {
            field.add_units(limit);
        }
        if !self.is_nack_default(value) {
            self.field_type.add_units(value);
        }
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_duration_needs_a_plausible_unit() {
        for field in STREAM_FIELDS.iter().chain(CONSUMER_FIELDS) {
            let value_of: fn(Value) -> Value = match field.field_type {
                Duration => |time| time,
                Durations => |time| json!([time]),
                Json if field.name == CONSUMER_LIMITS => {
                    |time| json!({ "inactive_threshold": time })
                }
                Bool | Integer | Size | Text(_) | List | Json => continue,
            };
            let minute = value_of(json!(60 * SECOND));
            assert_eq!(field.convert(&value_of(json!("1m"))), Ok(minute));

            let bare = value_of(json!(2_592_000_000_u64));
            let error = field.convert(&bare).unwrap_err();
            assert!(error.contains("for milliseconds, 720h"), "{error}");
            let mut saved = bare.clone();
            field.add_units(&mut saved);
            assert_eq!(field.convert(&saved), Ok(bare));
        }
    }

    #[test]
    fn a_number_stays_within_the_range_of_its_field() {
        for (name, inside, outside) in [
            ("max_msg_size", "2147483647", "2GiB"),
            ("max_msg_size", "-1", "-2147483649"),
            ("max_msgs", "9223372036854775807", "9223372036854775808"),
            ("first_seq", "18446744073709551615", "-1"),
            ("num_replicas", "5", "6"),
            ("max_age", "100ms", "99ms"),
            ("max_age", "0", "-1"),
        ] {
            let field = ConfigKind::Stream.field(name).unwrap();
            assert!(field.parse(inside).is_ok(), "{name}={inside}");
            let error = field.parse(outside).unwrap_err();
            assert!(error.contains("out of range"), "{name}={outside}: {error}");
        }
    }
}

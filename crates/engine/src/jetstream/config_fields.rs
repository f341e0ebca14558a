//! The fields of stream and consumer configurations, and their values as users write them.

use serde_json::Value;

use lifeboat_archive::model::{SizeUnits, parse_size};

/// Servers reject shorter durations in `max_age` and the other limits of a stream (`stream.go`).
const MIN_PERIOD_NS: u64 = 100_000_000;

#[derive(Debug, Clone, Copy)]
pub(crate) enum FieldType {
    Bool,
    Integer,
    /// A number of bytes, with an optional unit.
    Size,
    /// A duration, stored in nanoseconds.
    Duration,
    /// A duration that is zero, or at least [`MIN_PERIOD_NS`].
    Period,
    /// A list of durations.
    Durations,
    /// One of these values, or any text if there are none.
    Text(&'static [&'static str]),
    /// A list of texts, separated by commas.
    List,
    Json,
}

/// The fields of a stream configuration (`StreamConfig` in the server's `stream.go`), except its name.
pub(crate) const STREAM_FIELDS: [(&str, FieldType); 37] = [
    ("allow_atomic", FieldType::Bool),
    ("allow_batched", FieldType::Bool),
    ("allow_direct", FieldType::Bool),
    ("allow_msg_counter", FieldType::Bool),
    ("allow_msg_schedules", FieldType::Bool),
    ("allow_msg_ttl", FieldType::Bool),
    ("allow_rollup_hdrs", FieldType::Bool),
    ("compression", FieldType::Text(&["none", "s2"])),
    ("consumer_limits", FieldType::Json),
    ("deny_delete", FieldType::Bool),
    ("deny_purge", FieldType::Bool),
    ("description", FieldType::Text(&[])),
    ("discard", FieldType::Text(&["old", "new"])),
    ("discard_new_per_subject", FieldType::Bool),
    ("duplicate_window", FieldType::Period),
    ("first_seq", FieldType::Integer),
    ("max_age", FieldType::Period),
    ("max_bytes", FieldType::Size),
    ("max_consumers", FieldType::Integer),
    ("max_msg_size", FieldType::Size),
    ("max_msgs", FieldType::Integer),
    ("max_msgs_per_subject", FieldType::Integer),
    ("metadata", FieldType::Json),
    ("mirror", FieldType::Json),
    ("mirror_direct", FieldType::Bool),
    ("no_ack", FieldType::Bool),
    ("num_replicas", FieldType::Integer),
    ("persist_mode", FieldType::Text(&[])),
    ("placement", FieldType::Json),
    ("republish", FieldType::Json),
    (
        "retention",
        FieldType::Text(&["limits", "interest", "workqueue"]),
    ),
    ("sealed", FieldType::Bool),
    ("sources", FieldType::Json),
    ("storage", FieldType::Text(&["file", "memory"])),
    ("subject_delete_marker_ttl", FieldType::Period),
    ("subject_transform", FieldType::Json),
    ("subjects", FieldType::List),
];

/// The fields of a consumer configuration (`ConsumerConfig` in the server's `consumer.go`), except its name.
pub(crate) const CONSUMER_FIELDS: [(&str, FieldType); 34] = [
    ("ack_policy", FieldType::Text(&[])),
    ("ack_wait", FieldType::Duration),
    ("backoff", FieldType::Durations),
    ("deliver_group", FieldType::Text(&[])),
    ("deliver_policy", FieldType::Text(&[])),
    ("deliver_subject", FieldType::Text(&[])),
    ("description", FieldType::Text(&[])),
    ("direct", FieldType::Bool),
    ("durable_name", FieldType::Text(&[])),
    ("filter_subject", FieldType::Text(&[])),
    ("filter_subjects", FieldType::List),
    ("flow_control", FieldType::Bool),
    ("headers_only", FieldType::Bool),
    ("idle_heartbeat", FieldType::Duration),
    ("inactive_threshold", FieldType::Duration),
    ("max_ack_pending", FieldType::Integer),
    ("max_batch", FieldType::Integer),
    ("max_bytes", FieldType::Size),
    ("max_deliver", FieldType::Integer),
    ("max_expires", FieldType::Duration),
    ("max_waiting", FieldType::Integer),
    ("mem_storage", FieldType::Bool),
    ("metadata", FieldType::Json),
    ("num_replicas", FieldType::Integer),
    ("opt_start_seq", FieldType::Integer),
    ("opt_start_time", FieldType::Text(&[])),
    ("pause_until", FieldType::Text(&[])),
    ("priority_groups", FieldType::List),
    ("priority_policy", FieldType::Text(&[])),
    ("priority_timeout", FieldType::Duration),
    ("rate_limit_bps", FieldType::Integer),
    ("replay_policy", FieldType::Text(&[])),
    ("sample_freq", FieldType::Text(&[])),
    ("sourcing", FieldType::Bool),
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

/// Returns the field that a name stands for, if it is an option of the `nats` CLI, or is spelled like `maxAge`.
pub(crate) fn intended_field<'a>(name: &str, fields: &[(&'a str, FieldType)]) -> Option<&'a str> {
    let letters = |name: &str| name.replace(['_', '-'], "").to_ascii_lowercase();
    let option = OPTION_NAMES
        .iter()
        .find(|(option, _)| letters(option) == letters(name));
    let name = letters(option.map_or(name, |(_, field)| field));
    let mut fields = fields.iter().map(|(field, _)| *field);
    fields.find(|field| letters(field) == name)
}

impl FieldType {
    /// Parses a value from the command line.
    pub(crate) fn parse(self, text: &str) -> Result<Value, String> {
        let json = serde_json::from_str::<Value>(text).ok();
        match (self, json) {
            (Self::Text(values), _) if values.is_empty() || values.contains(&text) => {
                Ok(Value::from(text))
            }
            (Self::Text(values), _) => Err(format!("{text} is not one of {}", values.join(", "))),
            (_, Some(json)) if self.accepts(&json) => self.check_minimum(json),
            (Self::List, _) => Ok(text.split(',').map(str::trim).collect()),
            (Self::Size, _) => parse_size(text, SizeUnits::Binary)
                .and_then(|bytes| i64::try_from(bytes).ok())
                .map(Value::from)
                .ok_or_else(|| format!("{text} is not a size such as 10MiB")),
            (Self::Duration | Self::Period, _) => {
                let duration = humantime::parse_duration(text)
                    .map_err(|error| format!("{text} is not a duration such as 24h: {error}"))?;
                let nanoseconds = i64::try_from(duration.as_nanos())
                    .map_err(|_| format!("{text} is too long; 0 means no limit"))?;
                Ok(Value::from(nanoseconds))
            }
            (Self::Bool | Self::Integer | Self::Durations | Self::Json, _) => {
                Err(format!("{text} is not {}", self.description()))
            }
        }
    }

    /// Returns a value of a file as servers take it. Sizes and durations can be texts with a unit.
    pub(crate) fn convert(self, value: &Value) -> Result<Value, String> {
        match (self, value) {
            (Self::Size | Self::Duration | Self::Period | Self::Text(_), Value::String(text)) => {
                self.parse(text)
            }
            (Self::Durations, Value::Array(items)) => {
                let items = items.iter();
                items.map(|item| Self::Duration.convert(item)).collect()
            }
            _ if value.is_null() || self.accepts(value) => self.check_minimum(value.clone()),
            _ => Err(format!("{value} is not {}", self.description())),
        }
    }

    fn accepts(self, value: &Value) -> bool {
        match self {
            Self::Bool => value.is_boolean(),
            Self::Integer => value.is_i64() || value.is_u64(),
            Self::Size | Self::Duration | Self::Period => value.is_i64(),
            Self::Text(_) => value.is_string(),
            Self::List | Self::Durations => value.is_array(),
            Self::Json => value.is_array() || value.is_object(),
        }
    }

    fn description(self) -> &'static str {
        match self {
            Self::Bool => "true or false",
            Self::Integer => "a number",
            Self::Size => "a number of bytes, or a size such as \"10MiB\"",
            Self::Duration | Self::Period => {
                "a number of nanoseconds, or a duration such as \"24h\""
            }
            Self::Text(_) => "a string",
            Self::List | Self::Durations => "a list",
            Self::Json => "a JSON object or list",
        }
    }

    /// Rejects a number that no server accepts as nanoseconds. It was probably meant as seconds.
    fn check_minimum(self, value: Value) -> Result<Value, String> {
        let (Self::Period, Some(number @ 1..MIN_PERIOD_NS)) = (self, value.as_u64()) else {
            return Ok(value);
        };
        let suggestion = match number {
            _ if number.is_multiple_of(3600) => format!("{}h", number / 3600),
            _ if number.is_multiple_of(60) => format!("{}m", number / 60),
            _ => format!("{number}s"),
        };
        Err(format!(
            "a number without a unit means nanoseconds, and servers require at least 100ms; for {number} seconds, \
             write {suggestion}"
        ))
    }
}

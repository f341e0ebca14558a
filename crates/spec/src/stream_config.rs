//! Fields of stream configurations that scenario files may set, and what they mean for the checkers.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::at::{At, Result};
use lifeboat_check::model::StreamSource;
use lifeboat_model::internal::config::{ConfigKind, FieldType};
use lifeboat_model::internal::{Limit, RemovalRules, Retention, SubjectPattern, did_you_mean};

/// Fields of a stream configuration, as the server names them.
pub type Config = BTreeMap<At<String>, Value>;

/// Fields that would change a message's stream or subject, by which the checkers identify it.
const IDENTITY: [&str; 5] = ["name", "subjects", "mirror", "sources", "subject_transform"];
/// Fields that have to stay the same during a drill.
const FIXED: [&str; 2] = ["retention", "storage"];

const NUMBERS: [&str; 2] = ["max_msgs", "max_msgs_per_subject"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// In `[[stream]]`.
    Stream,
    /// In an `update` step.
    Update,
    /// In a step that restores.
    Restore,
}

/// The fields without their positions, and with sizes in bytes, and with durations in nanoseconds.
pub fn fields_of(config: &Config) -> Map<String, Value> {
    let fields = config.iter();
    fields
        .map(|(key, value)| {
            let value = without_unit(key, value).unwrap_or_else(|_| value.clone());
            ((**key).clone(), value)
        })
        .collect()
}

pub fn is_stream_field(name: &str) -> bool {
    name == "name" || type_of(name).is_some()
}

fn type_of(name: &str) -> Option<FieldType> {
    ConfigKind::Stream.field(name).map(|field| field.field_type)
}

/// Returns a value as the server takes it, with sizes and durations as numbers.
fn without_unit(name: &str, value: &Value) -> std::result::Result<Value, String> {
    match ConfigKind::Stream.field(name) {
        Some(field) => field.convert(value),
        None => Ok(value.clone()),
    }
}

/// Checks fields and returns them as the server takes them.
pub fn config_fields(config: &Config, place: Place) -> Result<Map<String, Value>> {
    for (key, value) in config {
        check_field(key, place)?;
        check_value(key, value)?;
    }
    Ok(fields_of(config))
}

fn check_field(key: &At<String>, place: Place) -> Result<()> {
    let name = key.as_str();
    let has_own_key = match place {
        Place::Stream => ["name", "subjects", "num_replicas"].contains(&name),
        Place::Restore => name == "num_replicas",
        Place::Update => false,
    };
    let reason = if has_own_key {
        "use the key outside of `config`"
    } else if IDENTITY.contains(&name)
        && !matches!(
            (place, name),
            (Place::Stream, "subject_transform") | (Place::Update, "subjects")
        )
    {
        "the checkers identify messages by stream and subject, so declare it in [[stream]] for the whole drill"
    } else if place != Place::Stream && FIXED.contains(&name) {
        "it has to stay the same during a drill; set it in [[stream]]"
    } else {
        // Newer servers may know an unknown field, so only a likely typo is rejected.
        let hint = did_you_mean(name, &ConfigKind::Stream.field_names());
        if is_stream_field(name) || hint.is_empty() {
            return Ok(());
        }
        return Err(key.error(format!(
            "unknown field `{name}` of a stream configuration{hint}"
        )));
    };
    Err(key.error(format!("`{name}` can't be set here: {reason}")))
}

fn check_value(key: &At<String>, value: &Value) -> Result<()> {
    let name = key.as_str();
    let field_type = type_of(name);
    if let Some(FieldType::Text(choices @ [_, ..])) = field_type {
        let choice = value.as_str().unwrap_or_default();
        if choices.contains(&choice) {
            return Ok(());
        }
        let known = choices.join(", ");
        let hint = did_you_mean(choice, choices);
        return Err(key.error(format!("`{name}` is one of {known}{hint}")));
    }
    if name == "subjects" && !is_subject_list(value) {
        return Err(key.error(r#"`subjects` is a list such as ["orders.>", "returns.>"]"#));
    }
    if NUMBERS.contains(&name) && !value.is_i64() {
        return Err(key.error(format!("`{name}` is a number")));
    }
    without_unit(name, value).map_err(|reason| key.error(format!("`{name}`: {reason}")))?;
    Ok(())
}

fn is_subject_list(value: &Value) -> bool {
    let is_subject = |item: &Value| {
        item.as_str()
            .is_some_and(|text| text.parse::<SubjectPattern>().is_ok())
    };
    value
        .as_array()
        .is_some_and(|items| !items.is_empty() && items.iter().all(is_subject))
}

/// Checks that fields leave every message in a stream that has no publishers: its content is compared with the
/// content of its upstreams.
pub(crate) fn check_evicts_nothing(source: &StreamSource, config: &Config) -> Result<()> {
    let mut keys = config.keys();
    let Some(key) = keys.find(|key| is_evicting(key)) else {
        return Ok(());
    };
    let content = match source {
        StreamSource::Objects => String::from("every object"),
        StreamSource::Publishers | StreamSource::Mirror(_) | StreamSource::Sources(_) => {
            format!("every message of {}", source.upstreams().join(", "))
        }
    };
    let message = format!("`{key}` can't be set here: the stream has to keep {content}");
    Err(key.error(message))
}

fn is_evicting(field: &str) -> bool {
    field == "retention" || Limit::ALL.iter().any(|limit| limit.field() == field)
}

/// Adds the messages that the server may remove after a change of the configuration.
pub(crate) fn add_retention(retention: &mut Retention, config: &Map<String, Value>) {
    let later = RemovalRules::of(config).limits;
    let min = |a: Option<u64>, b: Option<u64>| a.into_iter().chain(b).min();
    retention.messages = min(retention.messages, later.messages);
    retention.per_subject = min(retention.per_subject, later.per_subject);
    retention.bytes = min(retention.bytes, later.bytes);
    retention.age_ns = min(retention.age_ns, later.age_ns);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn retention(fields: &Value) -> Retention {
        RemovalRules::of(fields.as_object().unwrap()).limits
    }

    #[test]
    fn limits_evict_messages_unless_new_ones_are_rejected() {
        let limits = json!({ "max_msgs": 10, "max_bytes": -1, "max_age": 5 });
        let expected = Retention {
            messages: Some(10),
            age_ns: Some(5),
            ..Retention::default()
        };
        assert_eq!(retention(&limits), expected);
        assert!(!retention(&json!({ "max_msgs": 10, "discard": "new" })).removes_messages());
        assert!(
            retention(&json!({ "max_msgs_per_subject": 1, "discard": "new" })).removes_messages()
        );
        assert!(
            !retention(&json!({ "compression": "s2", "storage": "memory" })).removes_messages()
        );
        assert!(retention(&json!({ "retention": "interest" })).removes_messages());
    }

    #[test]
    fn limits_can_have_a_unit() {
        let text =
            "max_bytes = '1.5GiB'\nmax_msg_size = '1KB'\ndescription = '1KB'\nmax_age = '3s'";
        let fields = config_fields(&toml::from_str(text).unwrap(), Place::Stream).ok();
        let expected = json!({ "max_bytes": 3 << 29, "max_msg_size": 1024, "description": "1KB", "max_age": 3_000_000_000_u64 });
        assert_eq!(fields.as_ref(), expected.as_object());
    }

    #[test]
    fn the_tightest_limit_during_the_drill_counts() {
        let mut all = retention(&json!({ "max_msgs": 10 }));
        for (later, messages) in [(20, 10), (5, 5)] {
            let config = json!({ "max_msgs": later });
            add_retention(&mut all, config.as_object().unwrap());
            assert_eq!(all.messages, Some(messages));
        }
    }

    #[test]
    fn a_change_is_combined_with_the_existing_configuration() {
        for (fields, evicts) in [
            (json!({ "max_msgs": 10, "discard": "old" }), true),
            (json!({ "discard": "new", "max_msgs": 10 }), false),
        ] {
            let mut all = Retention::default();
            add_retention(&mut all, fields.as_object().unwrap());
            assert_eq!(all.removes_messages(), evicts, "{fields}");
        }
    }
}

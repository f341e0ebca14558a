//! Writes and reads values in the notation of scenario files. In code they are JSON values, because those keep the order of
//! their fields. A field that is null is not set.

use serde::de::Error as _;
use serde_json::{Value, json};
use toml_writer::{ToTomlKey as _, ToTomlValue as _};

/// Returns a value as it follows an equals sign, such as `{ node = "n1" }`.
pub fn inline(value: &Value) -> String {
    match value {
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) => text.to_toml_value(),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(inline).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(_) | Value::Null => match &*assignments(value).join(", ") {
            "" => String::from("{}"),
            fields => format!("{{ {fields} }}"),
        },
    }
}

/// Returns `key = value` for each field that is set.
pub fn assignments(fields: &Value) -> Vec<String> {
    let fields = fields.as_object().into_iter().flatten();
    fields
        .filter(|(_, value)| !value.is_null())
        .map(|(key, value)| format!("{} = {}", key.to_toml_key(), inline(value)))
        .collect()
}

/// Reads lines with fields and tables.
///
/// # Errors
/// If the text is not valid TOML.
pub fn parse_fields(text: &str) -> Result<Value, toml::de::Error> {
    to_json(&toml::Value::Table(text.parse()?))
}

/// Reads what [`inline`] writes.
///
/// # Errors
/// If the text is not one TOML value.
pub fn parse_value(text: &str) -> Result<Value, toml::de::Error> {
    to_json(&text.parse()?)
}

fn to_json(value: &toml::Value) -> Result<Value, toml::de::Error> {
    let converted = json!(value);
    // `nan` and `inf` have become null, which would silently unset their field.
    match toml::Value::try_from(&converted) {
        Ok(_) => Ok(converted),
        Err(_) => Err(toml::de::Error::custom("no field takes `nan` or `inf`")),
    }
}

/// Adds fields to others. Tables are merged, lists are extended, and other values are replaced.
pub fn merge(fields: &mut Value, addition: Value) {
    match (fields, addition) {
        (_, Value::Null) => {}
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in new {
                merge(old.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(old), Value::Array(new)) => old.extend(new),
        (old, new) => *old = new,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_keep_their_order_and_null_is_not_set() {
        let fields = json!({ "to": "n1", "as": null, "config": {}, "a.b": [1, true] });
        let expected = r#"{ to = "n1", config = {}, "a.b" = [1, true] }"#;
        assert_eq!(inline(&fields), expected);
    }

    #[test]
    fn a_number_that_json_lacks_does_not_unset_its_field() {
        let error = parse_fields("kill = { wipe = nan }").unwrap_err();
        assert!(error.message().contains("`nan`"), "{error}");
    }
}

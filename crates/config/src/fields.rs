//! Checks the fields of a configuration file, so that a dry run finds what would make the server reject it.

use std::path::Path;

use serde_json::{Map, Value};

use super::error::{ConfigFilesError, Result};

use lifeboat_model::internal::config::ConfigKind;
use lifeboat_model::internal::did_you_mean;

/// Converts sizes and durations with units to numbers. Returns notes about them, and about unknown fields.
///
/// # Errors
/// At the first field with an invalid value or a wrong name.
pub(crate) fn convert_fields(
    path: &Path,
    kind: ConfigKind,
    config: &mut Map<String, Value>,
) -> Result<Vec<String>> {
    let mut notes = Vec::new();
    for (field, value) in config.iter_mut().filter(|(field, _)| *field != "name") {
        convert_whole_numbers(value);
        let invalid = |reason| ConfigFilesError::InvalidFile {
            path: path.to_owned(),
            field: field.clone(),
            reason,
        };
        let mut note = |text| notes.push(format!("{}: {field}: {text}", path.display()));
        if let Some(known) = kind.field(field) {
            let converted = known.convert(value).map_err(invalid)?;
            if converted != *value {
                note(format!(
                    "read {value} as {converted}; the nats CLI accepts only numbers here"
                ));
                *value = converted;
            }
        } else if let Some(intended) = kind.intended_field(field) {
            return Err(invalid(format!(
                "unknown field; rename it to {}",
                intended.name
            )));
        } else {
            // A newer server may know the field.
            let hint = did_you_mean(field, &kind.field_names());
            note(format!(
                "unknown field, which servers before 2.12 ignore{hint}"
            ));
        }
    }
    Ok(notes)
}

/// Turns numbers such as `1.048576e+07` into integers, at any depth. Helm renders all from a million on like this, and no
/// field of a configuration has a fraction.
pub(crate) fn convert_whole_numbers(value: &mut Value) {
    match value {
        Value::Number(number) if number.is_f64() => {
            // Rust prints no exponent, and no fraction of zero.
            let digits = number.as_f64().unwrap_or(f64::NAN).to_string();
            if let Ok(whole) = digits.parse::<i64>() {
                *number = whole.into();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(convert_whole_numbers),
        Value::Object(fields) => fields.values_mut().for_each(convert_whole_numbers),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Checks a field of a consumer configuration, and returns its value as servers take it.
///
/// # Errors
/// Why the value is invalid, or which field was probably meant. Other unknown fields are kept: a newer server may know them.
pub fn consumer_field(field: &str, value: &Value) -> Result<Value, String> {
    if let Some(known) = ConfigKind::Consumer.field(field) {
        return known.convert(value);
    }
    if let Some(intended) = ConfigKind::Consumer.intended_field(field) {
        return Err(format!("unknown field; rename it to {}", intended.name));
    }
    match did_you_mean(field, &ConfigKind::Consumer.field_names()) {
        hint if hint.is_empty() => Ok(value.clone()),
        hint => Err(format!("unknown field{hint}")),
    }
}

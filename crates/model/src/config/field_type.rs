//! The types of the fields of configurations, and their values as users write them.

use serde_json::Value;

use super::bare_duration::{advise_unit, is_implausible};
use crate::duration::parse_duration;
use crate::size::{SizeUnits, parse_size};

#[derive(Debug, Clone, Copy)]
pub enum FieldType {
    Bool,
    Integer,
    /// A number of bytes, with an optional unit.
    Size,
    /// A duration, stored in nanoseconds.
    Duration,
    /// A list of durations.
    Durations,
    /// One of these values, or any text if there are none.
    Text(&'static [&'static str]),
    /// A list of texts, separated by commas.
    List,
    Json,
}

impl FieldType {
    pub(super) fn parse(self, text: &str) -> Result<Value, String> {
        let json = serde_json::from_str::<Value>(text).ok();
        match (self, json) {
            (Self::Text(values), _) if values.is_empty() || values.contains(&text) => {
                Ok(Value::from(text))
            }
            (Self::Text(values), _) => Err(format!("{text} is not one of {}", values.join(", "))),
            (_, Some(json)) if self.accepts(&json) => self.convert(&json),
            (Self::Json, Some(Value::Null)) => Ok(Value::Null),
            (Self::List, _) => Ok(text.split(',').map(str::trim).collect()),
            (Self::Size, _) => parse_size(text, SizeUnits::Binary)
                .and_then(|bytes| i64::try_from(bytes).ok())
                .map(Value::from)
                .ok_or_else(|| format!("{text} is not a size such as 10MiB")),
            (Self::Duration, _) => {
                let duration = parse_duration(text)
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

    pub(super) fn convert(self, value: &Value) -> Result<Value, String> {
        match (self, value) {
            (Self::Size | Self::Duration | Self::Text(_), Value::String(text)) => self.parse(text),
            (Self::Durations, Value::Array(items)) => {
                let items = items.iter();
                items.map(|item| Self::Duration.convert(item)).collect()
            }
            (Self::Duration, _) if let Some(number) = implausible_number(value) => {
                Err(advise_unit(number))
            }
            _ if value.is_null() || self.accepts(value) => Ok(value.clone()),
            _ => Err(format!("{value} is not {}", self.description())),
        }
    }

    fn accepts(self, value: &Value) -> bool {
        match self {
            Self::Bool => value.is_boolean(),
            Self::Integer => value.is_i64() || value.is_u64(),
            Self::Size | Self::Duration => value.is_i64(),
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
            Self::Duration => "a number of nanoseconds, or a duration such as \"24h\"",
            Self::Text(_) => "a string",
            Self::List | Self::Durations => "a list",
            Self::Json => "a JSON object or list",
        }
    }

    /// Adds the unit to the durations that [`Self::convert`] would take for mistakes.
    pub(super) fn add_units(self, value: &mut Value) {
        match (self, value) {
            (Self::Durations, Value::Array(items)) => {
                for item in items {
                    Self::Duration.add_units(item);
                }
            }
            (Self::Duration, value) => {
                if let Some(number) = implausible_number(value) {
                    *value = Value::from(format!("{number}ns"));
                }
            }
            _ => {}
        }
    }
}

fn implausible_number(value: &Value) -> Option<u64> {
    value.as_u64().filter(|number| is_implausible(*number))
}

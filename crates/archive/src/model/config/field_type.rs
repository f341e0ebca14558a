//! The types of the fields of configurations, and their values as users write them.

use serde_json::Value;

use crate::model::duration::parse_duration;
use crate::model::size::{SizeUnits, parse_size};

/// Servers reject shorter durations in `max_age` and the other limits of a stream (`stream.go`).
const MIN_PERIOD_NS: u64 = 100_000_000;

#[derive(Debug, Clone, Copy)]
pub enum FieldType {
    Bool,
    Integer,
    /// A number of bytes, with an optional unit.
    Size,
    /// A duration, stored in nanoseconds.
    Duration,
    /// A duration that is zero, or at least 100 ms.
    Period,
    /// A list of durations.
    Durations,
    /// One of these values, or any text if there are none.
    Text(&'static [&'static str]),
    /// A list of texts, separated by commas.
    List,
    Json,
}

impl FieldType {
    /// Parses a value from the command line.
    ///
    /// # Errors
    /// Why the text is no value of this type.
    pub fn parse(self, text: &str) -> Result<Value, String> {
        let json = serde_json::from_str::<Value>(text).ok();
        match (self, json) {
            (Self::Text(values), _) if values.is_empty() || values.contains(&text) => {
                Ok(Value::from(text))
            }
            (Self::Text(values), _) => Err(format!("{text} is not one of {}", values.join(", "))),
            (_, Some(json)) if self.accepts(&json) => self.check_minimum(json),
            (Self::Json, Some(Value::Null)) => Ok(Value::Null),
            (Self::List, _) => Ok(text.split(',').map(str::trim).collect()),
            (Self::Size, _) => parse_size(text, SizeUnits::Binary)
                .and_then(|bytes| i64::try_from(bytes).ok())
                .map(Value::from)
                .ok_or_else(|| format!("{text} is not a size such as 10MiB")),
            (Self::Duration | Self::Period, _) => {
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

    /// Returns a value of a file as servers take it. Sizes and durations can be texts with a unit.
    ///
    /// # Errors
    /// Why the value does not have this type.
    pub fn convert(self, value: &Value) -> Result<Value, String> {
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

//! The values of a configuration file.

use std::collections::BTreeMap;

use super::error::Origin;

pub(super) type Map = BTreeMap<String, Entry>;

#[derive(Clone)]
pub(super) struct Entry {
    pub(super) value: Value,
    pub(super) origin: Origin,
    /// Whether another value refers to it. Servers then accept any key.
    pub(super) is_variable: bool,
}

/// It has no `Debug`, because values can be secrets.
#[derive(Clone)]
pub(super) enum Value {
    Text(String),
    Integer(i64),
    Boolean(bool),
    /// A decimal fraction or a time, as it was written.
    Verbatim(String),
    List(Vec<Value>),
    Map(Map),
    /// A variable without a usable value, and the reason. This is an error only where the value is needed: most
    /// variables are logins, which the machine of a test does not have.
    Unknown(String),
}

/// The bytes that a value takes, apart from its text.
const VALUE_BYTES: usize = 128;

impl Value {
    /// Returns about how many bytes a copy takes, and how deeply the value is nested.
    pub(super) fn measure(&self) -> (usize, usize) {
        let add = |(bytes, depth): (usize, usize), (more, below): (usize, usize)| {
            (bytes + more, depth.max(below + 1))
        };
        match self {
            Self::Text(text) | Self::Verbatim(text) | Self::Unknown(text) => {
                (VALUE_BYTES + text.len(), 0)
            }
            Self::Integer(_) | Self::Boolean(_) => (VALUE_BYTES, 0),
            Self::List(values) => values.iter().map(Self::measure).fold((VALUE_BYTES, 1), add),
            Self::Map(map) => {
                let entries = map.iter().map(|(key, entry)| {
                    let (bytes, depth) = entry.value.measure();
                    (bytes + key.len(), depth)
                });
                entries.fold((VALUE_BYTES, 1), add)
            }
        }
    }

    pub(super) fn into_json(self) -> serde_json::Value {
        match self {
            Self::Text(text) | Self::Verbatim(text) => text.into(),
            Self::Integer(number) => number.into(),
            Self::Boolean(is_on) => is_on.into(),
            Self::List(values) => values.into_iter().map(Self::into_json).collect(),
            Self::Map(map) => (map
                .into_iter()
                .map(|(key, entry)| (key, entry.value.into_json())))
            .collect(),
            Self::Unknown(_) => serde_json::Value::Null,
        }
    }

    /// Writes the value on one line. A map loses its entries, because their keys are not known to be safe.
    ///
    /// # Errors
    /// Why a variable in it has no value.
    pub(super) fn write(&self) -> Result<String, String> {
        Ok(match self {
            Self::Text(text) => quote(text),
            Self::Integer(number) => number.to_string(),
            Self::Boolean(is_on) => is_on.to_string(),
            Self::Verbatim(text) => text.clone(),
            Self::List(values) => {
                let values: Result<Vec<_>, _> = values.iter().map(Self::write).collect();
                // Servers take a bracket directly after a number as text.
                format!("[ {} ]", values?.join(", "))
            }
            Self::Map(_) => String::from("{}"),
            Self::Unknown(reason) => return Err(reason.clone()),
        })
    }
}

/// Returns a quoted string for a configuration, on one line.
pub(crate) fn quote(text: &str) -> String {
    let escaped = text.chars().map(|letter| match letter {
        '\\' | '"' => format!("\\{letter}"),
        _ if letter.is_ascii_control() => format!("\\x{:02x}", u32::from(letter)),
        _ => letter.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

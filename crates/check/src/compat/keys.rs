//! Applies tables of renamed keys to stored JSON documents.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// A key of release 1b3dcf3, and its current name.
pub struct Key {
    /// The path of the objects that have the key, in current names: `streams.*.state`. `*` is every item of an array
    /// or value of an object. The empty path is the document.
    pub at: &'static str,
    pub old: &'static str,
    pub new: &'static str,
    /// Pairs of an old and a current value, for a string or an array of strings.
    pub values: &'static [(&'static str, &'static str)],
}

impl Key {
    pub const fn renamed(at: &'static str, old: &'static str, new: &'static str) -> Self {
        Self {
            at,
            old,
            new,
            values: &[],
        }
    }

    pub const fn with_values(self, values: &'static [(&'static str, &'static str)]) -> Self {
        Self { values, ..self }
    }
}

/// Replaces old keys and values by the current ones. A table lists an object before the keys inside it.
pub fn upgrade(document: &mut Value, table: &[Key]) {
    for key in table {
        for_each_object(document, key.at, &mut |object| {
            let Some(mut value) = object.shift_remove(key.old) else {
                return;
            };
            translate(&mut value, key.values);
            object.entry(key.new).or_insert(value);
        });
    }
}

/// Parses current documents directly, which is faster, and keeps the line and column of their errors.
pub fn parse_upgraded<T: DeserializeOwned>(
    json: &[u8],
    upgrade: impl FnOnce(&mut Value),
) -> serde_json::Result<T> {
    serde_json::from_slice(json).or_else(|error| {
        let stored: Value = serde_json::from_slice(json)?;
        let mut upgraded = stored.clone();
        upgrade(&mut upgraded);
        if upgraded == stored {
            return Err(error);
        }
        serde_json::from_value(upgraded)
    })
}

/// Calls `change` for each object at a path, see [`Key::at`].
pub fn for_each_object(
    value: &mut Value,
    path: &str,
    change: &mut dyn FnMut(&mut Map<String, Value>),
) {
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    match (first, value) {
        ("", Value::Object(object)) => change(object),
        ("*", Value::Array(items)) => {
            (items.iter_mut()).for_each(|item| for_each_object(item, rest, change));
        }
        ("*", Value::Object(object)) => {
            (object.values_mut()).for_each(|item| for_each_object(item, rest, change));
        }
        (name, Value::Object(object)) => {
            if let Some(inner) = object.get_mut(name) {
                for_each_object(inner, rest, change);
            }
        }
        _ => {}
    }
}

fn translate(value: &mut Value, pairs: &[(&str, &str)]) {
    if let Value::Array(items) = value {
        (items.iter_mut()).for_each(|item| translate(item, pairs));
    } else if let Some((_, to)) = pairs.iter().find(|(from, _)| value == from) {
        *value = Value::from(*to);
    }
}

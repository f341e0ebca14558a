//! Reads objects of Kubernetes, and configurations of servers, without types for all of their fields.

use serde_json::Value;

/// Returns a text, or an empty one.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the elements of a list, or none.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the entries of a map, or none.
pub(crate) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

pub(crate) fn name_of(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

/// Whether a field has any effect.
pub(crate) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_on) => *is_on,
        Value::Number(number) => number.as_i64() != Some(0),
        Value::String(text) => !text.is_empty(),
        Value::Array(list) => !list.is_empty(),
        Value::Object(map) => !map.is_empty(),
    }
}

/// Returns the settings with one of these names. Servers ignore their case.
pub(crate) fn settings<'a>(block: &'a Value, names: &'a [&str]) -> impl Iterator<Item = &'a Value> {
    let is_named = |key: &str| names.iter().any(|name| key.eq_ignore_ascii_case(name));
    entries(block).filter_map(move |(key, value)| is_named(key).then_some(value))
}

/// Like [`settings`], for the first one. It is null without any.
pub(crate) fn setting<'a>(block: &'a Value, names: &'a [&str]) -> &'a Value {
    settings(block, names).next().unwrap_or(&Value::Null)
}

/// Returns the value at a path, and replaces whatever is no map on the way.
pub(crate) fn entry<'a, 'k>(
    value: &'a mut Value,
    path: impl IntoIterator<Item = &'k str>,
) -> &'a mut Value {
    path.into_iter().fold(value, |value, key| {
        if !value.is_object() {
            *value = Value::Null;
        }
        &mut value[key]
    })
}

/// Extends a JSON pointer by a key.
pub(crate) fn below(pointer: &str, key: &str) -> String {
    format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"))
}

/// Splits a JSON pointer into its keys.
pub(crate) fn keys_of(pointer: &str) -> Vec<String> {
    let keys = pointer.split('/').skip(1);
    keys.map(|key| key.replace("~1", "/").replace("~0", "~"))
        .collect()
}

/// Returns the value at a JSON pointer, or null.
pub(crate) fn at<'a>(root: &'a Value, pointer: &str) -> &'a Value {
    root.pointer(pointer).unwrap_or(&Value::Null)
}

/// Returns a value and everything inside it, each after its JSON pointer. Outer values come first.
pub(crate) fn descendants(root: &Value) -> Vec<(String, &Value)> {
    let mut found = vec![(String::new(), root)];
    let mut next = 0;
    while let Some((pointer, value)) = found.get(next).cloned() {
        found.extend(entries(value).map(|(key, child)| (below(&pointer, key), child)));
        let elements = items(value).iter().enumerate();
        found.extend(elements.map(|(index, child)| (format!("{pointer}/{index}"), child)));
        next += 1;
    }
    found
}

/// Merges values as Helm merges files: maps by key, and anything else as a whole.
pub(crate) fn merge(earlier: &mut Value, later: &Value) {
    for (key, value) in entries(later) {
        if earlier[key].is_object() && value.is_object() {
            merge(&mut earlier[key], value);
        } else {
            earlier[key] = value.clone();
        }
    }
}

//! Writes Rust values as a scenario has them.

use std::path::Path;
use std::time::Duration;

use toml::Value;

/// TOML has no larger numbers, and every field refuses the largest one.
pub(super) fn number(value: impl TryInto<i64>) -> Value {
    Value::Integer(value.try_into().unwrap_or(i64::MAX))
}

pub(super) fn duration(value: Duration) -> Value {
    Value::String(format!("{}ms", value.as_micros().div_ceil(1000)))
}

/// The path is absolute, so that the scenario in the artifacts finds it too.
pub(super) fn path(value: &Path) -> Value {
    let absolute = std::path::absolute(value).unwrap_or_else(|_| value.to_owned());
    Value::String(absolute.to_string_lossy().into_owned())
}

pub(super) fn texts(values: impl IntoIterator<Item = impl Into<String>>) -> Value {
    Value::Array(values.into_iter().map(|one| one.into().into()).collect())
}

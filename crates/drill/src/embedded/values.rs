//! Writes Rust values as a scenario has them.

use std::path::Path;
use std::time::Duration;

/// TOML has no larger numbers, and every field refuses the largest one.
pub(super) fn number(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

pub(super) fn duration(value: Duration) -> String {
    format!("{}ms", value.as_micros().div_ceil(1000))
}

/// The path is absolute, so that the scenario in the artifacts finds it too.
pub(super) fn path(value: &Path) -> String {
    let absolute = std::path::absolute(value).unwrap_or_else(|_| value.to_owned());
    absolute.to_string_lossy().into_owned()
}

pub(super) fn texts(values: impl IntoIterator<Item = impl Into<String>>) -> Vec<String> {
    values.into_iter().map(Into::into).collect()
}

//! Values of a scenario file with their position, for error messages.

use std::borrow::Cow;
use std::fmt;
use std::ops::{Deref, Range, RangeInclusive};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer};
use toml::Spanned;

/// The result of checking a part of a scenario.
pub type Result<T, E = SpecError> = std::result::Result<T, E>;

/// An error in a scenario, and the bytes of the file that it concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecError {
    pub span: Range<usize>,
    pub message: String,
}

impl From<toml::de::Error> for SpecError {
    fn from(error: toml::de::Error) -> Self {
        Self {
            span: error.span().unwrap_or(0..0),
            message: error.message().trim_end().to_owned(),
        }
    }
}

/// A value and the bytes of the file that it was read from.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct At<T> {
    value: T,
    start: usize,
    end: usize,
}

impl<T> At<T> {
    pub fn span(&self) -> Range<usize> {
        self.start..self.end
    }

    /// Another value at the same position.
    pub fn with<U>(&self, value: U) -> At<U> {
        let (start, end) = (self.start, self.end);
        At { value, start, end }
    }

    pub fn error(&self, message: impl Into<String>) -> SpecError {
        SpecError {
            span: self.span(),
            message: message.into(),
        }
    }
}

impl<T> Deref for At<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: fmt::Display> fmt::Display for At<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for At<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        let value = Spanned::<T>::deserialize(deserializer)?;
        let Range { start, end } = value.span();
        Ok(Self {
            value: value.into_inner(),
            start,
            end,
        })
    }
}

impl<T: JsonSchema> JsonSchema for At<T> {
    fn inline_schema() -> bool {
        T::inline_schema()
    }

    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        T::schema_id()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        T::json_schema(generator)
    }
}

impl At<u64> {
    pub fn in_range(&self, range: RangeInclusive<u64>, what: &str) -> Result<u64> {
        if range.contains(&self.value) {
            return Ok(self.value);
        }
        let (min, max) = range.into_inner();
        Err(self.error(format!("{} {what}; expected {min} to {max}", self.value)))
    }
}

impl At<String> {
    /// Checks that a name can be part of subjects, file names and command lines.
    pub fn check_name(&self, what: &str) -> Result<()> {
        check_name(self, what).map_err(|message| self.error(message))
    }
}

/// Checks a name that becomes part of paths and subjects.
pub(crate) fn check_name(name: &str, what: &str) -> std::result::Result<(), String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if !name.is_empty() && name.chars().all(is_plain) {
        return Ok(());
    }
    Err(format!(
        "`{name}` is not a valid {what}; use letters, digits, `-` and `_`"
    ))
}

//! Versions by release series. Fixes reach several series, so 2.14.11 can have a fix that 2.15.1 lacks.

use std::borrow::Cow;
use std::fmt::Display;
use std::str::FromStr;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use semver::{Version, VersionReq};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// The last patches for which a measurement of a later series counts. Scenarios up to format 3 name only one version,
/// and rely on that, so this list never changes.
const IMPLIED_PATCHES: [Version; 4] = [
    Version::new(2, 10, 26),
    Version::new(2, 11, 11),
    Version::new(2, 12, 8),
    Version::new(2, 14, 6),
];

/// One value, or a list with a value for each series. It is never empty.
#[derive(Debug, Clone)]
pub(super) struct PerSeries<T>(pub(super) Vec<T>);

impl PerSeries<Version> {
    /// Returns the last measured version, if a server can have fixes that the measured versions lack.
    pub(super) fn superseded_by(&self, server: &Version) -> Option<&Version> {
        let is_of_series =
            |version: &&Version| (version.major, version.minor) == (server.major, server.minor);
        if let Some(last) = self.0.iter().filter(is_of_series).max() {
            return (server.patch > last.patch).then_some(last);
        }
        let newest = self.0.iter().max()?;
        let is_implied = IMPLIED_PATCHES
            .iter()
            .filter(is_of_series)
            .any(|last| server.patch <= last.patch);
        (server > newest || !is_implied).then_some(newest)
    }
}

impl<'de, T: FromStr<Err: Display>> Deserialize<'de> for PerSeries<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = toml::Value::deserialize(deserializer)?;
        let values = value
            .as_array()
            .map_or(std::slice::from_ref(&value), Vec::as_slice);
        if values.is_empty() {
            return Err(D::Error::custom("the list is empty; add a version"));
        }
        let parse = |value: &toml::Value| match value.as_str() {
            Some(text) => text.parse().map_err(D::Error::custom),
            None => Err(D::Error::custom("write each version in quotes")),
        };
        values.iter().map(parse).collect::<Result<_, _>>().map(Self)
    }
}

/// The name of a kind of value in the schema.
trait Titled {
    const TITLE: &str;
}

impl Titled for Version {
    const TITLE: &str = "version";
}

impl Titled for VersionReq {
    const TITLE: &str = "version requirement";
}

impl<T: Titled> JsonSchema for PerSeries<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        T::TITLE.into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "title": T::TITLE,
            "type": ["string", "array"],
            "items": { "title": T::TITLE, "type": "string" },
            "minItems": 1,
        })
    }
}

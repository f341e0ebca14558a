//! Reads `vocabulary.toml`, which explains its fields.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use semver::Version;
use serde::Deserialize;
use serde_json::Value;

use crate::names::Names;
use crate::operation::{Fields, Kind};

pub(crate) static VOCABULARY: LazyLock<Vocabulary> = LazyLock::new(|| {
    toml::from_str(include_str!("vocabulary.toml")).expect("a test reads the vocabulary")
});

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Vocabulary {
    pub(crate) operations: Vec<OperationRow>,
    pub(crate) rare: Vec<String>,
    pub(crate) fields: Vec<FieldRow>,
    pub(crate) features: Vec<Feature>,
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "a test checks that it has all that is no feature")
    )]
    pub(crate) plain: Names,
    pools: BTreeMap<String, Vec<Value>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct OperationRow {
    pub(crate) kind: Kind,
    pub(crate) weight: usize,
    pub(crate) feature: Option<String>,
    pub(crate) since: Option<Version>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct FieldRow {
    pub(crate) of: Vec<Kind>,
    pub(crate) name: String,
    values: Vec<Value>,
    pool: Option<String>,
    pub(crate) chance: Option<u8>,
    pub(crate) with: Fields,
    pub(crate) without: Vec<String>,
    pub(crate) overrides_templates: bool,
    pub(crate) feature: Option<String>,
    pub(crate) since: Option<Version>,
}

/// Something that a team may or may not use.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Feature {
    pub name: String,
    /// Completes "with …" and "you use …".
    pub text: String,
    /// What to search code for. Not set if the definition of a stream shows it.
    pub look_for: Option<String>,
    #[serde(default)]
    pub(crate) of_buckets: bool,
    pub(crate) is: Names,
}

impl FieldRow {
    pub(crate) fn values(&self) -> &[Value] {
        self.pool
            .as_ref()
            .map_or(&self.values, |pool| &VOCABULARY.pools[pool])
    }
}

impl Vocabulary {
    /// Returns the fields that are drawn for an operation.
    pub(crate) fn fields_of(&self, kind: Kind) -> impl Iterator<Item = &str> {
        let rows = self.fields.iter().filter(move |row| row.of.contains(&kind));
        rows.flat_map(|row| row.with.keys().chain([&row.name]))
            .map(String::as_str)
    }

    /// Whether the texts of a field are choices with different effects, like those of `retention`, and unlike subjects.
    pub(crate) fn has_choices(&self, field: &str) -> bool {
        self.fields
            .iter()
            .any(|row| row.name == field && row.pool.is_none())
    }
}

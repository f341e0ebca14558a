//! Reads `vocabulary.toml`, which explains its fields.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use semver::Version;
use serde::Deserialize;
use serde_json::Value;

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

//! Reads `intended.toml`, which explains its fields, and selects the entries for two sides.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use semver::{Version, VersionReq};
use serde::Deserialize;

use crate::answer::Mismatch;
use crate::pattern::{Ingredients, Pattern};
use crate::side::Side;

static FILE: LazyLock<File> = LazyLock::new(|| {
    toml::from_str(include_str!("intended.toml")).expect("each comparison in the tests reads it")
});

#[derive(Deserialize)]
struct File {
    intended: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    #[serde(default)]
    conditions: Vec<String>,
    servers: Option<VersionReq>,
    changed_in: Option<Version>,
    #[serde(default)]
    even_if_both: bool,
    #[serde(default)]
    settles: bool,
    #[serde(flatten)]
    pattern: Pattern,
    reason: String,
}

/// What is not compared between two sides.
pub(crate) struct Intended(Vec<&'static Entry>);

impl Intended {
    pub(crate) fn between(sides: &[Side; 2]) -> Self {
        Self(
            FILE.intended
                .iter()
                .filter(|entry| entry.applies_to(sides))
                .collect(),
        )
    }

    /// Whether both sides acknowledge their open deliveries before an interruption.
    pub(crate) fn settles(&self) -> bool {
        self.0.iter().any(|entry| entry.settles)
    }

    pub(crate) fn patterns(&self) -> Vec<Pattern> {
        let entries = self.0.iter().filter(|entry| !entry.settles);
        entries.map(|entry| entry.pattern.clone()).collect()
    }

    pub(crate) fn ignores(&self, ingredients: &Ingredients, mismatch: &Mismatch) -> bool {
        self.0
            .iter()
            .any(|entry| entry.pattern.ignores(ingredients, mismatch))
    }

    pub(crate) fn reasons(&self) -> BTreeSet<String> {
        self.0.iter().map(|entry| entry.reason.clone()).collect()
    }

    /// Returns only the reasons that can apply to a sequence with these ingredients.
    pub(crate) fn reasons_for(&self, ingredients: &Ingredients) -> BTreeSet<String> {
        let entries = self
            .0
            .iter()
            .filter(|entry| entry.pattern.fits(ingredients));
        entries.map(|entry| entry.reason.clone()).collect()
    }
}

impl Entry {
    fn applies_to(&self, [left, right]: &[Side; 2]) -> bool {
        match &self.changed_in {
            Some(version) => (left.release() < *version) != (right.release() < *version),
            None if self.even_if_both => self.describes(left) || self.describes(right),
            None => self.describes(left) != self.describes(right),
        }
    }

    fn describes(&self, side: &Side) -> bool {
        let has_any = |words: &String| words.split(' ').any(|word| side.conditions.has(word));
        let has_version = |servers: &VersionReq| servers.matches(&side.release());
        self.conditions.iter().all(has_any) && self.servers.as_ref().is_none_or(has_version)
    }
}

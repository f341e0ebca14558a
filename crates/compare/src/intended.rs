//! Reads `intended.toml`, which explains its fields, and selects the entries for two sides.

use std::sync::LazyLock;

use semver::{Version, VersionReq};
use serde::Deserialize;

use crate::pattern::Pattern;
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
#[derive(Default)]
pub(crate) struct Intended {
    pub(crate) patterns: Vec<Pattern>,
    /// Whether both sides acknowledge their open deliveries before an interruption.
    pub(crate) settles: bool,
    pub(crate) reasons: Vec<String>,
}

impl Intended {
    pub(crate) fn between(sides: &[Side; 2]) -> Self {
        let mut intended = Self::default();
        for entry in FILE.intended.iter().filter(|entry| entry.applies_to(sides)) {
            if entry.settles {
                intended.settles = true;
            } else {
                intended.patterns.push(entry.pattern.clone());
            }
            intended.reasons.push(entry.reason.clone());
        }
        intended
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

//! The texts and digests of scenario files of earlier releases.

use toml::Table;

use crate::compat::scenario::{OLD_GUARANTEE_KEY, Upgrade, in_old_words};
use lifeboat_archive::model::Digest;

/// What differs for a scenario whose file has the words of an earlier release.
#[derive(Debug, Clone)]
pub struct Upgraded {
    /// The file in current words.
    pub(super) text: String,
    /// The digest of the file as it is, which its earlier runs have.
    pub(super) digest: String,
    /// Not set if the file only states its format.
    #[doc(hidden)]
    pub has_old_words: bool,
}

impl Upgraded {
    pub(super) fn new(upgrade: &Upgrade<'_>, original: &str) -> Self {
        Self {
            text: upgrade.text(),
            has_old_words: upgrade.has_old_words,
            digest: digest(original.parse().unwrap_or_default()),
        }
    }
}

/// The digest of what a drill does.
pub(super) fn digest(mut scenario: Table) -> String {
    for key in ["about", "guarantee", OLD_GUARANTEE_KEY, "servers"] {
        scenario.remove(key);
    }
    if let Some(toml::Value::Table(expect)) = scenario.get_mut("expect") {
        expect.remove("known");
    }
    Digest::of(scenario.to_string().as_bytes()).to_string()
}

/// The digest that release 1b3dcf3 had for the same drill.
pub(super) fn earlier_digest(text: &str) -> Option<String> {
    in_old_words(&text.parse().ok()?).map(digest)
}

//! Loads scenario files of other releases.

use std::path::Path;

use serde::de::DeserializeOwned;
use toml::Table;
use toml::de::Deserializer;

use crate::compat::scenario::{OLD_GUARANTEE_KEY, Upgrade, in_old_words};
use crate::spec::{Diagnostic, SpecError};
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

/// Parses a scenario file of this or an earlier release. Positions refer to `text`.
pub(super) fn parse<T: DeserializeOwned>(
    path: &Path,
    text: &str,
) -> Result<(T, Option<Upgraded>), Diagnostic> {
    let invalid = |error| Diagnostic::of_toml(path, text, &error);
    // Every old word is an error in a current file.
    let error = match toml::from_str(text) {
        Ok(file) => return Ok((file, None)),
        Err(error) => error,
    };
    let upgrade = Upgrade::of(text).map_err(|newer| {
        let (span, message) = (newer.span(), newer.get_ref().to_string());
        Diagnostic::of(path, text, SpecError { span, message })
    })?;
    let upgrade = upgrade.ok_or_else(|| invalid(error))?;
    let file = T::deserialize(Deserializer::from(upgrade.document.clone())).map_err(invalid)?;
    let upgraded = Upgraded {
        text: upgrade.text(),
        has_old_words: upgrade.has_old_words,
        digest: digest(text.parse().unwrap_or_default()),
    };
    Ok((file, Some(upgraded)))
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

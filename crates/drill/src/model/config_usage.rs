//! What a temporary cluster did with the settings of the user's server configuration.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The settings of a server configuration, by name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ConfigUsage {
    /// Path of the file.
    pub file: PathBuf,
    /// The account that was requested, whose limits apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The settings that the servers got.
    pub used: Vec<String>,
    /// The settings for which the servers got other values, such as addresses, paths and logins.
    pub replaced: Vec<String>,
    /// The settings that were left out.
    pub not_used: Vec<String>,
}

impl ConfigUsage {
    pub(crate) fn new(file: &Path, usage: &lifeboat_harness::ConfigUsage) -> Self {
        Self {
            file: file.to_owned(),
            account: None,
            used: usage.used.clone(),
            replaced: usage.replaced.clone(),
            not_used: usage.not_used.clone(),
        }
    }

    /// One line for each list. The first one is there even if it is empty.
    pub fn lines(&self) -> Vec<String> {
        let file = self.file.display();
        let used = match self.used.is_empty() {
            true => String::from("nothing"),
            false => self.used.join(", "),
        };
        let others = [("replaced", &self.replaced), ("not used", &self.not_used)];
        let others = others.into_iter().filter(|(_, names)| !names.is_empty());
        let others = others.map(|(what, names)| format!("{file}: {what}: {}", names.join(", ")));
        let used = std::iter::once(format!("{file}: used: {used}"));
        used.chain(others).collect()
    }
}

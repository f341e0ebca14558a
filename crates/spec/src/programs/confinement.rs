//! What the scripts of a scenario may change and reach, beyond the drill's own directories and ports.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use crate::at::{At, Result};
use crate::notation::assignments;

#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected true, false or { write = [\"PATH\"], ports = [5432] }"
)]
pub enum ConfineEntry {
    Switch(bool),
    Table(Exceptions),
}

/// What confined scripts may do too
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Exceptions {
    /// Files, directories and Unix sockets that they may write to
    pub write: Vec<String>,
    /// TCP ports that they may connect to, on any host
    pub ports: Vec<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Confinement {
    Off,
    On(Exceptions),
    /// Like `On`, except that the scripts run unconfined where the kernel can't confine them.
    IfPossible(Exceptions),
}

impl Confinement {
    /// On Kubernetes, scripts need the API server, and the namespace restricts them instead.
    pub fn resolve(entry: Option<&At<ConfineEntry>>, is_on_kubernetes: bool) -> Result<Self> {
        let Some(entry) = entry else {
            return Ok(if is_on_kubernetes {
                Self::Off
            } else {
                Self::On(Exceptions::default())
            });
        };
        match &**entry {
            ConfineEntry::Switch(false) => Ok(Self::Off),
            ConfineEntry::Switch(true) => Ok(Self::On(Exceptions::default())),
            ConfineEntry::Table(exceptions) => {
                let is_invalid = |path: &String| path.is_empty() || path.contains('\0');
                if exceptions.write.iter().any(is_invalid) {
                    return Err(entry.error("each entry of `write` has to be a path"));
                } else if exceptions.ports.contains(&0) {
                    return Err(entry.error("each entry of `ports` has to be from 1 to 65535"));
                }
                Ok(Self::On(exceptions.clone()))
            }
        }
    }

    pub fn exceptions(&self) -> Option<&Exceptions> {
        match self {
            Self::Off => None,
            Self::On(exceptions) | Self::IfPossible(exceptions) => Some(exceptions),
        }
    }
}

impl Exceptions {
    /// A relative path begins at the `directory` of the scenario, and `~/` at the home directory.
    pub fn paths(&self, directory: &Path) -> Vec<PathBuf> {
        let resolve = |path: &String| match path.strip_prefix("~/").zip(std::env::home_dir()) {
            Some((rest, home)) => home.join(rest),
            None => directory.join(path),
        };
        self.write.iter().map(resolve).collect()
    }

    /// Returns the line of a scenario that has these exceptions.
    pub fn to_line(&self) -> String {
        let write = (!self.write.is_empty()).then_some(&self.write);
        let ports = (!self.ports.is_empty()).then_some(&self.ports);
        assignments(&json!({ "confine": { "ports": ports, "write": write } })).concat()
    }
}

//! `contexts`: the names under which commands find the clusters of a drill.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::at::{At, Result};

/// The cluster and the account of a context.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ContextTarget {
    /// The account of the streams.
    #[default]
    Streams,
    /// The system account.
    System,
    /// The account of the streams in the recovery cluster.
    RecoveryStreams,
    /// The system account of the recovery cluster.
    RecoverySystem,
}

impl ContextTarget {
    pub fn is_system(self) -> bool {
        matches!(self, Self::System | Self::RecoverySystem)
    }

    pub fn is_recovery(self) -> bool {
        matches!(self, Self::RecoveryStreams | Self::RecoverySystem)
    }
}

/// A context with a user of production.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ContextTable {
    /// User of `config` or `credentials`, whose permissions apply [default: the drill's own]
    pub user: Option<String>,
    /// Cluster, and account unless `user` is set [default: streams]
    #[serde(default)]
    pub target: ContextTarget,
    /// Prefix of its reply subjects [default: `_INBOX`]
    pub inbox_prefix: Option<String>,
}

#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected \"streams\", \"system\", \"recovery-streams\", \"recovery-system\" or { user = \"NAME\" }"
)]
pub enum ContextEntry {
    Target(ContextTarget),
    Table(ContextTable),
}

impl ContextEntry {
    fn table(&self) -> ContextTable {
        match self {
            Self::Target(target) => ContextTable {
                target: *target,
                ..ContextTable::default()
            },
            Self::Table(table) => table.clone(),
        }
    }
}

pub fn resolve_contexts(
    contexts: &BTreeMap<At<String>, ContextEntry>,
    has_recovery_cluster: bool,
) -> Result<BTreeMap<String, ContextTable>> {
    let resolve = |(name, entry): (&At<String>, &ContextEntry)| {
        let table = entry.table();
        // It becomes the name of a file.
        if name.is_empty() || name.contains(['/', '\\', '\0']) || name.contains("..") {
            let message = "the name of a context must not be empty, or contain `/`, `\\` or `..`";
            return Err(name.error(message));
        }
        if table.target.is_recovery() && !has_recovery_cluster {
            return Err(name.error("this context needs a [recovery_cluster]"));
        }
        Ok(((**name).clone(), table))
    };
    contexts.iter().map(resolve).collect()
}

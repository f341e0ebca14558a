//! `contexts`: the names under which commands find the clusters of a drill.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

use super::at::{At, Result};

/// The cluster and the account of a context.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ContextTarget {
    /// The account of the streams.
    Streams,
    /// The system account.
    System,
    /// The account of the streams in the recovery cluster.
    RecoveryStreams,
    /// The system account of the recovery cluster.
    RecoverySystem,
}

impl ContextTarget {
    pub(crate) fn is_system(self) -> bool {
        matches!(self, Self::System | Self::RecoverySystem)
    }

    pub(crate) fn is_recovery(self) -> bool {
        matches!(self, Self::RecoveryStreams | Self::RecoverySystem)
    }
}

pub(crate) fn resolve_contexts(
    contexts: &BTreeMap<At<String>, ContextTarget>,
    has_recovery_cluster: bool,
) -> Result<BTreeMap<String, ContextTarget>> {
    let resolve = |(name, target): (&At<String>, &ContextTarget)| {
        // It becomes the name of a file.
        if name.is_empty() || name.contains(['/', '\\', '\0']) || name.contains("..") {
            let message = "the name of a context must not be empty, or contain `/`, `\\` or `..`";
            return Err(name.error(message));
        }
        if target.is_recovery() && !has_recovery_cluster {
            return Err(name.error("this context needs a [recovery_cluster]"));
        }
        Ok(((**name).clone(), *target))
    };
    contexts.iter().map(resolve).collect()
}

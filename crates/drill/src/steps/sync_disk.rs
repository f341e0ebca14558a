//! Syncs disks.

use lifeboat_harness::Capability;

use super::prelude::*;

/// Sync what the servers have written, as if their `sync_interval` had passed. A later `power_off` must not lose it
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SyncDisk {
    /// Nodes or regions [default: all nodes]
    node: Option<At<Nodes>>,
}

impl fmt::Display for SyncDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(nodes) => write!(f, "sync the disk of {nodes}"),
            None => f.write_str("sync all disks"),
        }
    }
}

impl Action for SyncDisk {
    const REQUIRES: Option<Capability> = Some(Capability::DiskFailure);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        self.node.iter().try_for_each(|nodes| scope.nodes(nodes))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let nodes = context.nodes_or_all(self.node.as_deref()).await?;
        context.sync_disks(&nodes).await
    }
}

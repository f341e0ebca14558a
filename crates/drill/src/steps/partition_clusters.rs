//! Partitions the network between the two clusters.

use lifeboat_harness::Capability;

use super::prelude::*;
use crate::environment::names_of;

/// Partition the network between the first cluster and the recovery cluster, which leaf nodes connect: packets are dropped silently
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PartitionClusters {}

impl fmt::Display for PartitionClusters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("partition the network between both clusters")
    }
}

impl Action for PartitionClusters {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::Network);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.leaf_nodes()
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let first = context.clusters.first();
        let node = || names_of(&first.nodes());
        context.record(Event::FaultStarted {
            fault: String::from("partition"),
            node: node(),
        });
        let partitioned = first.leaf_nodes().partition().await;
        partitioned.map_err(not_run)?;
        context.record(Event::FaultInjected { node: node() });
        Ok(())
    }
}

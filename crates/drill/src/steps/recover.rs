//! Ends all faults that have an end.

use lifeboat_harness::NodeState;

use super::prelude::*;
use super::repair_disk::repair;

/// Heal the network, repair slow and failed disks, and resume and start all nodes that belong to the cluster
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Recover {}

impl fmt::Display for Recover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("heal the network, resume and start all nodes")
    }
}

impl Action for Recover {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.cluster().heal().await;
        for node in context.cluster().nodes() {
            repair(context, &node).await?;
            let state = node.state().map_err(not_run)?;
            if state == NodeState::Paused {
                node.resume().await.map_err(not_run)?;
            } else if state == NodeState::Stopped && !node.is_removed().map_err(not_run)? {
                let started = node.start().await;
                started.map_err(|error| context.start_error(error))?;
            }
        }
        Ok(())
    }
}

//! Kills all servers, or those of a region, at the same moment.

use lifeboat_harness::NodeState;

use super::prelude::*;

/// Kill all servers, or those of a region, at the same moment. What they wrote to the page cache survives
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KillAll {
    /// Region of the servers [default: all regions]
    region: Option<At<String>>,
    /// Also delete their disks
    #[serde(default)]
    wipe: bool,
}

impl fmt::Display for KillAll {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("kill all nodes")?;
        if let Some(region) = &self.region {
            write!(f, " of {region}")?;
        }
        f.write_str(if self.wipe {
            " and wipe their disks"
        } else {
            ""
        })
    }
}

impl Action for KillAll {
    const IS_FAULT: bool = true;
    const WEIGHT: usize = 2;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        let mut region = self.region.iter();
        region.try_for_each(|region| scope.region(region))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.check_alive().await?;
        let mut nodes = context.nodes_of(self.region.as_deref())?;
        nodes.retain(|node| !matches!(node.state(), Ok(NodeState::Stopped)));
        if nodes.is_empty() {
            return Err(not_run("no server is running"));
        }
        context
            .kill_together(&nodes, self.region.as_deref(), self.wipe)
            .await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.pick_to_stop()?;
        plan.stop_all();
        Some(json!({}))
    }
}

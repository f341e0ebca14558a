//! Frees the disk of a node.

use lifeboat_harness::Capability;

use super::prelude::*;

/// Free the disk of a node that `fill_disk` filled
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FreeDisk {
    /// Node with the disk
    node: At<NodeSelector>,
}

impl fmt::Display for FreeDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "free the disk of {}", self.node)
    }
}

impl Action for FreeDisk {
    const REQUIRES: Option<Capability> = Some(Capability::FullDisk);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.node(&self.node).await?;
        node.free_disk().await.map_err(not_run)
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.break_disk("fill_disk")?;
        Some(json!({ "node": node }))
    }
}

//! Resumes a frozen server.

use super::prelude::*;

/// Resume a frozen server
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Resume {
    /// Node to resume
    node: At<NodeSelector>,
}

impl fmt::Display for Resume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "resume {}", self.node)
    }
}

impl Action for Resume {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.node(&self.node).await?;
        node.resume().await.map_err(not_run)
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick(PlannedState::Paused)?;
        plan.set_state(&node, PlannedState::Running);
        Some(json!({ "node": node }))
    }
}

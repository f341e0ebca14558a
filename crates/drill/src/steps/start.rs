//! Starts a stopped server.

use super::prelude::*;

/// Start a stopped server
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Start {
    /// Node to start
    node: At<NodeSelector>,
}

impl fmt::Display for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start {}", self.node)
    }
}

impl Action for Start {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.node(&self.node).await?;
        let started = node.start().await;
        started.map_err(|error| context.start_error(error))
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick(PlannedState::Stopped)?;
        plan.set_state(&node, PlannedState::Running);
        Some(json!({ "node": node }))
    }
}

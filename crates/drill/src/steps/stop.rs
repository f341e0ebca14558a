//! Stops a server gracefully.

use super::prelude::*;

/// Stop a server gracefully
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Stop {
    /// Node to stop
    node: At<NodeSelector>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stop {}", self.node)
    }
}

impl Action for Stop {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let name = self.name.as_deref();
        let inject = async |node: &Node<'_>| node.stop().await.map_err(not_run);
        context.inject_fault("stop", &self.node, name, inject).await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick_to_stop()?;
        plan.set_state(&node, PlannedState::Stopped);
        Some(json!({ "node": node }))
    }
}

//! Freezes a server.

use super::prelude::*;

/// Freeze a server with SIGSTOP: its connections stay open, but it does not respond
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pause {
    /// Node to freeze
    node: At<NodeSelector>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pause {}", self.node)
    }
}

impl Action for Pause {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let name = self.name.as_deref();
        let inject = async |node: &Node<'_>| node.pause().await.map_err(not_run);
        context
            .inject_fault("pause", &self.node, name, inject)
            .await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick(PlannedState::Running)?;
        plan.set_state(&node, PlannedState::Paused);
        Some(json!({ "node": node }))
    }
}

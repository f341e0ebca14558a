//! Deletes the disk of a node.

use lifeboat_harness::NodeState;

use super::prelude::*;

/// Delete the disk of a node; a running server is killed first
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Wipe {
    /// Node to wipe
    node: At<NodeSelector>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for Wipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "wipe the disk of {}", self.node)
    }
}

impl Action for Wipe {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let name = self.name.as_deref();
        let node = context.node(&self.node).await?;
        if node.state().map_err(not_run)? != NodeState::Stopped {
            return context.kill(&self.node, name, true).await;
        }
        let inject = async |node: &Node<'_>| context.wipe_store(node).await;
        context.inject_fault("wipe", &self.node, name, inject).await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick_any()?;
        plan.damage(&node)?;
        Some(json!({ "node": node }))
    }
}

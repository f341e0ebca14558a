//! Restarts a node under another server name.

use lifeboat_harness::NodeState;

use super::prelude::*;

/// Restart a server under another name, with its disk
///
/// For the cluster this is a new server. Later steps select it by its new name. Earlier names mean the offline peer
/// that remains in the meta group until `peer_remove`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RenameNode {
    /// Node to rename
    node: At<NodeSelector>,
    /// New server name, or an earlier one to change it back
    to: At<String>,
    /// Name for the offline peer in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for RenameNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "restart {} under the name {}", self.node, self.to)
    }
}

impl Action for RenameNode {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.rename_node(&self.node, &self.to, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let inject = async |node: &Node<'_>| {
            if node.state().map_err(not_run)? == NodeState::Running {
                node.stop().await.map_err(not_run)?;
            }
            // An earlier name can be one that a step gave.
            let to = context.names.node(&self.to);
            let renamed = node.start_as(&to).await;
            renamed
                .map(drop)
                .map_err(|error| context.start_error(error))
        };
        let name = self.name.as_deref();
        context
            .inject_fault("rename", &self.node, name, inject)
            .await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let (node, to) = plan.rename_node()?;
        Some(json!({ "node": node, "to": to }))
    }
}

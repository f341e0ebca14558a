//! Removes a node from the meta group.

use super::prelude::*;

/// Remove a node from the meta group, so that other nodes replace its replicas
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PeerRemove {
    /// Node to remove
    node: At<NodeSelector>,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for PeerRemove {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "remove {} from the meta group", self.node)
    }
}

impl Action for PeerRemove {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.select(&self.node).await?;
        Ok(context.cluster().peer_remove(&node).await?)
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.remove_node()?;
        Some(json!({ "node": node }))
    }
}

//! Removes a replica from a stream.

use super::prelude::*;

/// Remove a node from the raft group of a stream
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StreamPeerRemove {
    /// Stream to change
    stream: At<String>,
    /// Node to remove
    node: At<NodeSelector>,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for StreamPeerRemove {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "remove {} from the group of {}", self.node, self.stream)
    }
}

impl Action for StreamPeerRemove {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.select_and_name(&self.node, None).await?;
        let removed = context
            .cluster()
            .stream_peer_remove(&self.stream, node.name());
        removed.await.map_err(StepError::of_admin_request)
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let (node, has_spare) = plan.replace_replica()?;
        let stream = ClusterPlan::STREAM;
        // Without another node, the servers reject the request.
        let fails = (!has_spare).then_some(true);
        Some(json!({ "stream": stream, "node": node, "fails": fails }))
    }
}

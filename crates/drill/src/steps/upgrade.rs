//! Restarts a node with another server version.

use lifeboat_harness::{Capability, NodeState};

use super::prelude::*;
use lifeboat_spec::internal::ServerVersion;

/// Restart a node with another server version
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Upgrade {
    /// Node to upgrade or downgrade
    node: At<NodeSelector>,
    /// Server version, such as `2.15.1`
    to: ServerVersion,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for Upgrade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "restart {} with nats-server {}", self.node, *self.to)
    }
}

impl Action for Upgrade {
    const REQUIRES: Option<Capability> = Some(Capability::MixedVersions);
    const WEIGHT: usize = 2;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.effects.servers.insert((*self.to).clone());
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context
            .select_and_name(&self.node, self.name.as_deref())
            .await?;
        let server = context.clusters.servers().get_or_find(&self.to).await;
        let server = server.map_err(not_run)?;
        // Otherwise, the restart would hide that a server has exited.
        context.check_alive().await?;
        let before = node.binary().map_err(not_run)?.version;
        if node.state().map_err(not_run)? == NodeState::Running {
            node.stop().await.map_err(not_run)?;
        }
        let started = node.start_with(&server).await;
        started.map_err(|error| context.start_error(error))?;
        context.note(format!(
            "{} changed from {before} to {}",
            node.name(),
            *self.to
        ));
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let (node, version) = plan.upgrade()?;
        Some(json!({ "node": node, "to": version }))
    }
}

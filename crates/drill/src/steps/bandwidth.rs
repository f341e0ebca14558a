//! Limits the bandwidth of the network.

use lifeboat_harness::Capability;

use super::partition::{check_name, write_sides};
use super::prelude::*;
use lifeboat_spec::internal::Size;

/// Limit the bandwidth of the network between nodes
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bandwidth {
    /// Nodes on one side
    node: At<Nodes>,
    /// Bytes per second from each node to each other one, such as `1MiB`
    to: Size,
    /// Nodes on the other side [default: all others]
    from: Option<At<Nodes>>,
    /// Also limit the clients of `node`; they share one limit for both directions
    #[serde(default)]
    clients: bool,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for Bandwidth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "limit the bandwidth to {}/s between ", self.to)?;
        write_sides(f, &self.node, self.from.as_ref())?;
        f.write_str(if self.clients { ", with clients" } else { "" })
    }
}

impl Action for Bandwidth {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::Network);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.network(&self.node, self.from.as_ref())?;
        check_name(scope, &self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let (from, name) = (self.from.as_deref(), self.name.as_deref());
        let sides = context.start_network_fault("bandwidth limit", &self.node, from, name);
        let sides = sides.await?;
        let mut path = sides.outgoing(context)?;
        if self.clients {
            path = path.with_clients();
        }
        (path.set_bandwidth(Some(self.to.bytes())).await).map_err(not_run)?;
        context.end_network_fault(&sides);
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_peers()?;
        let node = plan.pick(PlannedState::Running)?;
        let rate = plan.choose(&["256KiB", "2MiB"]);
        Some(json!({ "node": node, "to": rate }))
    }
}

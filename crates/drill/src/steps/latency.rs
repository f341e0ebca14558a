//! Delays the network.

use std::time::Duration;

use lifeboat_harness::Capability;

use super::partition::{check_name, write_sides};
use super::prelude::*;
use lifeboat_spec::internal::Time;

/// Servers close connections that are slower.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// Add latency to the network between nodes
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Latency {
    /// Nodes on one side
    node: At<Nodes>,
    /// Delay in each direction, such as `50ms`; at most 60s
    by: At<Time>,
    /// Nodes on the other side [default: all others]
    from: Option<At<Nodes>>,
    /// Also delay the clients of `node`
    #[serde(default)]
    clients: bool,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "add {:?} latency between ", **self.by)?;
        write_sides(f, &self.node, self.from.as_ref())?;
        f.write_str(if self.clients { ", with clients" } else { "" })
    }
}

impl Action for Latency {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::Network);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        if **self.by > MAX_DELAY {
            return Err(self.by.error("the latency exceeds the limit of 1 minute"));
        }
        scope.network(&self.node, self.from.as_ref())?;
        check_name(scope, &self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let (from, name) = (self.from.as_deref(), self.name.as_deref());
        let sides = context.start_network_fault("latency", &self.node, from, name);
        let sides = sides.await?;
        let mut path = sides.outgoing(context)?;
        if self.clients {
            path = path.with_clients();
        }
        path.set_latency(**self.by).await.map_err(not_run)?;
        context.end_network_fault(&sides);
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_peers()?;
        let node = plan.pick(PlannedState::Running)?;
        let delay = plan.choose(&["5ms", "20ms", "100ms"]);
        Some(json!({ "node": node, "by": delay }))
    }
}

//! Heals the network.

use lifeboat_harness::Capability;

use super::partition::write_sides;
use super::prelude::*;

/// Remove partitions, latency and bandwidth limits
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Heal {
    /// Nodes on one side [default: the whole network]
    node: Option<At<Nodes>>,
    /// Nodes on the other side [default: all others]
    from: Option<At<Nodes>>,
}

impl fmt::Display for Heal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(node) = &self.node else {
            return f.write_str("heal the network");
        };
        f.write_str("heal the network between ")?;
        write_sides(f, node, self.from.as_ref())
    }
}

impl Action for Heal {
    const REQUIRES: Option<Capability> = Some(Capability::Network);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        match (&self.node, &self.from) {
            (Some(node), from) => scope.network(node, from.as_ref()),
            (None, None) => Ok(()),
            (None, Some(from)) => Err(from.error("`from` needs `node`")),
        }
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let Some(node) = &self.node else {
            for cluster in context.clusters.all() {
                cluster.heal().await;
            }
            return Ok(());
        };
        let sides = context.network(node, self.from.as_deref()).await?;
        // The clients may be part of the fault.
        let path = sides.outgoing(context)?.with_clients();
        path.heal().await.map_err(not_run)
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.heal().then(|| json!({}))
    }
}

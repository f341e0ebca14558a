//! Partitions the network.

use lifeboat_harness::Capability;

use serde::Serialize;

use super::prelude::*;

/// Partition the network between nodes: packets are dropped silently
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Partition {
    /// Nodes on one side
    node: At<Nodes>,
    /// Nodes on the other side [default: all others]
    from: Option<At<Nodes>>,
    /// Direction in which packets are dropped, seen from `node`
    #[serde(default)]
    direction: Direction,
    /// Also partition the clients of `node`
    #[serde(default)]
    clients: bool,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

/// The direction in which packets are dropped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Direction {
    #[default]
    Both,
    Out,
    In,
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("partition the network between ")?;
        write_sides(f, &self.node, self.from.as_ref())?;
        f.write_str(match self.direction {
            Direction::Both => "",
            Direction::Out => ", outgoing only",
            Direction::In => ", incoming only",
        })?;
        f.write_str(if self.clients { ", with clients" } else { "" })
    }
}

impl Action for Partition {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::Network);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        if self.clients && self.direction != Direction::Both {
            let message = "clients can be partitioned in both directions only: remove `clients` or `direction`";
            return Err(self.node.error(message));
        }
        scope.network(&self.node, self.from.as_ref())?;
        check_name(scope, &self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let (from, name) = (self.from.as_deref(), self.name.as_deref());
        let sides = context.start_network_fault("partition", &self.node, from, name);
        let sides = sides.await?;
        let partitioned = match self.direction {
            Direction::Both if self.clients => {
                sides.outgoing(context)?.with_clients().partition().await
            }
            Direction::Both => sides.outgoing(context)?.partition().await,
            Direction::Out => sides.outgoing(context)?.partition_one_way().await,
            Direction::In => sides.incoming(context)?.partition_one_way().await,
        };
        partitioned.map_err(not_run)?;
        context.end_network_fault(&sides);
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_peers()?;
        let node = plan.pick_reachable()?;
        plan.cut(&node);
        let (direction, clients) = plan.choose(&[
            (None, None),
            (None, None),
            (Some("out"), None),
            (Some("in"), None),
            (None, Some(true)),
        ]);
        Some(json!({ "node": node, "direction": direction, "clients": clients }))
    }
}

/// Checks the name that a step gives to its node, if it concerns exactly one.
pub(super) fn check_name(
    scope: &mut Scope,
    nodes: &At<Nodes>,
    name: Option<&At<String>>,
) -> Result<()> {
    match name {
        Some(name) if nodes.0.len() != 1 => Err(name.error("only a single node can be named")),
        name => scope.name_node(name),
    }
}

pub(super) fn write_sides(
    f: &mut fmt::Formatter<'_>,
    nodes: &Nodes,
    from: Option<&At<Nodes>>,
) -> fmt::Result {
    match from {
        Some(from) => write!(f, "{nodes} and {from}"),
        None => write!(f, "{nodes} and all other nodes"),
    }
}

//! Cuts the power of nodes.

use lifeboat_harness::{Capability, NodeState};

use super::partition::check_name;
use super::prelude::*;
use crate::environment::names_of;
use crate::history::DiskEvent;

/// Cut the power of nodes at the same moment: they stop, and lose what they have not synced
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PowerOff {
    /// Nodes or regions [default: all nodes]
    node: Option<At<Nodes>>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for PowerOff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(nodes) => write!(f, "cut the power of {nodes}"),
            None => f.write_str("cut the power of all nodes"),
        }
    }
}

impl Action for PowerOff {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::DiskFailure);
    const WEIGHT: usize = 2;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.effects.cuts_power = true;
        match (&self.node, &self.name) {
            (Some(nodes), name) => {
                scope.nodes(nodes)?;
                check_name(scope, nodes, name.as_ref())
            }
            (None, Some(name)) => Err(name.error("`as` needs `node`")),
            (None, None) => Ok(()),
        }
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let cluster = context.cluster();
        (cluster.check_capability(Capability::DiskFailure)).map_err(not_run)?;
        context.check_alive().await?;
        let nodes = context.nodes_or_all(self.node.as_deref()).await?;
        if let (Some(name), [node]) = (&self.name, &*nodes) {
            context.names.give(name, node.name());
        }
        let names: Vec<_> = nodes.iter().map(Node::name).collect();
        let all = cluster.nodes();
        let others = all.iter().filter(|node| !names.contains(&node.name()));
        let remaining = others.filter(|node| !matches!(node.state(), Ok(NodeState::Stopped)));
        if remaining.count() * 2 <= all.len() {
            context.intent.lock().allow_lost_changes();
        }
        let node = names_of(&nodes);
        context.note(format!("cutting the power of {node}"));
        context.record(Event::FaultStarted {
            fault: String::from("power failure"),
            node: node.clone(),
        });
        context.record_disks(&nodes, DiskEvent::PowerOff);
        cluster.power_off(&names).await.map_err(not_run)?;
        context.record(Event::FaultInjected { node });
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick_to_stop()?;
        // Only a damaged disk may lose something. For the other variants, the servers sync every write.
        match plan.choose(&["all", "running", "damaged"]) {
            "all" => {
                plan.stop_all();
                return Some(json!({}));
            }
            "running" => plan.set_state(&node, PlannedState::Stopped),
            _ => plan.damage(&node)?,
        }
        Some(json!({ "node": node }))
    }
}

//! The part of the network that a step concerns: between some nodes and others.

use lifeboat_harness::NetworkPath;

use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, not_run};
use crate::history::Event;
use lifeboat_spec::internal::Nodes;

pub(crate) struct NetworkSides {
    nodes: Vec<String>,
    others: Vec<String>,
}

impl NetworkSides {
    /// The network from the first side to the second.
    pub(crate) fn outgoing<'a>(&self, context: &DrillContext<'a>) -> Outcome<NetworkPath<'a>> {
        between(context, &self.nodes, &self.others)
    }

    /// The network from the second side to the first.
    pub(crate) fn incoming<'a>(&self, context: &DrillContext<'a>) -> Outcome<NetworkPath<'a>> {
        between(context, &self.others, &self.nodes)
    }
}

fn between<'a>(
    context: &DrillContext<'a>,
    nodes: &[String],
    others: &[String],
) -> Outcome<NetworkPath<'a>> {
    let [nodes, others] = [nodes, others].map(|names| -> Vec<&str> {
        let names = names.iter();
        names.map(String::as_str).collect()
    });
    let path = context.cluster().between(&nodes, &others);
    path.map_err(not_run)
}

impl DrillContext<'_> {
    /// Finds the names of nodes. A region stands for all of its nodes.
    pub(crate) async fn select_all(&self, nodes: &Nodes) -> Outcome<Vec<String>> {
        let mut names = Vec::new();
        for node in &nodes.0 {
            match self.cluster().region(&node.to_string()) {
                Ok(region) => {
                    let nodes = region.nodes();
                    names.extend(nodes.iter().map(|node| node.name().to_owned()));
                }
                Err(_) => names.push(self.select(node).await?),
            }
        }
        Ok(names)
    }

    /// Finds the nodes on both sides. Without `from` the second side are all other nodes.
    pub(crate) async fn network(
        &self,
        nodes: &Nodes,
        from: Option<&Nodes>,
    ) -> Outcome<NetworkSides> {
        let nodes = self.select_all(nodes).await?;
        let others = match from {
            Some(from) => self.select_all(from).await?,
            None => {
                let all = self.cluster().nodes();
                let names = all.iter().map(|node| node.name().to_owned());
                names.filter(|name| !nodes.contains(name)).collect()
            }
        };
        Ok(NetworkSides { nodes, others })
    }

    /// Finds the nodes on both sides, and records that a fault starts between them.
    pub(crate) async fn start_network_fault(
        &self,
        fault: &str,
        nodes: &Nodes,
        from: Option<&Nodes>,
        name: Option<&String>,
    ) -> Outcome<NetworkSides> {
        self.check_alive().await?;
        let sides = self.network(nodes, from).await?;
        if let (Some(name), [node]) = (name, &*sides.nodes) {
            self.names.give(name, node);
        }
        let names = sides.nodes.join(", ");
        self.note(format!("between {names} and {}", sides.others.join(", ")));
        self.record(Event::FaultStarted {
            fault: fault.to_owned(),
            node: names,
        });
        Ok(sides)
    }

    pub(crate) fn end_network_fault(&self, sides: &NetworkSides) {
        let node = sides.nodes.join(", ");
        self.record(Event::FaultInjected { node });
    }
}

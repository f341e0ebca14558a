//! The nodes that the steps of a scenario can select, and the names that they give them.

use lifeboat_model::internal::did_you_mean;

use super::Scope;
use crate::at::{At, Result};
use crate::node_selector::{NodeSelector, Nodes};

/// Each node is a process or a container on one machine.
const MAX_ADDED_NODES: usize = 64;

impl Scope {
    pub fn node(&self, node: &At<NodeSelector>) -> Result<()> {
        self.check_node(node, node)
    }

    pub fn region(&self, name: &At<String>) -> Result<()> {
        let regions = self.cluster().regions.iter();
        let known: Vec<_> = regions.map(|(region, _)| region).collect();
        if known.contains(&&**name) {
            return Ok(());
        }
        let hint = did_you_mean(name, &known);
        Err(name.error(format!(
            "`regions` of the cluster has no region `{name}`{hint}"
        )))
    }

    fn is_region(&self, node: &NodeSelector) -> bool {
        let mut regions = self.cluster().regions.iter();
        regions.any(|(region, _)| matches!(node, NodeSelector::Name(name) if name == region))
    }

    /// Checks that nodes or regions exist and are named once.
    pub fn nodes(&self, nodes: &At<Nodes>) -> Result<()> {
        let selectors = &nodes.0;
        if selectors.is_empty() {
            return Err(nodes.error("expected a node, or an array of nodes"));
        }
        for (index, node) in selectors.iter().enumerate() {
            if !self.is_region(node) {
                self.check_node(node, nodes)?;
            }
            if selectors[..index].contains(node) {
                return Err(nodes.error(format!("duplicate node `{node}`")));
            }
        }
        Ok(())
    }

    pub(super) fn server_names(&self) -> Vec<String> {
        let mut cluster = self.cluster().clone();
        cluster.nodes += self.added_nodes;
        cluster.node_names()
    }

    pub(super) fn is_node_name(&self, node: &NodeSelector) -> bool {
        let NodeSelector::Name(name) = node else {
            return false;
        };
        self.server_names().contains(name)
    }

    fn check_node<T>(&self, node: &NodeSelector, at: &At<T>) -> Result<()> {
        match node {
            NodeSelector::MetaLeader => Ok(()),
            NodeSelector::LeaderOf(stream)
            | NodeSelector::FollowerOf(stream)
            | NodeSelector::SpareOf(stream) => self.find_stream(stream, at).map(drop),
            NodeSelector::ConsumerLeader { stream, consumer } => {
                self.find_consumer(stream, consumer, at)
            }
            NodeSelector::Name(name) => {
                let mut known = self.server_names();
                known.extend(self.node_names.iter().cloned());
                if known.contains(name) {
                    return Ok(());
                }
                Err(at.error(format!(
                    "unknown node `{name}`; expected one of {}, a role such as `leader of STREAM`, or `as = \"{name}\"` in an earlier step{}",
                    known.join(", "),
                    did_you_mean(name, &known)
                )))
            }
        }
    }

    /// Checks that a node exists, and adds the name that the step gives it.
    pub fn check_and_name(
        &mut self,
        node: &At<NodeSelector>,
        name: Option<&At<String>>,
    ) -> Result<()> {
        self.node(node)?;
        self.name_node(name)
    }

    /// Adds the name that a step gives to a node with `as`.
    pub fn name_node(&mut self, name: Option<&At<String>>) -> Result<()> {
        let Some(name) = name else { return Ok(()) };
        name.check_name("node name")?;
        let is_new =
            !self.server_names().contains(name) && self.node_names.insert((**name).clone());
        if is_new {
            return Ok(());
        }
        Err(name.error(format!("another node is named `{name}`")))
    }

    /// Adds the new name of a server, and the name `old` that its offline peer gets. The server can get earlier names
    /// back.
    pub fn rename_node(
        &mut self,
        node: &At<NodeSelector>,
        to: &At<String>,
        old: Option<&At<String>>,
    ) -> Result<()> {
        self.node(node)?;
        if !self.former_names.remove(&**to) {
            self.name_node(Some(to))?;
        }
        self.name_node(old)?;
        if let NodeSelector::Name(name) = &**node {
            self.former_names.insert(name.clone());
        }
        self.former_names.extend(old.map(|name| (**name).clone()));
        Ok(())
    }

    pub fn add_node(&mut self, name: Option<&At<String>>) -> Result<()> {
        if !self.cluster().regions.is_empty() {
            let message = "nodes can't be added to a cluster with regions";
            return Err(self.step_error(message));
        }
        if self.effects.added_nodes == MAX_ADDED_NODES {
            let message = format!("a drill can add at most {MAX_ADDED_NODES} nodes; split it");
            return Err(self.step_error(message));
        }
        self.added_nodes += 1;
        self.effects.added_nodes += 1;
        self.name_node(name)
    }

    /// Checks that a part of the network has nodes on both sides.
    pub fn network(&self, nodes: &At<Nodes>, from: Option<&At<Nodes>>) -> Result<()> {
        self.nodes(nodes)?;
        if let Some(from) = from {
            self.nodes(from)?;
            if let Some(node) = from.0.iter().find(|node| nodes.0.contains(node)) {
                return Err(nodes.error(format!("`{node}` is on both sides")));
            }
            return Ok(());
        }
        let named = nodes.0.iter().filter(|node| self.is_node_name(node));
        if named.count() >= self.server_names().len() {
            return Err(nodes.error("these are all nodes: the other side is empty"));
        }
        Ok(())
    }
}

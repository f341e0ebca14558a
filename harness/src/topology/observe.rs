//! Takes the states of nodes from the system that runs their servers.

use std::net::SocketAddr;

use super::Topology;
use crate::error::{Error, Result};
use crate::node_state::NodeState;
use crate::runtime::host::Addresses;

impl Topology {
    /// Sets the name of a node, and its addresses for clients and monitoring if its server runs. The next index adds a node.
    pub(crate) async fn observe(
        &self,
        index: usize,
        name: &str,
        addresses: Option<(SocketAddr, SocketAddr)>,
    ) -> Result<()> {
        let invalid = |reason: &str| Error::BadNodeName {
            name: name.to_owned(),
            reason: reason.to_owned(),
        };
        // It becomes the name of a directory.
        if name.is_empty() || name.starts_with('.') || name.contains('/') {
            return Err(invalid("it is empty, begins with a dot, or has a slash"));
        } else if (self.nodes().iter().enumerate())
            .any(|(other, node)| other != index && node.name == name)
        {
            return Err(invalid("another server has this name"));
        }
        if index == self.nodes().len() {
            self.add_node(name, &self.settings.name, Vec::new()).await?;
        }
        if let Some(node) = self.nodes().get_mut(index) {
            if node.name != name {
                node.former_names
                    .push(std::mem::replace(&mut node.name, name.to_owned()));
                node.removed = false;
            }
            node.state = addresses.map_or(NodeState::Stopped, |_| NodeState::Running);
            node.addresses = addresses.map(|(client, monitor)| Addresses {
                client,
                cluster: None,
                monitor,
            });
        }
        self.update_targets(|_, _| true);
        Ok(())
    }

    /// Returns the index of the node that has a name, or else had it.
    pub(crate) fn index_of(&self, name: &str) -> Option<usize> {
        let nodes = self.nodes();
        let former = || {
            nodes
                .iter()
                .position(|node| node.former_names.iter().any(|one| one == name))
        };
        nodes
            .iter()
            .position(|node| node.name == name)
            .or_else(former)
    }
}

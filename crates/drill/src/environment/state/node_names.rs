//! The names by which steps refer to nodes.

use std::collections::BTreeMap;

use lifeboat_harness::Cluster;
use parking_lot::Mutex;

#[derive(Default)]
pub(crate) struct NodeNames(Mutex<Names>);

#[derive(Default)]
struct Names {
    /// Nodes by the names that steps gave them.
    given: BTreeMap<String, String>,
    /// Nodes that have the name of another node, by that name.
    swapped: BTreeMap<String, String>,
}

impl NodeNames {
    pub(crate) fn give(&self, name: &str, node: &str) {
        self.0.lock().given.insert(name.to_owned(), node.to_owned());
    }

    pub(crate) fn has_given(&self, node: &str) -> bool {
        self.0.lock().given.values().any(|named| named == node)
    }

    /// The node that a name means: one that a step gave, or that of the node itself.
    pub(crate) fn node(&self, name: &str) -> String {
        let names = self.0.lock();
        let node = names.given.get(name).or_else(|| names.swapped.get(name));
        node.map_or_else(|| name.to_owned(), Clone::clone)
    }

    /// All names of nodes in steps, each with the name of its server.
    pub(crate) fn all(&self, cluster: &Cluster) -> Vec<(String, String)> {
        let nodes = cluster.nodes();
        let own = (nodes.iter()).map(|node| (self.of(node.name()), node.name().to_owned()));
        let mut all: Vec<_> = own.collect();
        all.extend(self.0.lock().given.clone());
        all
    }

    /// The name of a node in steps. It differs from that of the server after [`Self::swap`].
    pub(crate) fn of(&self, node: &str) -> String {
        let names = self.0.lock();
        let name = names.swapped.iter().find(|(_, other)| *other == node);
        name.map_or(node, |(name, _)| name).to_owned()
    }

    /// Swaps the names of two nodes, also those that steps gave them.
    pub(crate) fn swap(&self, one: &str, other: &str) {
        let Names { given, swapped } = &mut *self.0.lock();
        for node in [one, other] {
            if !swapped.values().any(|swapped| swapped == node) {
                swapped.insert(node.to_owned(), node.to_owned());
            }
        }
        for node in given.values_mut().chain(swapped.values_mut()) {
            if node == one {
                other.clone_into(node);
            } else if node == other {
                one.clone_into(node);
            }
        }
    }
}

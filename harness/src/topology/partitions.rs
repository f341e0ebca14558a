//! Finds the nodes that can reach each other.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::Topology;
use crate::network::traffic_rule::TrafficRule;
use crate::node_state::NodeState;
use crate::runtime::host::NodeKey;

impl Topology {
    /// Returns the nodes in the largest partition. If two partitions have the same size, the one with the oldest
    /// node is chosen.
    ///
    /// Only running nodes count that clients can reach. Requests go to this partition, because isolated nodes
    /// respond with outdated state.
    pub(crate) fn largest_partition(&self) -> BTreeSet<NodeKey> {
        let partitions = self.partitions().into_iter().rev();
        partitions.max_by_key(BTreeSet::len).unwrap_or_default()
    }

    /// Returns the running nodes that clients can reach, grouped by partition. The partition with the oldest node is
    /// the first one.
    pub(crate) fn partitions(&self) -> Vec<BTreeSet<NodeKey>> {
        let rules = self.rules();
        let is_open =
            |from: NodeKey, to: NodeKey| rules.get(&(from, to)).is_none_or(TrafficRule::forwards);
        let nodes = self.nodes();
        let mut remaining: BTreeSet<NodeKey> = nodes
            .iter()
            .filter(|node| node.state == NodeState::Running && is_open(node.key, node.key))
            .map(|node| node.key)
            .collect();
        let mut partitions = Vec::new();
        while let Some(first) = remaining.pop_first() {
            let mut partition = BTreeSet::from([first]);
            let mut unvisited = vec![first];
            while let Some(node) = unvisited.pop() {
                let reached: Vec<_> = remaining
                    .iter()
                    .copied()
                    .filter(|other| is_open(node, *other) && is_open(*other, node))
                    .collect();
                remaining.retain(|key| !reached.contains(key));
                partition.extend(&reached);
                unvisited.extend(reached);
            }
            partitions.push(partition);
        }
        partitions
    }

    /// Returns the client addresses of all nodes, except paused ones, and running ones outside of the largest partition.
    pub(crate) fn reachable_addresses(&self) -> Vec<SocketAddr> {
        let partition = self.largest_partition();
        let nodes = self.nodes();
        let reachable = nodes
            .iter()
            .filter(|node| node.state == NodeState::Stopped || partition.contains(&node.key));
        reachable.map(|node| node.client_proxy.address()).collect()
    }
}

//! Network faults between nodes: partitions, latency and bandwidth limits.

use std::time::Duration;

use crate::capability::Capability;
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::network::traffic_rule::{Bandwidth, TrafficPolicy, TrafficRule};
use crate::runtime::host::NodeKey;
use crate::topology::Topology;

/// The network between two sets of nodes, into which faults can be injected. Create it with [`Cluster::between`]
/// or [`Cluster::around`].
///
/// A partition behaves like a network that drops packets: the bytes of open connections wait, and new connections
/// get no response. When the partition is healed, the waiting bytes arrive.
///
/// Faults only affect connections between servers. Clients can still reach every node, unless
/// [`NetworkPath::with_clients`] is used.
#[derive(Debug, Clone)]
#[must_use = "it does nothing until a fault is injected or healed"]
pub struct NetworkPath<'a> {
    topology: &'a Topology,
    from: Vec<NodeKey>,
    to: Vec<NodeKey>,
    with_clients: bool,
}

impl Cluster {
    /// Returns the network between two sets of nodes.
    ///
    /// ```no_run
    /// # async fn example(cluster: lifeboat_harness::Cluster) -> lifeboat_harness::Result<()> {
    /// let network = cluster.between(&["n1"], &["n2", "n3"])?;
    /// network.partition().await?; // n1 is isolated
    /// network.heal().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::UnknownNode`]; [`Error::BadPartition`] if a set is empty, or a node is in both.
    pub fn between(&self, from: &[&str], to: &[&str]) -> Result<NetworkPath<'_>> {
        let keys = |names: &[&str]| -> Result<Vec<NodeKey>> {
            let keys = names
                .iter()
                .map(|name| self.topology.node(name, |node| node.key));
            keys.collect()
        };
        if let Some(name) = from.iter().find(|name| to.contains(name)) {
            return Err(Error::BadPartition(format!("`{name}` is on both sides")));
        }
        if from.is_empty() || to.is_empty() {
            return Err(Error::BadPartition(String::from("one side has no nodes")));
        }
        Ok(NetworkPath {
            topology: &self.topology,
            from: keys(from)?,
            to: keys(to)?,
            with_clients: false,
        })
    }

    /// Returns the network between some nodes and all others. Nodes that are added later are not affected.
    ///
    /// # Errors
    /// Those of [`Cluster::between`].
    pub fn around(&self, nodes: &[&str]) -> Result<NetworkPath<'_>> {
        let all = self.nodes();
        let others: Vec<_> = all
            .iter()
            .map(|node| node.name())
            .filter(|name| !nodes.contains(name))
            .collect();
        self.between(nodes, &others)
    }

    /// Returns the network between this cluster and those that connect to it with
    /// [`ClusterBuilder::leaf_of`](crate::ClusterBuilder::leaf_of).
    pub fn leaf_nodes(&self) -> NetworkPath<'_> {
        let nodes = self.topology.nodes();
        NetworkPath {
            topology: &self.topology,
            from: nodes.iter().map(|node| node.key).collect(),
            to: vec![NodeKey::LEAF_NODES],
            with_clients: false,
        }
    }

    /// Heals the entire network: removes all partitions, latency and limits.
    pub async fn heal(&self) {
        let _guard = self.topology.lock_operations().await;
        self.topology.rules().clear();
        self.topology.apply_rules();
    }
}

impl NetworkPath<'_> {
    /// Extends the faults to clients: their connections to the first set of nodes are affected as well.
    pub fn with_clients(mut self) -> Self {
        self.with_clients = true;
        self
    }

    /// Blocks all traffic in both directions.
    ///
    /// # Errors
    /// [`Error::Unsupported`] without [`Capability::Network`].
    pub async fn partition(&self) -> Result<()> {
        self.change(true, |rule| rule.policy = TrafficPolicy::Block)
            .await
    }

    /// Closes all connections and refuses new ones, like a firewall. Unlike after a [partition](Self::partition), both
    /// sides notice the fault immediately, and lose the bytes that have not arrived.
    ///
    /// # Errors
    /// [`Error::Unsupported`] without [`Capability::Network`].
    pub async fn reject(&self) -> Result<()> {
        self.change(true, |rule| rule.policy = TrafficPolicy::Reject)
            .await
    }

    /// Blocks the traffic from the first set to the second. The traffic in the other direction still arrives, but
    /// new connections are not possible, because they need both directions.
    ///
    /// # Errors
    /// [`Error::Unsupported`] without [`Capability::Network`].
    pub async fn partition_one_way(&self) -> Result<()> {
        self.change(false, |rule| rule.policy = TrafficPolicy::Block)
            .await
    }

    /// Sets the latency of each direction, so that a round trip takes twice as long. Zero removes it.
    ///
    /// # Errors
    /// [`Error::Unsupported`] without [`Capability::Network`].
    pub async fn set_latency(&self, latency: Duration) -> Result<()> {
        self.change(true, |rule| rule.delay = latency).await
    }

    /// Limits the bytes per second from each node to each other one, over all their connections. `None` removes the
    /// limit. The clients of a node share one limit for both directions.
    ///
    /// # Errors
    /// [`Error::Unsupported`] without [`Capability::Network`].
    pub async fn set_bandwidth(&self, bytes_per_second: Option<u64>) -> Result<()> {
        let limit = |rule: &mut TrafficRule| rule.bandwidth = bytes_per_second.map(Bandwidth::new);
        self.change(true, limit).await
    }

    /// Heals this part of the network: removes partitions, latency and limits.
    ///
    /// # Errors
    /// [`Error::Unsupported`] without [`Capability::Network`].
    pub async fn heal(&self) -> Result<()> {
        self.change(true, |rule| *rule = TrafficRule::HEALTHY).await
    }

    async fn change(&self, both_ways: bool, change: impl Fn(&mut TrafficRule)) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        self.topology.check_capability(Capability::Network)?;
        {
            let mut rules = self.topology.rules();
            let mut change_rule = |from: NodeKey, to: NodeKey| {
                change(rules.entry((from, to)).or_insert(TrafficRule::HEALTHY));
            };
            for from in &self.from {
                for to in &self.to {
                    change_rule(*from, *to);
                    if both_ways {
                        change_rule(*to, *from);
                    }
                }
                if self.with_clients {
                    change_rule(*from, *from);
                }
            }
        }
        self.topology.apply_rules();
        Ok(())
    }
}

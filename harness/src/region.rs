//! The regions of a supercluster, and the operations on them.

use futures_util::future::try_join_all;

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::faults::partition::NetworkPath;
use crate::node::Node;
use crate::node_state::NodeState;
use crate::topology::NodeEntry;

/// A region of a supercluster: nodes that form a cluster of their own, which gateways connect to the others.
///
/// Create regions with [`ClusterBuilder::region`](crate::ClusterBuilder::region). All replicas of a stream are in one
/// region. `placement.cluster` selects it by name.
#[derive(Debug, Clone)]
pub struct Region<'a> {
    cluster: &'a Cluster,
    name: String,
}

impl Cluster {
    /// Returns the region with this name.
    ///
    /// # Errors
    /// [`Error::BadCluster`] with the names of all regions if it does not exist.
    pub fn region(&self, name: &str) -> Result<Region<'_>> {
        let regions = self.regions();
        let names: Vec<_> = regions.iter().map(|region| region.name.as_str()).collect();
        let unknown = format!("no region `{name}`; it has {}", names.join(", "));
        let mut regions = regions.into_iter();
        let region = regions.find(|region| region.name == name);
        region.ok_or(Error::BadCluster(unknown))
    }

    /// Returns all regions, in the order in which they were added. A cluster without gateways is its only region.
    pub fn regions(&self) -> Vec<Region<'_>> {
        let mut regions: Vec<Region<'_>> = Vec::new();
        for node in self.topology.nodes().iter() {
            if regions.iter().all(|region| region.name != node.region) {
                regions.push(Region {
                    cluster: self,
                    name: node.region.clone(),
                });
            }
        }
        regions
    }
}

impl<'a> Region<'a> {
    /// Returns the name, which is also that of its cluster.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the nodes of this region, including stopped and removed ones.
    pub fn nodes(&self) -> Vec<Node<'a>> {
        let names = self.node_names();
        names.iter().map(|name| self.cluster.node(name)).collect()
    }

    /// Returns the URLs for clients of this region, one for each node.
    pub fn client_urls(&self) -> Vec<String> {
        self.map_nodes(|node| format!("nats://{}", node.client_proxy.address()))
    }

    /// Returns the network between this region and all others.
    ///
    /// # Errors
    /// [`Error::BadPartition`] if there is no other region.
    pub fn network(&self) -> Result<NetworkPath<'a>> {
        self.cluster.around(&as_strs(&self.node_names()))
    }

    /// Returns the network between this region and another one.
    ///
    /// # Errors
    /// [`Error::BadPartition`] if both are the same region.
    pub fn network_to(&self, other: &Region<'_>) -> Result<NetworkPath<'a>> {
        let (own, others) = (self.node_names(), other.node_names());
        self.cluster.between(&as_strs(&own), &as_strs(&others))
    }

    /// Kills all servers of this region at the same time, like the loss of a site: what they have sent but has not
    /// arrived is lost. To lose their disks, [wipe](Region::wipe) them afterwards.
    ///
    /// # Errors
    /// [`Error::Timeout`] if a server does not exit.
    pub async fn kill(&self) -> Result<()> {
        let topology = &self.cluster.topology;
        let _guard = topology.lock_operations().await;
        let nodes = self.nodes();
        try_join_all(nodes.iter().map(Node::kill_any_state)).await?;
        topology.lose_traffic(&self.map_nodes(|node| node.key));
        Ok(())
    }

    /// Starts all stopped nodes of this region.
    ///
    /// # Errors
    /// Those of [`Node::start`].
    pub async fn start(&self) -> Result<()> {
        let mut stopped = self.nodes();
        stopped.retain(|node| matches!(node.state(), Ok(NodeState::Stopped)));
        try_join_all(stopped.iter().map(Node::start)).await?;
        Ok(())
    }

    /// Wipes the stores of all nodes, as if their disks were lost.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless all nodes are stopped.
    pub async fn wipe(&self) -> Result<()> {
        let nodes = self.nodes();
        try_join_all(nodes.iter().map(Node::wipe)).await?;
        Ok(())
    }

    /// Adds an empty node to this region, and waits until it has joined the meta group.
    ///
    /// # Errors
    /// Those of [`Cluster::add_node`].
    pub async fn add_node(&self) -> Result<Node<'a>> {
        let prefix = format!("{}-", self.name);
        let name = self.cluster.topology.free_name(&self.name, &prefix);
        self.cluster.add_node_to(&self.name, &name).await
    }

    fn node_names(&self) -> Vec<String> {
        self.map_nodes(|node| node.name.clone())
    }

    fn map_nodes<T>(&self, read: impl Fn(&NodeEntry) -> T) -> Vec<T> {
        let nodes = self.cluster.topology.nodes();
        let own = nodes.iter().filter(|node| node.region == self.name);
        own.map(read).collect()
    }
}

fn as_strs(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}

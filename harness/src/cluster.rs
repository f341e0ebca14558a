//! A running cluster.

use std::collections::BTreeSet;
use std::path::Path;

use crate::api_client::ApiClient;
use crate::binary::ServerBinary;
use crate::builder::ClusterBuilder;
use crate::capability::Capability;
use crate::error::Result;
use crate::node::Node;
use crate::node_state::NodeState;
use crate::runtime::host::NodeKey;
use crate::temp_dir::TempDir;
use crate::topology::Topology;
use crate::users::credentials::Credentials;

/// A running cluster of `nats-server` processes or containers.
///
/// Dropping it stops the servers and deletes their files. If it is dropped by a panic, it keeps configurations,
/// logs and stores instead, and prints their directory.
#[derive(Debug)]
pub struct Cluster {
    /// The client for the system account.
    pub(crate) system: ApiClient,
    /// The clients for the other accounts, of which there is at least one.
    pub(crate) users: Vec<ApiClient>,
    /// Declared before `temp_dir`, so that the servers are stopped before their files are deleted.
    pub(crate) topology: Topology,
    pub(crate) temp_dir: TempDir,
}

impl Cluster {
    /// Returns a builder with the default settings: three nodes that run the newest known server.
    ///
    /// ```no_run
    /// # async fn example() -> lifeboat_harness::Result<()> {
    /// use lifeboat_harness::Cluster;
    ///
    /// let cluster = Cluster::builder().nodes(3).start().await?;
    /// println!("clients can connect to {:?}", cluster.client_urls());
    /// # Ok(())
    /// # }
    /// ```
    pub fn builder() -> ClusterBuilder {
        ClusterBuilder::default()
    }

    /// Returns the node with this name. See [`Node`] for the operations on it.
    pub fn node(&self, name: &str) -> Node<'_> {
        Node::new(&self.topology, name)
    }

    /// Returns all nodes, including stopped and removed ones, in the order in which they were added.
    pub fn nodes(&self) -> Vec<Node<'_>> {
        let nodes = self.topology.nodes();
        nodes.iter().map(|node| self.node(&node.name)).collect()
    }

    /// Returns the running nodes, in the order in which they were added.
    pub fn running(&self) -> Vec<Node<'_>> {
        let mut nodes = self.nodes();
        nodes.retain(|node| matches!(node.state(), Ok(NodeState::Running)));
        nodes
    }

    /// Returns the running nodes that are not isolated by a partition, in the order in which they were added.
    ///
    /// If the network is partitioned, these are the nodes in the largest partition. If two partitions have the
    /// same size, the one with the oldest node is chosen.
    pub fn reachable(&self) -> Vec<Node<'_>> {
        self.nodes_in(&self.topology.largest_partition())
    }

    /// Returns the running nodes that a node can reach, itself included.
    pub(crate) fn reachable_from(&self, name: &str) -> Vec<Node<'_>> {
        let Ok(key) = self.topology.node(name, |node| node.key) else {
            return Vec::new();
        };
        let partitions = self.topology.partitions();
        let own = partitions.iter().find(|nodes| nodes.contains(&key));
        own.map_or_else(Vec::new, |own| self.nodes_in(own))
    }

    fn nodes_in(&self, partition: &BTreeSet<NodeKey>) -> Vec<Node<'_>> {
        let mut nodes = self.running();
        nodes.retain(|node| {
            let key = self.topology.node(node.name(), |node| node.key);
            key.is_ok_and(|key| partition.contains(&key))
        });
        nodes
    }

    /// Returns the name of the cluster.
    pub fn name(&self) -> &str {
        &self.topology.settings.name
    }

    /// Returns the server binary of the cluster. Single nodes can use [another one](Node::binary).
    pub fn binary(&self) -> &ServerBinary {
        self.topology.binary()
    }

    /// Returns the credentials for the user account, in which `JetStream` is enabled.
    pub fn credentials(&self) -> &Credentials {
        self.users[0].credentials()
    }

    /// Returns the credentials for another one of the [accounts](ClusterBuilder::accounts), or `None` if there is no
    /// account with this name.
    pub fn credentials_of(&self, account: &str) -> Option<&Credentials> {
        let mut accounts = self.topology.settings.accounts.iter();
        accounts.find(|user| user.account == account)
    }

    /// Returns the credentials for the system account.
    pub fn system_credentials(&self) -> &Credentials {
        self.system.credentials()
    }

    /// Returns the URLs for clients, one for each node. They stay the same when nodes restart.
    pub fn client_urls(&self) -> Vec<String> {
        let nodes = self.topology.nodes();
        nodes
            .iter()
            .map(|node| format!("nats://{}", node.client_proxy.address()))
            .collect()
    }

    /// Returns the URLs for clients that need the current state of the cluster.
    ///
    /// These are the [`client_urls`](Cluster::client_urls) without those of paused nodes, and of running nodes that are
    /// not [`reachable`](Cluster::reachable): isolated nodes respond with outdated state.
    pub fn reachable_urls(&self) -> Vec<String> {
        let addresses = self.topology.reachable_addresses();
        let urls = addresses.iter().map(|address| format!("nats://{address}"));
        urls.collect()
    }

    /// Checks whether a fault can be injected into this cluster.
    ///
    /// # Errors
    /// [`Error::Unsupported`](crate::Error::Unsupported) with the reason.
    pub fn check_capability(&self, capability: Capability) -> Result<()> {
        self.topology.check_capability(capability)
    }

    /// Shuts all servers down at the same time, so that their stores are complete. Paused servers are killed.
    ///
    /// # Errors
    /// [`Error::Timeout`](crate::Error::Timeout) if a server does not exit.
    pub async fn stop_all(&self) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let nodes = self.nodes();
        // An error must not end the waits for the others.
        let stopped = futures_util::future::join_all(nodes.iter().map(Node::stop_any_state));
        stopped.await.into_iter().collect()
    }

    /// Copies the configurations and logs of all nodes to a local directory, with one subdirectory for each node.
    ///
    /// # Errors
    /// [`Error::Io`](crate::Error::Io) with the first failure. The files of the other nodes are copied
    /// nevertheless.
    pub async fn copy_artifacts(&self, directory: &Path) -> Result<()> {
        let nodes: Vec<_> = self
            .topology
            .nodes()
            .iter()
            .map(|node| (node.key, node.name.clone()))
            .collect();
        let host = self.topology.host()?;
        let mut result = Ok(());
        for (key, name) in nodes {
            let copied = host.copy_artifacts(key, &directory.join(name)).await;
            result = result.and(copied);
        }
        result
    }

    /// Keeps configurations, logs and stores when the cluster is dropped. Returns their directory.
    ///
    /// # Errors
    /// [`Error::Io`](crate::Error::Io) if the directory cannot be marked.
    pub fn keep(&mut self) -> Result<&Path> {
        self.temp_dir.keep()?;
        let directory = self.temp_dir.path();
        self.topology.host()?.keep_artifacts(directory);
        Ok(directory)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() && self.keep().is_ok() {
            print_directory(self.temp_dir.path());
        }
    }
}

#[expect(
    clippy::print_stderr,
    reason = "during a panic, this is the only way to report where the artifacts are"
)]
fn print_directory(artifacts: &Path) {
    eprintln!(
        "lifeboat: kept the configurations, logs and stores of this cluster in {}",
        artifacts.display()
    );
}

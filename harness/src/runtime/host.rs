//! The interface between a cluster and its runtime. It assumes neither local processes nor a shared disk.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::block_disk::{BlockDisk, ServerProcess};
use super::store_area::StoreArea;
use crate::capability::Capability;
use crate::config::{ClusterSettings, NodeSettings};
use crate::error::{Result, io_error};

/// How long a server may take until it listens. It usually takes 50 ms, but first reads its streams, which can take
/// minutes. If it exits, the wait ends at once.
pub(super) const LISTEN_TIMEOUT: Duration = Duration::from_secs(300);

/// Identifies a node for the lifetime of the cluster. Its server name can change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NodeKey(pub(crate) usize);

impl NodeKey {
    /// Stands for all nodes of other clusters that connect as leaf nodes. The first node has the key 1.
    pub(crate) const LEAF_NODES: Self = Self(0);
}

impl fmt::Display for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node-{}", self.0)
    }
}

/// How servers connect to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(
    not(feature = "containers"),
    expect(dead_code, reason = "only containers use all variants")
)]
pub(crate) enum Routing {
    /// Through proxies of the harness, which listen on this address and can inject network faults.
    Proxied(IpAddr),
    /// Directly, at their [`Host::peer_address`].
    Direct,
}

/// The addresses at which the harness reaches a running server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Addresses {
    pub(crate) client: SocketAddr,
    /// The address for routes. A standalone server has none.
    pub(crate) cluster: Option<SocketAddr>,
    pub(crate) monitor: SocketAddr,
}

/// A signal to a server process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Signal {
    /// Exit immediately (SIGKILL).
    Kill,
    /// Shut down (SIGTERM).
    Terminate,
    /// Enter lame duck mode: transfer leadership, disconnect the clients, then shut down (SIGUSR2).
    LameDuck,
    /// Freeze the process (SIGSTOP).
    Pause,
    /// Continue a frozen process (SIGCONT).
    Resume,
}

/// Runs the nodes of a cluster.
#[async_trait]
pub(crate) trait Host: fmt::Debug + Send + Sync {
    /// Returns how servers connect to each other. It does not change during the lifetime of the cluster.
    fn routing(&self) -> Routing;

    /// Returns the address of the harness in the network of the servers. Without proxies, they don't connect to it.
    fn server_network(&self) -> IpAddr {
        match self.routing() {
            Routing::Proxied(address) => address,
            Routing::Direct => IpAddr::V4(Ipv4Addr::LOCALHOST),
        }
    }

    /// Returns the host and port at which other servers reach a node with [`Routing::Direct`].
    fn peer_address(&self, key: NodeKey) -> String;

    /// Starts the server of a node, and waits until it listens.
    async fn launch(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
    ) -> Result<Addresses>;

    /// Replaces the configuration of a running server, and asks it to read the new one (SIGHUP).
    async fn reload(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
    ) -> Result<()>;

    /// Checks whether a fault can be injected. The error is the reason why not.
    fn check_capability(&self, capability: Capability) -> std::result::Result<(), String>;

    /// Signals a running server. [`Signal::Pause`] has taken effect when this returns; for an exit, poll
    /// [`Host::exit_status`].
    async fn signal(&self, key: NodeKey, signal: Signal) -> Result<()>;

    /// Like [`Host::signal`], also for a server that waits for its slow disk.
    async fn deliver(&self, key: NodeKey, signal: Signal) -> Result<()> {
        self.speed_up_disk(key).await?;
        self.signal(key, signal).await
    }

    /// Returns the process of a running server on this machine.
    async fn server_process(&self, key: NodeKey) -> Result<ServerProcess>;

    /// Returns the disk of a node, unless it can't fail or was wiped.
    async fn block_disk(&self, key: NodeKey) -> Option<Arc<BlockDisk>>;

    /// Ends the limit of a node's disk, if it has one.
    async fn speed_up_disk(&self, key: NodeKey) -> Result<()> {
        let ended = self.block_disk(key).await.map(|disk| disk.speed_up());
        (ended.unwrap_or(Ok(()))).map_err(io_error(format!("speeding up the disk of {key}")))
    }

    /// Mounts the disk of a stopped node again if it has failed.
    async fn remount_failed_disk(&self, key: NodeKey) -> Result<()>;

    /// Returns the exit status of a node's server, or `None` while it runs.
    async fn exit_status(&self, key: NodeKey) -> Result<Option<String>>;

    /// Deletes a part of a stopped node's store.
    async fn wipe(&self, key: NodeKey, area: &StoreArea) -> Result<()>;

    /// Fills up the disk of a node. Requires [`Capability::FullDisk`].
    async fn fill_disk(&self, key: NodeKey) -> Result<()>;

    /// Frees the space that [`Host::fill_disk`] filled.
    async fn free_disk(&self, key: NodeKey) -> Result<()>;

    /// Makes the store of a stopped node read-only or writable, from its next start on.
    async fn set_read_only(&self, key: NodeKey, read_only: bool) -> Result<()>;

    /// Sets or removes the memory limit of a node. It applies immediately, and to later starts.
    async fn limit_memory(&self, key: NodeKey, bytes: Option<u64>) -> Result<()>;

    /// Copies a part of a stopped node's store to a local directory. Returns `false` if the part does not exist.
    async fn copy_store(&self, key: NodeKey, area: &StoreArea, to: &Path) -> Result<bool>;

    /// Like [`Host::copy_store`], but may take the part away if that is faster.
    async fn take_store(&self, key: NodeKey, area: &StoreArea, to: &Path) -> Result<bool> {
        self.copy_store(key, area, to).await
    }

    /// Replaces a part of a stopped node's store with the content of a local directory.
    async fn replace_store(&self, key: NodeKey, area: &StoreArea, from: &Path) -> Result<()>;

    /// Copies the configuration and the log of a node to a local directory.
    async fn copy_artifacts(&self, key: NodeKey, to: &Path) -> Result<()>;

    /// Returns the log of a node, with all runs of its server.
    async fn log(&self, key: NodeKey) -> Result<Vec<u8>>;

    /// Saves configurations, logs and stores in a local directory when the host is dropped.
    fn keep_artifacts(&self, directory: &Path);
}

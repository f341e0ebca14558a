//! One node of a cluster, and the operations on it.

use std::time::Duration;

use crate::binary::ServerBinary;
use crate::capability::Capability;
use crate::error::{Error, Result};
use crate::monitor::Monitor;
use crate::node_state::NodeState;
use crate::runtime::host::{NodeKey, Signal};
use crate::runtime::store_area::StoreArea;
use crate::topology::Topology;
use crate::wait::{Probe, until};

/// How long a killed server may take to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server may take to shut down. In lame duck mode, it disconnects its clients first.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

/// A node of a [`Cluster`](crate::Cluster), by name.
///
/// Creating a `Node` does not check the name. If the cluster has no such node, every operation fails with
/// [`Error::UnknownNode`].
#[derive(Debug, Clone)]
pub struct Node<'a> {
    pub(crate) topology: &'a Topology,
    name: String,
}

impl<'a> Node<'a> {
    pub(crate) fn new(topology: &'a Topology, name: &str) -> Self {
        Self {
            topology,
            name: name.to_owned(),
        }
    }

    /// Returns the server name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the current state.
    ///
    /// # Errors
    /// [`Error::UnknownNode`].
    pub fn state(&self) -> Result<NodeState> {
        self.topology.node(&self.name, |node| node.state)
    }

    /// Whether the node was [removed](crate::Cluster::peer_remove) from the meta group.
    ///
    /// # Errors
    /// [`Error::UnknownNode`].
    pub fn is_removed(&self) -> Result<bool> {
        self.topology.node(&self.name, |node| node.removed)
    }

    /// Returns the URL for clients. It stays the same when the node restarts.
    ///
    /// # Errors
    /// [`Error::UnknownNode`].
    pub fn client_url(&self) -> Result<String> {
        self.topology.node(&self.name, |node| {
            format!("nats://{}", node.client_proxy.address())
        })
    }

    /// Returns a client for the monitoring endpoints.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] if the node is stopped.
    pub fn monitor(&self) -> Result<Monitor> {
        self.topology.monitor(&self.name)
    }

    /// Returns the server binary of the last start.
    ///
    /// # Errors
    /// [`Error::UnknownNode`].
    pub fn binary(&self) -> Result<ServerBinary> {
        let own = self.topology.node(&self.name, |node| node.binary.clone())?;
        Ok(own.unwrap_or_else(|| self.topology.binary().clone()))
    }

    /// Returns the log of the server, including its earlier runs.
    ///
    /// # Errors
    /// [`Error::UnknownNode`], or an error if the log can't be read.
    pub async fn log(&self) -> Result<String> {
        let key = self.topology.node(&self.name, |node| node.key)?;
        let log = self.topology.host()?.log(key).await?;
        Ok(String::from_utf8_lossy(&log).into_owned())
    }

    /// Kills the server (SIGKILL).
    ///
    /// This simulates a crash of the process, not a power failure: written data stays in the page cache.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] if the node is stopped.
    pub async fn kill(&self) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("kill", &[NodeState::Running, NodeState::Paused])?;
        self.signal_and_wait(key, Signal::Kill, KILL_TIMEOUT).await
    }

    /// Shuts the server down in lame duck mode (SIGUSR2), as recommended for production: it transfers its
    /// leaderships and disconnects its clients first.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is running; [`Error::Timeout`] if the server does not exit.
    pub async fn stop(&self) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("stop", &[NodeState::Running])?;
        let limit = SHUTDOWN_TIMEOUT + self.topology.settings.file.lame_duck().unwrap_or_default();
        self.signal_and_wait(key, Signal::LameDuck, limit).await
    }

    /// Like [`Node::stop`], but kills the server if it still runs after a time, as Kubernetes does at the end of its
    /// grace period. Returns whether the server exited in time.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is running.
    pub async fn lame_duck(&self, kill_after: Duration) -> Result<bool> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("stop", &[NodeState::Running])?;
        match self
            .signal_and_wait(key, Signal::LameDuck, kill_after)
            .await
        {
            Err(Error::Timeout { .. }) if self.state()? == NodeState::Running => {
                self.kill_any_state().await.map(|()| false)
            }
            stopped => stopped.map(|()| true),
        }
    }

    /// Shuts the server down without lame duck mode (SIGTERM).
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is running; [`Error::Timeout`] if the server does not exit.
    pub async fn terminate(&self) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("terminate", &[NodeState::Running])?;
        self.signal_and_wait(key, Signal::Terminate, SHUTDOWN_TIMEOUT)
            .await
    }

    /// Stops the server in any state: a running one is shut down, a paused one is killed.
    ///
    /// The caller must hold the guard of [`Topology::lock_operations`].
    pub(crate) async fn stop_any_state(&self) -> Result<()> {
        let (key, state) = self
            .topology
            .node(&self.name, |node| (node.key, node.state))?;
        match state {
            NodeState::Running => {
                self.signal_and_wait(key, Signal::Terminate, SHUTDOWN_TIMEOUT)
                    .await
            }
            NodeState::Paused => self.signal_and_wait(key, Signal::Kill, KILL_TIMEOUT).await,
            NodeState::Stopped => Ok(()),
        }
    }

    /// Kills the server, if it runs or is paused. No other operation may run at the same time.
    pub(crate) async fn kill_any_state(&self) -> Result<()> {
        let (key, state) = self
            .topology
            .node(&self.name, |node| (node.key, node.state))?;
        match state {
            NodeState::Running | NodeState::Paused => {
                self.signal_and_wait(key, Signal::Kill, KILL_TIMEOUT).await
            }
            NodeState::Stopped => Ok(()),
        }
    }

    /// Kills the server and wipes its store, in any state. No other operation may run at the same time.
    pub(crate) async fn destroy(&self) -> Result<()> {
        self.kill_any_state().await?;
        let key = self.topology.node(&self.name, |node| node.key)?;
        self.topology.host()?.wipe(key, &StoreArea::All).await
    }

    /// Freezes the server (SIGSTOP). Its connections stay open, but it does not respond.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is running; [`Error::Timeout`] if the server does not freeze.
    pub async fn pause(&self) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("pause", &[NodeState::Running])?;
        self.topology.host()?.deliver(key, Signal::Pause).await?;
        self.topology.set_state(key, NodeState::Paused);
        Ok(())
    }

    /// Continues a paused server (SIGCONT).
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is paused.
    pub async fn resume(&self) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("resume", &[NodeState::Paused])?;
        self.topology.host()?.deliver(key, Signal::Resume).await?;
        self.topology.set_state(key, NodeState::Running);
        Ok(())
    }

    /// Starts a stopped node and waits until its server listens.
    ///
    /// The node may still have to catch up. To wait for that, use
    /// [`Cluster::wait_ready`](crate::Cluster::wait_ready).
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is stopped; [`Error::Exited`] with the end of the log if the
    /// server exits.
    pub async fn start(&self) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("start", &[NodeState::Stopped])?;
        self.topology.launch(key).await
    }

    /// Shuts the server down like [`Node::stop`], and starts it again.
    ///
    /// # Errors
    /// Those of [`Node::stop`] and [`Node::start`].
    pub async fn restart(&self) -> Result<()> {
        self.stop().await?;
        self.start().await
    }

    /// Starts a stopped node with another server binary, like an upgrade. Later starts use this binary, too.
    ///
    /// # Errors
    /// Those of [`Node::start`], and [`Error::Unsupported`] without [`Capability::MixedVersions`].
    pub async fn start_with(&self, server: &ServerBinary) -> Result<()> {
        self.require(Capability::MixedVersions)?;
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("start", &[NodeState::Stopped])?;
        self.topology
            .node(&self.name, |node| node.binary = Some(server.clone()))?;
        self.topology.launch(key).await
    }

    /// Starts a stopped node under a new name, and returns it. For the cluster, this is a new node, because the
    /// name of a server is its identity.
    ///
    /// # Errors
    /// Those of [`Node::start`], and [`Error::BadNodeName`] if the name is invalid or in use.
    pub async fn start_as(&self, name: &str) -> Result<Node<'a>> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("start", &[NodeState::Stopped])?;
        self.topology.rename(key, name)?;
        self.topology.launch(key).await?;
        Ok(Self::new(self.topology, name))
    }

    /// Waits until the server exits without being stopped, for example because it ran out of memory. Returns its
    /// exit status.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] if the node is stopped; [`Error::Timeout`] if the server does not exit.
    pub async fn wait_exit(&self, within: Duration) -> Result<String> {
        let _guard = self.topology.lock_operations().await;
        let states = [NodeState::Running, NodeState::Paused];
        let key = self.expect("wait for the exit of", &states)?;
        self.wait_stopped(key, within).await
    }

    /// Changes the key for encryption at rest of a stopped node, or disables encryption. Use it to simulate a lost
    /// or wrongly rotated secret. See
    /// [`ClusterBuilder::encrypted_at_rest`](crate::ClusterBuilder::encrypted_at_rest).
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is stopped.
    pub async fn set_encryption_key(&self, key: Option<&str>) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        self.expect("change the encryption key of", &[NodeState::Stopped])?;
        // An empty key disables encryption, while `None` would select the key of the cluster.
        let key = key.unwrap_or_default().to_owned();
        self.topology
            .node(&self.name, |node| node.encryption_key = Some(key))
    }

    /// Sets or removes a memory limit, which also applies after restarts. The kernel kills a server that exceeds
    /// it.
    ///
    /// # Errors
    /// [`Error::Unsupported`] without [`Capability::MemoryLimit`]; [`Error::Engine`] if the server already uses
    /// more.
    pub async fn limit_memory(&self, bytes: Option<u64>) -> Result<()> {
        let key = self.require(Capability::MemoryLimit)?;
        let _guard = self.topology.lock_operations().await;
        self.topology.host()?.limit_memory(key, bytes).await
    }

    /// Returns the key of the node if the runtime has a capability.
    pub(crate) fn require(&self, capability: Capability) -> Result<NodeKey> {
        self.topology.check_capability(capability)?;
        self.topology.node(&self.name, |node| node.key)
    }

    /// Returns the key of the node if it is in one of the states in which the operation is possible.
    pub(crate) fn expect(&self, operation: &'static str, states: &[NodeState]) -> Result<NodeKey> {
        let (key, state) = self
            .topology
            .node(&self.name, |node| (node.key, node.state))?;
        if states.contains(&state) {
            Ok(key)
        } else {
            Err(Error::IllegalTransition {
                node: self.name.clone(),
                operation,
                state,
            })
        }
    }

    async fn signal_and_wait(&self, key: NodeKey, signal: Signal, within: Duration) -> Result<()> {
        self.topology.host()?.deliver(key, signal).await?;
        self.wait_stopped(key, within).await.map(drop)
    }

    /// Waits until the server has exited. Returns its exit status.
    async fn wait_stopped(&self, key: NodeKey, within: Duration) -> Result<String> {
        let host = self.topology.host()?;
        let status = until(within, || async {
            match host.exit_status(key).await {
                Ok(Some(status)) => Probe::Ready(Ok(status)),
                Ok(None) => Probe::Pending(String::from("the server is still running")),
                Err(error) => Probe::Ready(Err(error)),
            }
        })
        .await
        .map_err(|timed_out| {
            let what = format!("the server of node `{}` to exit", self.name);
            Error::timed_out(what, timed_out)
        })??;
        self.topology.mark_stopped(key);
        host.speed_up_disk(key).await?;
        host.remount_failed_disk(key).await?;
        Ok(status)
    }
}

//! Faults of the disk of a node, and power failures.

use std::fs::File;
use std::io;
use std::path::{Component, Path};
use std::sync::Arc;

use futures_util::future::join_all;

use crate::capability::Capability;
use crate::cluster::Cluster;
use crate::error::{Result, io_error};
use crate::node::Node;
use crate::node_state::NodeState;
use crate::runtime::block_disk::{BlockDisk, Unsynced};
use crate::runtime::host::{NodeKey, Signal};
use crate::runtime::store_area::StoreArea;
use crate::topology::Topology;

impl Cluster {
    /// Cuts the power of nodes at the same moment. They lose what they have written and not synced, and what they have
    /// sent that has not arrived. They can be in any state, and are stopped afterwards.
    ///
    /// ```no_run
    /// # async fn example() -> lifeboat_harness::Result<()> {
    /// use lifeboat_harness::{Capability, Cluster};
    ///
    /// let builder = Cluster::builder().require([Capability::DiskFailure]);
    /// let cluster = builder.sync_interval("always").start().await?;
    /// cluster.power_off(&["n1", "n2", "n3"]).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Unsupported`](crate::Error::Unsupported) without [`Capability::DiskFailure`];
    /// [`Error::UnknownNode`](crate::Error::UnknownNode).
    pub async fn power_off(&self, nodes: &[&str]) -> Result<()> {
        let nodes: Vec<_> = nodes.iter().map(|name| self.node(name)).collect();
        power_off(&self.topology, &nodes).await
    }
}

async fn power_off(topology: &Topology, nodes: &[Node<'_>]) -> Result<()> {
    let keys = nodes
        .iter()
        .map(|node| node.require(Capability::DiskFailure));
    let keys = keys.collect::<Result<Vec<_>>>()?;
    let _guard = topology.lock_operations().await;
    // A server that runs on would see errors of its disk, and the others would see it disappear.
    let freezes = nodes.iter().zip(&keys).map(|(node, key)| async move {
        if node.state()? == NodeState::Running {
            topology.host()?.deliver(*key, Signal::Pause).await?;
            topology.set_state(*key, NodeState::Paused);
        }
        Ok(())
    });
    join_all(freezes)
        .await
        .into_iter()
        .collect::<Result<()>>()?;
    for key in &keys {
        if let Some(disk) = topology.host()?.block_disk(*key).await {
            disk.fail(Unsynced::Lost).await?;
        }
    }
    topology.lose_traffic(&keys);
    let reboots = nodes.iter().zip(&keys).map(|(node, key)| async move {
        node.kill_any_state().await?;
        topology.host()?.remount_failed_disk(*key).await
    });
    join_all(reboots).await.into_iter().collect()
}

impl Node<'_> {
    /// Cuts the power of this node: see [`Cluster::power_off`].
    ///
    /// # Errors
    /// Those of [`Cluster::power_off`].
    pub async fn power_off(&self) -> Result<()> {
        power_off(self.topology, std::slice::from_ref(self)).await
    }

    /// Syncs everything that the server has written, so that a power failure does not lose it.
    ///
    /// # Errors
    /// [`Error::Unsupported`](crate::Error::Unsupported) without [`Capability::DiskFailure`].
    pub async fn sync_disk(&self) -> Result<()> {
        let key = self.require(Capability::DiskFailure)?;
        let _guard = self.topology.lock_operations().await;
        match self.topology.host()?.block_disk(key).await {
            Some(disk) => disk.sync().await,
            None => Ok(()),
        }
    }

    /// Makes the reads and writes of a running server fail with I/O errors. What it wrote before is synced. The disk works
    /// again after the server was stopped or killed.
    ///
    /// # Errors
    /// [`Error::Unsupported`](crate::Error::Unsupported) without [`Capability::DiskFailure`];
    /// [`Error::IllegalTransition`](crate::Error::IllegalTransition) if the node is stopped.
    pub async fn fail_disk(&self) -> Result<()> {
        self.require(Capability::DiskFailure)?;
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("fail the disk of", &[NodeState::Running, NodeState::Paused])?;
        self.block_disk(key).await?.fail(Unsynced::Saved).await
    }

    /// Limits how many bytes per second a running server writes. Zero stalls the disk. The limit ends when the disk is
    /// [repaired](Node::repair_disk) or fails, and when the server is paused, stopped or killed.
    ///
    /// The disk is synced first, and then every write waits for it, as if the page cache was full. So a write costs at
    /// least 4 KiB, and a power failure loses nothing.
    ///
    /// # Errors
    /// [`Error::Unsupported`](crate::Error::Unsupported) without [`Capability::SlowDisk`];
    /// [`Error::IllegalTransition`](crate::Error::IllegalTransition) unless the node is running.
    pub async fn slow_disk(&self, bytes_per_second: u64) -> Result<()> {
        self.require(Capability::SlowDisk)?;
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("slow down the disk of", &[NodeState::Running])?;
        let server = self.topology.host()?.server_process(key).await?;
        let disk = self.block_disk(key).await?;
        disk.slow_down(server, bytes_per_second).await
    }

    /// Ends [`Node::slow_disk`] and [`Node::fail_disk`]. A failed file system has to be mounted again, so its server is
    /// killed and started. Returns whether it was.
    ///
    /// # Errors
    /// Those of [`Node::start`].
    pub async fn repair_disk(&self) -> Result<bool> {
        let _guard = self.topology.lock_operations().await;
        let key = self.topology.node(self.name(), |node| node.key)?;
        let disk = self.topology.host()?.block_disk(key).await;
        self.topology.host()?.speed_up_disk(key).await?;
        if !disk.is_some_and(|disk| disk.has_failed()) {
            return Ok(false);
        }
        self.kill_any_state().await?;
        self.topology.launch(key).await.map(|()| true)
    }

    /// Cuts a file of a stopped node after `length` bytes, as a torn write does. Zero empties it. `file` is relative to
    /// the area, such as `msgs/1.blk`.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`](crate::Error::IllegalTransition) unless the node is stopped;
    /// [`Error::Io`](crate::Error::Io) if the file does not exist, or is not longer.
    pub async fn truncate_file(&self, area: &StoreArea, file: &Path, length: u64) -> Result<()> {
        let failed = || io_error(format!("truncating {} of {area}", file.display()));
        self.expect("truncate a file of", &[NodeState::Stopped])?;
        let copy = tempfile::tempdir_in(crate::temp_dir::temp_dir()).map_err(failed())?;
        self.copy_store(area, copy.path()).await?;
        truncate(copy.path(), file, length).map_err(failed())?;
        self.replace_store(area, copy.path()).await
    }

    /// Fills up the disk with a file next to the store. The disk needs a size, see
    /// [`ClusterBuilder::disk_size`](crate::ClusterBuilder::disk_size).
    ///
    /// # Errors
    /// [`Error::Unsupported`](crate::Error::Unsupported) without [`Capability::FullDisk`].
    pub async fn fill_disk(&self) -> Result<()> {
        let key = self.require(Capability::FullDisk)?;
        let _guard = self.topology.lock_operations().await;
        self.check_disk_speed(key).await?;
        self.topology.host()?.fill_disk(key).await
    }

    /// Frees the space that [`Node::fill_disk`] filled.
    ///
    /// # Errors
    /// [`Error::Unsupported`](crate::Error::Unsupported) without [`Capability::FullDisk`].
    pub async fn free_disk(&self) -> Result<()> {
        let key = self.require(Capability::FullDisk)?;
        let _guard = self.topology.lock_operations().await;
        self.check_disk_speed(key).await?;
        self.topology.host()?.free_disk(key).await
    }

    /// Makes the store of a stopped node read-only or writable.
    ///
    /// # Errors
    /// [`Error::Unsupported`](crate::Error::Unsupported) without [`Capability::ReadOnlyStore`];
    /// [`Error::IllegalTransition`](crate::Error::IllegalTransition) unless the node is stopped, because the system
    /// cannot revoke write access to open files.
    pub async fn set_read_only(&self, read_only: bool) -> Result<()> {
        self.require(Capability::ReadOnlyStore)?;
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("change the store of", &[NodeState::Stopped])?;
        self.topology.host()?.set_read_only(key, read_only).await
    }

    async fn block_disk(&self, key: NodeKey) -> Result<Arc<BlockDisk>> {
        let disk = self.topology.host()?.block_disk(key).await;
        let missing = io_error(format!("finding the disk of `{}`", self.name()));
        disk.ok_or_else(|| missing(io::ErrorKind::NotFound.into()))
    }

    /// A write of the harness could wait for a stalled write of the server, and nothing could interrupt it.
    async fn check_disk_speed(&self, key: NodeKey) -> Result<()> {
        match self.topology.host()?.block_disk(key).await {
            Some(disk) if disk.is_slow() => {
                let what = format!("writing to the disk of `{}`", self.name());
                Err(io_error(what)(io::Error::other(
                    "it is slow; repair it first",
                )))
            }
            Some(_) | None => Ok(()),
        }
    }
}

fn truncate(root: &Path, file: &Path, length: u64) -> io::Result<()> {
    if !(file.components()).all(|part| matches!(part, Component::Normal(_))) {
        return Err(io::Error::other("expected a relative path without `..`"));
    }
    let file = File::options().write(true).open(root.join(file))?;
    match file.metadata()?.len() {
        bytes if bytes <= length => Err(io::Error::other(format!("it has only {bytes} bytes"))),
        _ => file.set_len(length),
    }
}

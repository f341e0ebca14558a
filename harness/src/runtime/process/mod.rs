//! Runs nodes as child processes that listen on loopback.

mod disk;
mod launch;
mod server;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Pid, Signal as OsSignal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio::runtime::Handle;

use self::disk::{Disks, check_mount_permission};
use super::block_disk::{self, BlockDisk, DiskSettings, ServerProcess};
use super::host::{Addresses, Host, NodeKey, Routing, Signal};
use super::store_area::StoreArea;
use crate::capability::Capability;
use crate::config::{ClusterSettings, NodeSettings};
use crate::error::{Error, Result, io_error};
use crate::temp_dir::{copy_tree, remove_tree};
use crate::wait::{Probe, until};

/// How long a server may take to freeze. It usually takes less than a millisecond.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs nodes as child processes.
#[derive(Debug)]
pub(crate) struct ProcessHost {
    binary: PathBuf,
    /// The directory of the cluster.
    root: PathBuf,
    /// Runs tasks on the thread that forks the servers.
    thread: Handle,
    disks: Disks,
    /// Whether to save the stores when this value is dropped.
    keep: AtomicBool,
    children: Arc<Mutex<BTreeMap<NodeKey, Child>>>,
}

impl ProcessHost {
    pub(crate) fn new(binary: PathBuf, root: PathBuf, thread: Handle, disks: DiskSettings) -> Self {
        Self {
            binary,
            disks: Disks::new(thread.clone(), root.clone(), disks),
            root,
            thread,
            keep: AtomicBool::new(false),
            children: Arc::default(),
        }
    }

    /// Returns the directory of a node.
    fn directory(&self, key: NodeKey) -> PathBuf {
        self.root.join(key.to_string())
    }

    /// Returns the mount point of a node's disk, which is only used if nodes have their own disks.
    fn disk(&self, key: NodeKey) -> PathBuf {
        self.directory(key).join("disk")
    }

    /// Returns the store directory of a node, as a path for its server.
    fn store(&self, key: NodeKey) -> PathBuf {
        let parent = if self.disks.exist() {
            self.disk(key)
        } else {
            self.directory(key)
        };
        parent.join("store")
    }

    /// Returns the directory of a part of the store, as a path for this process.
    fn area(&self, key: NodeKey, area: &StoreArea) -> PathBuf {
        self.disks.local_path(&self.store(key)).join(area.path())
    }

    fn children(&self) -> MutexGuard<'_, BTreeMap<NodeKey, Child>> {
        self.children.lock()
    }

    /// Sends a signal to a server. Returns its process ID, or `None` if it has exited.
    fn send_signal(&self, key: NodeKey, signal: OsSignal) -> Result<Option<Pid>> {
        let mut children = self.children();
        let Some(child) = children.get_mut(&key) else {
            return Ok(None);
        };
        let exited = child
            .try_wait()
            .map_err(io_error(format!("waiting for {key}")))?;
        if exited.is_some() {
            // The system may have assigned the process ID to another process.
            return Ok(None);
        }
        // No other thread can reap the child while this one holds the lock, so the process ID is still valid.
        let pid = Pid::from_child(child);
        kill_process(pid, signal)
            .map_err(io::Error::from)
            .map_err(io_error(format!("signalling {key}")))?;
        Ok(Some(pid))
    }

    /// Waits until SIGSTOP has stopped all threads of a server. Until then, it still responds to requests.
    async fn wait_frozen(&self, key: NodeKey, pid: Pid) -> Result<()> {
        // With `NOWAIT`, the status stays available for the next call.
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        until(FREEZE_TIMEOUT, || async {
            match self.exit_status(key).await {
                Ok(None) => {}
                Ok(Some(_)) => return Probe::Ready(Ok(())),
                Err(error) => return Probe::Ready(Err(error)),
            }
            match waitid(WaitId::Pid(pid), options) {
                Ok(Some(_)) => Probe::Ready(Ok(())),
                Ok(None) => Probe::Pending(String::from("the server is still running")),
                Err(error) => Probe::Pending(error.to_string()),
            }
        })
        .await
        .map_err(|timed_out| Error::timed_out(format!("{key} to freeze"), timed_out))?
    }
}

#[async_trait]
impl Host for ProcessHost {
    fn routing(&self) -> Routing {
        Routing::Proxied(IpAddr::V4(Ipv4Addr::LOCALHOST))
    }

    fn peer_address(&self, key: NodeKey) -> String {
        unreachable!("servers connect to {key} through a proxy")
    }

    async fn launch(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
    ) -> Result<Addresses> {
        self.start_server(key, cluster, node).await
    }

    async fn reload(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
    ) -> Result<()> {
        self.write_config(key, cluster, node)?;
        self.send_signal(key, OsSignal::HUP).map(drop)
    }

    fn check_capability(&self, capability: Capability) -> std::result::Result<(), String> {
        self.disks.settings.allow(capability)?;
        check_capability(capability)
    }

    async fn signal(&self, key: NodeKey, signal: Signal) -> Result<()> {
        let os_signal = match signal {
            Signal::Kill => OsSignal::KILL,
            Signal::Terminate => OsSignal::TERM,
            Signal::LameDuck => OsSignal::USR2,
            Signal::Pause => OsSignal::STOP,
            Signal::Resume => OsSignal::CONT,
        };
        match self.send_signal(key, os_signal)? {
            Some(pid) if signal == Signal::Pause => self.wait_frozen(key, pid).await,
            Some(_) | None => Ok(()),
        }
    }

    async fn server_process(&self, key: NodeKey) -> Result<ServerProcess> {
        let is_running = self.exit_status(key).await?.is_none();
        let pid = self.children().get(&key).map(Child::id);
        let missing = io_error(format!("finding the server of {key}"));
        Ok(ServerProcess {
            pid: (pid.filter(|_| is_running))
                .ok_or_else(|| missing(io::ErrorKind::NotFound.into()))?,
            has_own_group: false,
        })
    }

    async fn block_disk(&self, key: NodeKey) -> Option<Arc<BlockDisk>> {
        self.disks.block_disk(&self.disk(key))
    }

    async fn remount_failed_disk(&self, key: NodeKey) -> Result<()> {
        (self.disks.remount_failed(&self.disk(key), &self.store(key))).await
    }

    async fn exit_status(&self, key: NodeKey) -> Result<Option<String>> {
        let mut children = self.children();
        let Some(child) = children.get_mut(&key) else {
            return Ok(Some(String::from("never started")));
        };
        let status = child
            .try_wait()
            .map_err(io_error(format!("waiting for {key}")))?;
        Ok(status.map(|status| status.to_string()))
    }

    async fn wipe(&self, key: NodeKey, area: &StoreArea) -> Result<()> {
        if *area == StoreArea::All {
            self.disks.set_read_only(&self.store(key), false).await?;
            self.disks.unmount(&self.disk(key)).await?;
        }
        remove_tree(&self.area(key, area))
    }

    async fn fill_disk(&self, key: NodeKey) -> Result<()> {
        self.disks.fill(&self.disk(key))
    }

    async fn free_disk(&self, key: NodeKey) -> Result<()> {
        self.disks.free(&self.disk(key))
    }

    async fn set_read_only(&self, key: NodeKey, read_only: bool) -> Result<()> {
        self.disks.set_read_only(&self.store(key), read_only).await
    }

    async fn limit_memory(&self, key: NodeKey, _bytes: Option<u64>) -> Result<()> {
        Err(Error::Unsupported {
            capability: Capability::MemoryLimit,
            reason: format!("{key} is a local process"),
        })
    }

    async fn copy_store(&self, key: NodeKey, area: &StoreArea, to: &Path) -> Result<bool> {
        let from = self.area(key, area);
        // A disk that can't be read may still have the part.
        match fs::metadata(&from) {
            Ok(found) if found.is_dir() => {}
            Err(error) if !matches!(error.kind(), NotFound | NotADirectory) => {
                return Err(io_error(format!("reading {}", from.display()))(error));
            }
            Ok(_) | Err(_) => return Ok(false),
        }
        let to = to.to_owned();
        // Stores can be large. Do not block the async runtime of the caller.
        lifeboat_wait::spawn_blocking(move || copy_tree(&from, &to))
            .await
            .map_err(io::Error::other)
            .map_err(io_error(format!("copying the store of {key}")))??;
        Ok(true)
    }

    async fn take_store(&self, key: NodeKey, area: &StoreArea, to: &Path) -> Result<bool> {
        let moved = fs::create_dir_all(to.parent().unwrap_or(to));
        match moved.and_then(|()| fs::rename(self.area(key, area), to)) {
            Ok(()) => Ok(true),
            // It does not exist, or is on another file system.
            Err(_) => self.copy_store(key, area, to).await,
        }
    }

    async fn replace_store(&self, key: NodeKey, area: &StoreArea, from: &Path) -> Result<()> {
        // Wiping the node unmounted its disk.
        self.disks.mount(&self.disk(key)).await?;
        let (from, to) = (from.to_owned(), self.area(key, area));
        lifeboat_wait::spawn_blocking(move || {
            remove_tree(&to)?;
            copy_tree(&from, &to)
        })
        .await
        .map_err(io::Error::other)
        .map_err(io_error(format!("replacing the store of {key}")))??;
        match self.block_disk(key).await {
            Some(disk) => disk.sync().await,
            None => Ok(()),
        }
    }

    async fn copy_artifacts(&self, key: NodeKey, to: &Path) -> Result<()> {
        fs::create_dir_all(to).map_err(io_error(format!("creating {}", to.display())))?;
        for name in ["server.conf", "server.log"] {
            let from = self.directory(key).join(name);
            if from.exists() {
                fs::copy(&from, to.join(name))
                    .map_err(io_error(format!("copying {}", from.display())))?;
            }
        }
        Ok(())
    }

    fn keep_artifacts(&self, _directory: &Path) {
        // Everything is in the directory of the cluster already, except the content of the nodes' own disks.
        self.keep.store(true, Ordering::Relaxed);
    }

    async fn log(&self, key: NodeKey) -> Result<Vec<u8>> {
        let path = self.directory(key).join("server.log");
        fs::read(&path).map_err(io_error(format!("reading {}", path.display())))
    }
}

/// Checks whether a fault can be injected into local processes. The error is the reason why not.
pub(super) fn check_capability(capability: Capability) -> std::result::Result<(), String> {
    match capability {
        Capability::Network | Capability::MixedVersions => Ok(()),
        Capability::FullDisk | Capability::ReadOnlyStore => check_mount_permission(),
        Capability::DiskFailure | Capability::SlowDisk => {
            block_disk::check_permission(capability).and_then(|()| check_mount_permission())
        }
        Capability::MemoryLimit => Err(String::from(match cfg!(feature = "containers") {
            true => "nodes are local processes; use the runtime `container`",
            false => {
                "nodes are local processes; use the runtime `container`, which needs the feature `containers`"
            }
        })),
    }
}

impl Drop for ProcessHost {
    fn drop(&mut self) {
        let mut children = std::mem::take(&mut *self.children());
        for (key, child) in &mut children {
            let _ended = (self.disks.block_disk(&self.disk(*key))).map(|disk| disk.speed_up());
            // An error means that the server has exited already.
            let _killed = child.kill();
        }
        for child in children.values_mut() {
            let _reaped = child.wait();
        }
        if self.keep.load(Ordering::Relaxed) && self.disks.exist() {
            for key in children.keys() {
                // The disks disappear with the thread. Save as much as possible.
                let store = self.area(*key, &StoreArea::All);
                let _saved = copy_tree(&store, &self.directory(*key).join("store"));
            }
        }
    }
}

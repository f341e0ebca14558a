//! Starts the server of a node as a child process, and waits until it listens.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::ProcessHost;
use super::server::{read_ports, server_command};
use crate::config::{ClusterSettings, NodeSettings, Placement, Ports, render};
use crate::error::{Error, Result, io_error};
use crate::runtime::host::{Addresses, Host as _, LISTEN_TIMEOUT, NodeKey};
use crate::server_log::tail;
use crate::temp_dir::write_private;
use crate::wait::{Probe, until};

impl ProcessHost {
    /// Starts the server of a node, and waits until it listens.
    pub(super) async fn start_server(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
    ) -> Result<Addresses> {
        let mut guard = LaunchGuard {
            host: self,
            key,
            is_listening: false,
            is_cancelled: Arc::default(),
        };
        let is_cancelled = Arc::clone(&guard.is_cancelled);
        let pid = self.spawn(key, cluster, node, is_cancelled).await?;
        let addresses = self.wait_listening(key, &node.name, pid).await?;
        guard.is_listening = true;
        Ok(addresses)
    }

    /// Writes the configuration of a node, and returns its path.
    pub(super) fn write_config(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
    ) -> Result<PathBuf> {
        let directory = self.directory(key);
        let placement = Placement {
            listen: "127.0.0.1",
            store: &self.store(key),
            ports: Ports::Random(&directory),
        };
        let path = directory.join("server.conf");
        write_private(&path, &render(cluster, node, placement))
            .map_err(io_error(format!("writing {}", path.display())))?;
        Ok(path)
    }

    /// Writes the configuration and starts the server, unless the start is cancelled. Returns its process ID.
    async fn spawn(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
        is_cancelled: Arc<AtomicBool>,
    ) -> Result<u32> {
        let directory = self.directory(key);
        self.disks.mount(&self.disk(key)).await?;
        let local_store = self.disks.local_path(&self.store(key));
        fs::create_dir_all(&local_store)
            .map_err(io_error(format!("creating {}", local_store.display())))?;
        let config = self.write_config(key, cluster, node)?;
        remove_ports_files(&directory)
            .map_err(io_error(format!("cleaning {}", directory.display())))?;
        let log_path = directory.join("server.log");
        let log = File::options()
            .create(true)
            .append(true)
            .open(&log_path)
            .map_err(io_error(format!("opening {}", log_path.display())))?;
        let binary = node.binary.as_ref().unwrap_or(&self.binary).clone();
        let failed = io_error(format!("starting {}", binary.display()));
        let children = Arc::clone(&self.children);
        let variables = cluster.server_variables;
        let spawned = self.thread.spawn(async move {
            // The guard of a cancelled start can't kill a server that starts later.
            let mut children = children.lock();
            if is_cancelled.load(Ordering::Relaxed) {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let mut command = server_command(&binary, &config, &directory, log)?;
            let child = command.envs(variables.iter().copied()).spawn()?;
            let pid = child.id();
            children.insert(key, child);
            Ok::<_, io::Error>(pid)
        });
        spawned
            .await
            .map_err(io::Error::from)
            .flatten()
            .map_err(failed)
    }

    /// Waits until the server has saved its ports.
    async fn wait_listening(&self, key: NodeKey, node: &str, pid: u32) -> Result<Addresses> {
        let directory = self.directory(key);
        let addresses = until(LISTEN_TIMEOUT, || async {
            match self.exit_status(key).await {
                Ok(None) => {}
                Ok(Some(status)) => return Probe::Ready(Err(status)),
                Err(error) => return Probe::Ready(Err(error.to_string())),
            }
            match read_ports(&directory, pid) {
                Ok(addresses) => Probe::Ready(Ok(addresses)),
                Err(seen) => Probe::Pending(seen),
            }
        });
        match addresses.await {
            Ok(Ok(addresses)) => Ok(addresses),
            Ok(Err(status)) => Err(Error::Exited {
                node: node.to_owned(),
                status,
                log_tail: tail(&self.log(key).await.unwrap_or_default()),
            }),
            Err(timed_out) => Err(Error::timed_out(
                format!("node `{node}` to listen"),
                timed_out,
            )),
        }
    }
}

/// Kills a server whose start fails, or whose caller drops the future of the start. Otherwise, a server would run
/// for a node in the state `Stopped`.
struct LaunchGuard<'a> {
    host: &'a ProcessHost,
    key: NodeKey,
    is_listening: bool,
    /// Changed under the lock of the children.
    is_cancelled: Arc<AtomicBool>,
}

impl Drop for LaunchGuard<'_> {
    fn drop(&mut self) {
        if self.is_listening {
            return;
        }
        let mut children = self.host.children();
        self.is_cancelled.store(true, Ordering::Relaxed);
        if let Some(mut child) = children.remove(&self.key) {
            // An error means that the server has exited already.
            let _killed = child.kill();
            let _reaped = child.wait();
        }
    }
}

/// Removes the ports of earlier servers, which one that was killed leaves behind. A new server can have the same process ID.
fn remove_ports_files(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "ports")
        {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

//! A disk that can fail, slow down and lose its power: an ext4 file system on a loop device.
//!
//! The image has no name, the device detaches itself after its last use, and the mount of the harness is only a file
//! descriptor. So the kernel removes all three when the harness and the servers are gone, also after SIGKILL. Servers
//! mount the device a second time, and share the file system.
//!
//! The harness shuts down only a file system whose device it has attached. A slow disk is a limit of the server's control
//! group, because a frozen file system would outlive a SIGKILL.
//!
//! A power failure freezes the servers, shuts their file systems down without writing anything (`FS_IOC_SHUTDOWN`), kills
//! the servers, and mounts the disks again.

#[cfg_attr(not(target_os = "linux"), path = "unsupported.rs")]
mod linux;
mod throttle;

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

pub(crate) use self::throttle::ServerProcess;
use self::throttle::Throttle;
use crate::capability::Capability;
use crate::error::{Error, Result, io_error};
use crate::wait::{Probe, until};
use parking_lot::Mutex;

/// The size of a disk without one. Its image only occupies what was written.
const DEFAULT_BYTES: u64 = 16 << 30;
/// How long the kernel may take to release a file system after its last use.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// The kind of disk that each node of a cluster has.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DiskSettings {
    /// The size, if it is limited.
    pub(crate) bytes: Option<u64>,
    /// Whether it is a [`BlockDisk`].
    pub(crate) can_fail: bool,
}

impl DiskSettings {
    /// Checks that these disks allow a fault. The error is the reason why not.
    pub(crate) fn allow(self, capability: Capability) -> std::result::Result<(), String> {
        if capability == Capability::FullDisk && self.bytes.is_none() {
            return Err(String::from(
                "the disks of the nodes have no size; set one with `ClusterBuilder::disk_size`",
            ));
        }
        if capability.needs_block_disks() && !self.can_fail {
            return Err(String::from(
                "the cluster was started without disks that can fail; use `lab up --disk-faults`, `disk_faults = \
                 true` in the cluster of a scenario, or `ClusterBuilder::require`",
            ));
        }
        Ok(())
    }
}

/// Checks whether this process can create disks, and slow them down if that is the fault. The error is the reason why not.
pub(crate) fn check_permission(capability: Capability) -> std::result::Result<(), String> {
    linux::check_permission().map_err(|error| {
        format!("this requires the permission to use loop devices and to mount ext4, as root has on Linux 5.8 and later ({error})")
    })?;
    find_mkfs().ok_or("`mkfs.ext4` was not found; install the package e2fsprogs")?;
    if capability == Capability::SlowDisk {
        throttle::check_permission()?;
    }
    Ok(())
}

fn find_mkfs() -> Option<PathBuf> {
    let programs = ["/usr/sbin/mkfs.ext4", "/sbin/mkfs.ext4", "mkfs.ext4"];
    programs.iter().find_map(|name| which::which(name).ok())
}

/// What becomes of the data that was written and not synced when a disk stops working.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unsynced {
    Saved,
    Lost,
}

/// The disk of one node.
#[derive(Debug)]
pub(crate) struct BlockDisk {
    state: Mutex<State>,
    /// The directory of the cluster.
    directory: PathBuf,
    path: PathBuf,
    /// While it is open, the device can't be given to another image.
    device: File,
}

#[derive(Debug)]
struct State {
    throttle: Option<Throttle>,
    /// Not set while the file system is mounted again.
    mount: Option<OwnedFd>,
    has_failed: bool,
}

impl BlockDisk {
    /// Creates an empty disk, with its image in the directory of the cluster.
    pub(crate) async fn create(directory: &Path, bytes: Option<u64>) -> Result<Arc<Self>> {
        let directory = directory.to_owned();
        blocking("creating a disk", move || {
            let image = tempfile::NamedTempFile::new_in(&directory)?;
            image.as_file().set_len(bytes.unwrap_or(DEFAULT_BYTES))?;
            format(image.path())?;
            let (device, path) = linux::attach(image.as_file())?;
            let state = State {
                throttle: None,
                mount: Some(linux::mount(&path)?),
                has_failed: false,
            };
            Ok(Arc::new(Self {
                state: Mutex::new(state),
                directory,
                path,
                device,
            }))
        })
        .await
    }

    /// Returns the path of the device.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.state.lock().has_failed
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.state.lock().throttle.is_some()
    }

    /// Writes everything to the device. A slow disk does that at each write, and a failed one has nothing to write.
    pub(crate) async fn sync(self: Arc<Self>) -> Result<()> {
        blocking("syncing a disk", move || {
            let state = self.state.lock();
            if state.has_failed || state.throttle.is_some() {
                return Ok(());
            }
            linux::sync(&self.root(&state)?)
        })
        .await
    }

    /// Makes every operation fail until the disk is [mounted again](Self::mount_again).
    pub(crate) async fn fail(self: Arc<Self>, unsynced: Unsynced) -> Result<()> {
        blocking("shutting down a file system", move || {
            self.speed_up()?;
            let mut state = self.state.lock();
            if !state.has_failed {
                linux::shut_down(&self.root(&state)?, unsynced == Unsynced::Saved)?;
                state.has_failed = true;
            }
            Ok(())
        })
        .await
    }

    /// Makes every write of a server wait for the device, and limits its bytes per second.
    pub(crate) async fn slow_down(self: Arc<Self>, server: ServerProcess, rate: u64) -> Result<()> {
        blocking("slowing down a disk", move || {
            self.speed_up()?;
            let mut state = self.state.lock();
            let root = self.root(&state)?;
            // Otherwise, the page cache would hide the limit for minutes.
            linux::set_synchronous(&root, true)?;
            // Otherwise, the kernel could write an earlier part of a file after a later one.
            linux::sync(&root)?;
            let device = linux::device_number(&self.device)?;
            match Throttle::start(&self.directory, &device, server, rate) {
                Ok(throttle) => state.throttle = Some(throttle),
                Err(error) => return linux::set_synchronous(&root, false).and(Err(error)),
            }
            Ok(())
        })
        .await
    }

    /// Ends [`Self::slow_down`]. A server that waits for its disk can neither freeze nor exit.
    pub(crate) fn speed_up(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        match state.throttle.take() {
            Some(throttle) => {
                drop(throttle);
                linux::set_synchronous(&self.root(&state)?, false)
            }
            None => Ok(()),
        }
    }

    /// Mounts a failed disk again, as a reboot does. All other mounts of it must be gone.
    pub(crate) async fn mount_again(self: Arc<Self>) -> Result<()> {
        let disk = Arc::clone(&self);
        let unmount = move || {
            disk.state.lock().mount = None;
            Ok(())
        };
        blocking("unmounting a disk", unmount).await?;
        // As long as anything uses the failed file system, a new mount would get the same one.
        let released = until(RELEASE_TIMEOUT, || async {
            match linux::check_unused(&self.path) {
                Ok(()) => Probe::Ready(()),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        let what = format!("the release of {}", self.path.display());
        (released.await).map_err(|timed_out| Error::timed_out(what, timed_out))?;
        blocking("mounting a disk again", move || {
            let mut state = self.state.lock();
            state.mount = Some(linux::mount(&self.path)?);
            state.has_failed = false;
            Ok(())
        })
        .await
    }

    fn root(&self, state: &State) -> io::Result<File> {
        let mount = state.mount.as_ref().ok_or(io::ErrorKind::NotFound)?;
        linux::open_root(mount, &self.device)
    }
}

impl Drop for BlockDisk {
    fn drop(&mut self) {
        // Without this, the last unmount would write all data to an image that is deleted next.
        let mut state = self.state.lock();
        state.throttle = None;
        let _stopped = (self.root(&state)).and_then(|root| linux::shut_down(&root, false));
    }
}

/// Creates a file system in an image.
fn format(image: &Path) -> io::Result<()> {
    let output = Command::new(find_mkfs().ok_or(io::ErrorKind::NotFound)?)
        .args(["-q", "-F", "-b", "4096", "-m", "0", "-E"])
        .arg("lazy_itable_init=1,lazy_journal_init=1,nodiscard")
        .arg(image)
        .stdin(Stdio::null())
        .output()?;
    if output.status.success() {
        return Ok(());
    }
    let reason = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("mkfs.ext4: {}", reason.trim())))
}

/// Runs an operation that waits for a disk.
async fn blocking<T: Send + 'static>(
    what: &str,
    operation: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T> {
    let done = lifeboat_wait::spawn_blocking(operation).await;
    (done.map_err(io::Error::from).flatten()).map_err(io_error(what))
}

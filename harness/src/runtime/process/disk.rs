//! Disks for local processes that can fill up, fail or become read-only.
//!
//! They are file systems in a private mount namespace. The thread that forks the servers creates the namespace,
//! and only the servers inherit it, so that nothing changes for the rest of the machine. The kernel removes the
//! mounts when the thread and the servers are gone. Mounting requires the permissions that root has on Linux.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::error::{Result, io_error};
use crate::runtime::block_disk::{BlockDisk, DiskSettings};

/// The name of the file that fills up a disk. It is next to the store.
const BALLAST: &str = "ballast";
/// How many bytes of it are written at once.
const BALLAST_CHUNK: usize = 1 << 16;

/// The disks of all nodes of a cluster.
#[derive(Debug)]
pub(super) struct Disks {
    /// Runs tasks on the thread that forks the servers.
    thread: Handle,
    /// The directory of the cluster.
    directory: PathBuf,
    pub(super) settings: DiskSettings,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The root directory of the mount namespace, as a path for other threads. `None` until the namespace exists.
    root: Option<PathBuf>,
    /// The mounted disks. Those that can't fail are in memory.
    disks: BTreeMap<PathBuf, Option<Arc<BlockDisk>>>,
    read_only: BTreeSet<PathBuf>,
}

/// Checks whether this process may mount file systems. The error is the reason why not.
pub(super) fn check_mount_permission() -> std::result::Result<(), String> {
    // The namespace disappears with the thread.
    match std::thread::spawn(mounts::create_namespace).join() {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(format!(
            "with local processes, this requires the permission to mount file systems, as root has on Linux ({error})"
        )),
        Err(_) => Err(String::from(
            "the thread that tried to mount a file system panicked",
        )),
    }
}

impl Disks {
    pub(super) fn new(thread: Handle, directory: PathBuf, settings: DiskSettings) -> Self {
        Self {
            thread,
            directory,
            settings,
            state: Mutex::default(),
        }
    }

    /// Whether nodes have disks of their own, instead of directories on that of the machine.
    pub(super) fn exist(&self) -> bool {
        self.settings.bytes.is_some() || self.settings.can_fail
    }

    pub(super) fn block_disk(&self, at: &Path) -> Option<Arc<BlockDisk>> {
        self.state.lock().disks.get(at).cloned().flatten()
    }

    /// Converts a path in the namespace of the servers to one that this process can use.
    pub(super) fn local_path(&self, path: &Path) -> PathBuf {
        match &self.state.lock().root {
            Some(root) => root.join(path.strip_prefix("/").unwrap_or(path)),
            None => path.to_owned(),
        }
    }

    /// Mounts a new disk at a directory, unless it has one or nodes have none.
    pub(super) async fn mount(&self, at: &Path) -> Result<()> {
        if !self.exist() || self.state.lock().disks.contains_key(at) {
            return Ok(());
        }
        fs::create_dir_all(at).map_err(io_error(format!("creating {}", at.display())))?;
        let disk = match self.settings.bytes {
            Some(bytes) if !self.settings.can_fail => {
                let path = at.to_owned();
                let mount = move || mounts::mount_disk(&path, bytes);
                self.run_mount("mounting a disk at", at, mount).await?;
                None
            }
            bytes => {
                let disk = BlockDisk::create(&self.directory, bytes).await?;
                self.mount_device(&disk, at).await?;
                Some(disk)
            }
        };
        self.state.lock().disks.insert(at.to_owned(), disk);
        Ok(())
    }

    async fn mount_device(&self, disk: &BlockDisk, at: &Path) -> Result<()> {
        let (device, path) = (disk.path().to_owned(), at.to_owned());
        let mount = move || mounts::mount_device(&device, &path);
        self.run_mount("mounting a disk at", at, mount).await
    }

    /// Mounts the disk of a stopped server again if it has failed. `store` is on it.
    pub(super) async fn remount_failed(&self, at: &Path, store: &Path) -> Result<()> {
        let Some(disk) = self.block_disk(at).filter(|disk| disk.has_failed()) else {
            return Ok(());
        };
        let is_read_only = self.state.lock().read_only.contains(store);
        self.set_read_only(store, false).await?;
        // The disk stays in the list, so that no empty one takes its place after an error.
        self.unmount_path(at).await?;
        Arc::clone(&disk).mount_again().await?;
        self.mount_device(&disk, at).await?;
        self.set_read_only(store, is_read_only).await
    }

    /// Unmounts a disk, which deletes its content.
    pub(super) async fn unmount(&self, at: &Path) -> Result<()> {
        if !self.state.lock().disks.contains_key(at) {
            return Ok(());
        }
        self.unmount_path(at).await?;
        self.state.lock().disks.remove(at);
        Ok(())
    }

    async fn unmount_path(&self, at: &Path) -> Result<()> {
        let path = at.to_owned();
        let unmount = move || mounts::unmount_path(&path);
        self.run_mount("unmounting the disk at", at, unmount).await
    }

    /// Makes a store read-only or writable for servers that are started later.
    pub(super) async fn set_read_only(&self, store: &Path, read_only: bool) -> Result<()> {
        if self.state.lock().read_only.contains(store) == read_only {
            return Ok(());
        }
        let path = store.to_owned();
        let change = move || {
            if read_only {
                mounts::mount_read_only(&path)
            } else {
                mounts::unmount_path(&path)
            }
        };
        self.run_mount("changing the mount of", store, change)
            .await?;
        let mut state = self.state.lock();
        if read_only {
            state.read_only.insert(store.to_owned());
        } else {
            state.read_only.remove(store);
        }
        Ok(())
    }

    /// Fills up a disk with a file.
    pub(super) fn fill(&self, disk: &Path) -> Result<()> {
        if !self.state.lock().disks.contains_key(disk) {
            // Without the mount, this would fill up the disk of the machine.
            let wiped = io::Error::new(io::ErrorKind::NotFound, "the disk was wiped");
            return Err(io_error(format!("filling {}", disk.display()))(wiped));
        }
        let path = self.local_path(disk).join(BALLAST);
        let filled = File::create(&path).and_then(|mut file| {
            let zeros = vec![0; BALLAST_CHUNK];
            loop {
                match file.write_all(&zeros) {
                    Err(error) if error.kind() == io::ErrorKind::StorageFull => return Ok(()),
                    other => other?,
                }
            }
        });
        filled.map_err(io_error(format!("filling {}", disk.display())))
    }

    /// Deletes the file of [`Disks::fill`].
    pub(super) fn free(&self, disk: &Path) -> Result<()> {
        let path = self.local_path(disk).join(BALLAST);
        match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other.map_err(io_error(format!("removing {}", path.display()))),
        }
    }

    /// Runs a mount operation on the thread that forks the servers. The first call creates the mount namespace.
    async fn run_mount(
        &self,
        doing: &str,
        path: &Path,
        change: impl FnOnce() -> io::Result<()> + Send + 'static,
    ) -> Result<()> {
        let has_namespace = self.state.lock().root.is_some();
        let changed = self.thread.spawn(async move {
            let root = if has_namespace {
                None
            } else {
                mounts::create_namespace()?;
                Some(mounts::namespace_root())
            };
            change().map(|()| root)
        });
        let root = changed
            .await
            .map_err(io::Error::from)
            .flatten()
            .map_err(io_error(format!("{doing} {}", path.display())))?;
        if let Some(root) = root {
            self.state.lock().root = Some(root);
        }
        Ok(())
    }
}

/// The system calls for mounts.
#[cfg(target_os = "linux")]
mod mounts {
    use std::io;
    use std::path::{Path, PathBuf};

    use rustix::mount::{
        MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind, mount_change,
        mount_remount, unmount,
    };
    use rustix::thread::{UnshareFlags, gettid, unshare_unsafe};

    /// Moves the calling thread to a new mount namespace. Its changes are invisible outside.
    #[expect(
        unsafe_code,
        reason = "the compiler cannot verify a change of namespace"
    )]
    pub(super) fn create_namespace() -> io::Result<()> {
        // SAFETY: this only separates the mounts and the working directory of the thread. Open files stay shared.
        unsafe { unshare_unsafe(UnshareFlags::NEWNS) }?;
        let private = MountPropagationFlags::PRIVATE | MountPropagationFlags::REC;
        Ok(mount_change("/", private)?)
    }

    /// Returns the root directory of the calling thread, as a path for other threads.
    pub(super) fn namespace_root() -> PathBuf {
        format!("/proc/self/task/{}/root", gettid().as_raw_nonzero()).into()
    }

    pub(super) fn mount_disk(at: &Path, bytes: u64) -> io::Result<()> {
        let size = std::ffi::CString::new(format!("size={bytes}"))?;
        let options = Some(size.as_c_str());
        Ok(mount("tmpfs", at, "tmpfs", MountFlags::empty(), options)?)
    }

    pub(super) fn mount_device(device: &Path, at: &Path) -> io::Result<()> {
        Ok(mount(device, at, "ext4", MountFlags::empty(), None)?)
    }

    pub(super) fn mount_read_only(path: &Path) -> io::Result<()> {
        mount_bind(path, path)?;
        Ok(mount_remount(
            path,
            MountFlags::BIND | MountFlags::RDONLY,
            "",
        )?)
    }

    pub(super) fn unmount_path(path: &Path) -> io::Result<()> {
        // A process that another thread is starting can have a file of the disk open for a moment.
        Ok(unmount(path, UnmountFlags::DETACH)?)
    }
}

/// Other systems have no mount namespaces.
#[cfg(not(target_os = "linux"))]
mod mounts {
    use std::io;
    use std::path::{Path, PathBuf};

    pub(super) fn create_namespace() -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn namespace_root() -> PathBuf {
        PathBuf::from("/")
    }

    pub(super) fn mount_disk(_at: &Path, _bytes: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn mount_device(_device: &Path, _at: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn mount_read_only(_path: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn unmount_path(_path: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

//! The directory of a cluster. It is removed with the cluster, even if the owner is killed with SIGKILL.
//!
//! There are three ways to remove it:
//!
//! 1. Dropping the [`TempDir`].
//! 2. A watchdog process, if the owner dies without dropping it. The watchdog waits for its standard input to
//!    close.
//! 3. The next [`TempDir`] in the same parent directory, if the watchdog was killed too.
//!
//! A directory that must be kept has a marker file, which all three respect.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use crate::error::{Result, io_error};

/// The prefix of the names of these directories, by which [`remove_abandoned`] finds them.
const PREFIX: &str = "lifeboat-cluster-";
/// The owner holds a lock on this file while it lives.
const LOCK_FILE: &str = "owner.lock";
/// The marker file of a directory that must be kept.
const KEPT_FILE: &str = "KEPT";
/// A directory without a lock file counts as new, and not as abandoned, until it is this old.
const LOCK_GRACE_PERIOD: Duration = Duration::from_secs(60);

/// The name of a link to the control group that slows down a device is this prefix and the number of the device.
pub(crate) const THROTTLE_LINK: &str = "throttle-";

/// Waits until the owner is gone. Then it ends the limits of slow disks, and removes the directory unless it has the marker
/// file. It retries, because dying servers may still write.
const WATCHDOG: &str = r#"
trap '' HUP INT TERM QUIT
while read -r _; do :; done
for link in "$1"/throttle-*; do
    [ -d "$link" ] || continue
    device=${link##*/throttle-}
    echo "$device 0" >"$link/blkio.throttle.write_bps_device"
    echo "$device wbps=max" >"$link/io.max"
done
for link in "$1"/throttle-*; do
    [ -d "$link" ] || continue
    group=$(readlink "$link")
    case $group in /sys/fs/cgroup*/lifeboat-cluster-*) ;; *) continue ;; esac
    tries=0
    while ! rmdir "$group" && [ "$tries" -lt 50 ]; do
        tries=$((tries + 1))
        sleep 0.1
    done
done
[ -e "$1/KEPT" ] && exit 0
tries=0
while [ -e "$1" ] && [ "$tries" -lt 50 ]; do
    rm -rf "$1" 2>/dev/null
    tries=$((tries + 1))
    [ -e "$1" ] && sleep 0.1
done
"#;

/// Writes a file that only its owner can read, such as a configuration with passwords. Copies keep this mode.
pub(crate) fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut options = File::options();
    let options = options.write(true).create(true).truncate(true).mode(0o600);
    options.open(path)?.write_all(text.as_bytes())
}

/// Returns the directory for temporary files: `TMPDIR`, or `/tmp` if the variable is unset or empty.
pub fn temp_dir() -> PathBuf {
    let directory = std::env::temp_dir();
    if directory.as_os_str().is_empty() {
        PathBuf::from("/tmp")
    } else {
        directory
    }
}

/// The directory of a cluster, which is removed when this value is dropped.
#[derive(Debug)]
pub(crate) struct TempDir {
    path: PathBuf,
    /// The locked [`LOCK_FILE`]. The system releases the lock when the process ends.
    _lock: File,
    watchdog: Child,
    keep: bool,
}

impl TempDir {
    /// Removes abandoned directories in `root`, then creates a new one there.
    pub(crate) fn create(root: &Path) -> Result<Self> {
        let failed = |what: &str| io_error(format!("{what} {}", root.display()));
        fs::create_dir_all(root).map_err(failed("creating"))?;
        // The servers and the watchdog have other working directories.
        let root = std::path::absolute(root).map_err(failed("locating"))?;
        remove_abandoned(&root);
        let (watchdog, path) = tempfile::Builder::new()
            .prefix(PREFIX)
            .make_in(&root, create_with_watchdog)
            .and_then(|created| created.keep().map_err(|error| error.error))
            .map_err(failed("creating a directory with a watchdog (/bin/sh) in"))?;
        // If one of the following steps fails, the watchdog's input is closed, and it removes the directory.
        let lock_path = path.join(LOCK_FILE);
        // Lock the file before it gets its name, so that no other process finds it unlocked.
        let unnamed = path.join("owner.lock.new");
        let lock = File::create(&unnamed)
            .and_then(|lock| lock.lock().map(|()| lock))
            .and_then(|lock| fs::rename(&unnamed, &lock_path).map(|()| lock))
            .map_err(io_error(format!("locking {}", lock_path.display())))?;
        Ok(Self {
            path,
            _lock: lock,
            watchdog,
            keep: false,
        })
    }

    /// Returns the path of the directory.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Marks the directory, so that it is never removed.
    pub(crate) fn keep(&mut self) -> Result<()> {
        let marker = self.path.join(KEPT_FILE);
        fs::write(
            &marker,
            "kept for analysis; delete it when no longer needed\n",
        )
        .map_err(io_error(format!("writing {}", marker.display())))?;
        self.keep = true;
        Ok(())
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        if !self.keep && !has_throttle(&self.path) {
            // If this fails, the watchdog retries.
            let _removed = fs::remove_dir_all(&self.path);
        }
        drop(self.watchdog.stdin.take());
        // The watchdog exits when its input is closed. Waiting for it avoids a zombie.
        let _exited = self.watchdog.wait();
    }
}

/// Starts a watchdog, then creates the directory. In this order, a SIGKILL at any moment leaves nothing behind.
fn create_with_watchdog(path: &Path) -> io::Result<Child> {
    use std::os::unix::fs::DirBuilderExt as _;
    let mut watchdog = start_watchdog(path)?;
    // Configurations contain passwords, so only the owner may read them.
    if let Err(error) = DirBuilder::new().mode(0o700).create(path) {
        // The watchdog must not remove a directory that already existed.
        let _killed = watchdog.kill();
        let _reaped = watchdog.wait();
        return Err(error);
    }
    Ok(watchdog)
}

/// Starts the watchdog in its own process group, so that Ctrl-C does not reach it.
fn start_watchdog(path: &Path) -> io::Result<Child> {
    use std::os::unix::process::CommandExt as _;
    // In some environments, PATH is unset or lacks the system tools.
    let mut search = std::env::var_os("PATH").unwrap_or_default();
    search.push(":/usr/bin:/bin");
    Command::new("/bin/sh")
        .arg("-c")
        .arg(WATCHDOG)
        .arg("lifeboat-watchdog")
        .arg(path)
        .current_dir("/")
        .env_clear()
        .env("PATH", search)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
}

/// Removes the directories of this user whose owner is dead. Errors are ignored: the next call retries.
fn remove_abandoned(root: &Path) {
    use std::os::unix::fs::MetadataExt as _;
    let Ok(entries) = fs::read_dir(root) else {
        return;
    };
    let user = rustix::process::geteuid().as_raw();
    for entry in entries.flatten() {
        let is_ours = entry
            .file_name()
            .to_str()
            .is_some_and(|name| name.starts_with(PREFIX))
            // This does not follow symbolic links.
            && entry.metadata().is_ok_and(|meta| meta.is_dir() && meta.uid() == user);
        let path = entry.path();
        if is_ours && !path.join(KEPT_FILE).exists() && is_abandoned(&path) {
            if has_throttle(&path) {
                // Waiting closes its input.
                let _ended = start_watchdog(&path).and_then(|mut watchdog| watchdog.wait());
            }
            let _removed = fs::remove_dir_all(&path);
        }
    }
}

/// Whether the watchdog has to remove the control group of a slow disk.
fn has_throttle(path: &Path) -> bool {
    let mut entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.any(|entry| (entry.file_name().to_string_lossy()).starts_with(THROTTLE_LINK))
}

/// Whether no process holds the directory's lock.
fn is_abandoned(path: &Path) -> bool {
    use std::os::unix::fs::OpenOptionsExt as _;
    // Without this flag, opening a named pipe would block.
    let flags = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    let lock = File::options()
        .read(true)
        .custom_flags(flags)
        .open(path.join(LOCK_FILE));
    match lock {
        Ok(lock) => match lock.try_lock() {
            Ok(()) => true,
            Err(TryLockError::WouldBlock | TryLockError::Error(_)) => false,
        },
        Err(_) => fs::metadata(path)
            .and_then(|meta| meta.modified())
            .is_ok_and(|at| {
                SystemTime::now()
                    .duration_since(at)
                    .is_ok_and(|age| age > LOCK_GRACE_PERIOD)
            }),
    }
}

/// Removes a directory and its content, if it exists.
pub(crate) fn remove_tree(path: &Path) -> Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.map_err(io_error(format!("removing {}", path.display()))),
    }
}

/// Copies a directory tree. Symbolic links are skipped: servers do not create any.
pub(crate) fn copy_tree(from: &Path, to: &Path) -> Result<()> {
    let failed = |what: &str, path: &Path| io_error(format!("{what} {}", path.display()));
    fs::create_dir_all(to).map_err(failed("creating", to))?;
    for entry in fs::read_dir(from).map_err(failed("reading", from))? {
        let entry = entry.map_err(failed("reading", from))?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type().map_err(failed("reading", &source))?;
        if kind.is_dir() {
            copy_tree(&source, &target)?;
        } else if kind.is_file() {
            fs::copy(&source, &target).map_err(failed("copying", &source))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_removes_the_directory_unless_it_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let dropped = TempDir::create(root.path()).unwrap();
        let mut kept = TempDir::create(root.path()).unwrap();
        kept.keep().unwrap();
        let paths = (dropped.path().to_owned(), kept.path().to_owned());
        drop((dropped, kept));
        assert!(!paths.0.exists());
        assert!(paths.1.join(KEPT_FILE).exists());
    }

    #[test]
    fn remove_abandoned_does_not_block_on_a_named_pipe() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join(format!("{PREFIX}x"));
        fs::create_dir(&directory).unwrap();
        let mkfifo = Command::new("mkfifo")
            .arg(directory.join(LOCK_FILE))
            .status();
        assert!(mkfifo.unwrap().success());
        let (done, is_done) = std::sync::mpsc::channel();
        let path = root.path().to_owned();
        std::thread::spawn(move || {
            remove_abandoned(&path);
            done.send(())
        });
        is_done.recv_timeout(Duration::from_secs(10)).unwrap();
    }

    #[test]
    fn remove_abandoned_keeps_owned_and_unrelated_directories() {
        let root = tempfile::tempdir().unwrap();
        let owned = TempDir::create(root.path()).unwrap();
        let abandoned = root.path().join(format!("{PREFIX}abandoned"));
        let unrelated = root.path().join("unrelated");
        for path in [&abandoned, &unrelated] {
            fs::create_dir(path).unwrap();
            fs::write(path.join(LOCK_FILE), "").unwrap();
        }
        remove_abandoned(root.path());
        assert!(owned.path().exists());
        assert!(unrelated.exists());
        assert!(!abandoned.exists());
    }
}

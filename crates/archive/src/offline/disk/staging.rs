//! Creates a directory atomically: its content is written and synced under a hidden name, then it is renamed. The
//! rename is the only commit point.
//!
//! The hidden directory is locked. A later run removes unfinished directories if their process is gone.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde::Serialize;
use serde_json::json;
use tempfile::TempDir;

use super::abandoned::{local_prefix, lock_directory, remove_abandoned};
use super::digest::sha256;
use super::durability::sync_directory;
use crate::files;
use crate::offline::error::{OfflineError, Result};
use crate::{ACCOUNT_FILE, MANIFEST_FILE, METADATA_FILE, ReadCallback};
use lifeboat_files::{PARTIAL_PREFIX, PRIVATE_MODE, SCRATCH_SUFFIX, sync_file};

/// Ends the names from [`Staging::create_transient`], which are scratch directories too.
const TRANSIENT_SUFFIX: &str = ".transient.scratch";

/// The unfinished directories of this process.
static UNFINISHED: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// An unfinished directory. It is removed when dropped, or by the next run if the process was killed.
#[derive(Debug)]
pub struct Staging {
    directory: TempDir,
    target: PathBuf,
    /// The written files that the commit syncs.
    unsynced: Mutex<Vec<(File, PathBuf)>>,
    defers_syncs: bool,
    /// Shows that the process is alive. Absent on file systems without locks.
    _lock: Option<File>,
    _entry: UnfinishedEntry,
}

/// Removes a path from [`UNFINISHED`] when it is dropped.
#[derive(Debug)]
struct UnfinishedEntry(PathBuf);

impl Drop for UnfinishedEntry {
    fn drop(&mut self) {
        forget_unfinished(&self.0);
    }
}

impl Staging {
    /// Checks that a directory can be created at a path. An empty directory may exist there.
    pub fn check_target(target: &Path) -> Result<()> {
        // A broken link counts as existing, because a rename would replace it.
        if fs::symlink_metadata(target).is_ok() && !is_empty_directory(target) {
            let path = target.to_owned();
            return Err(OfflineError::TargetExists { path });
        }
        Ok(())
    }

    /// Creates an unfinished directory for `target`.
    pub fn create(target: &Path) -> Result<Self> {
        Self::check_target(target)?;
        // A directory can replace an empty one, but not a link to it.
        let target = &fs::canonicalize(target).unwrap_or_else(|_| target.to_owned());
        let parent = staging_parent(target);
        fs::create_dir_all(&parent).map_err(OfflineError::io("creating", &parent))?;
        Self::create_in(&parent, target)
    }

    /// Creates an unfinished directory for a `target` that the caller moves away before the commit.
    pub fn create_successor(target: &Path) -> Result<Self> {
        Self::create_in(target.parent().unwrap_or(Path::new(".")), target)
    }

    /// Creates a directory inside `parent` that is never committed. Nothing in it is synced.
    pub fn create_scratch(parent: &Path) -> Result<Self> {
        fs::create_dir_all(parent).map_err(OfflineError::io("creating", parent))?;
        Self::create_with_suffix(parent, parent, SCRATCH_SUFFIX)
    }

    /// Like [`Staging::create_scratch`], for backups from a source whose SHA-256 the caller checks. Their archives are not hashed
    /// again, neither when they are read nor by `replace_messages`, so no backup may leave the directory. Every read still
    /// checks the frames and the records.
    pub fn create_transient(parent: &Path) -> Result<Self> {
        fs::create_dir_all(parent).map_err(OfflineError::io("creating", parent))?;
        Self::create_with_suffix(parent, parent, TRANSIENT_SUFFIX)
    }

    /// Creates an unfinished directory for `target` inside `parent`, which must be on the same file system.
    pub(crate) fn create_in(parent: &Path, target: &Path) -> Result<Self> {
        Self::create_with_suffix(parent, target, "")
    }

    fn create_with_suffix(parent: &Path, target: &Path, suffix: &str) -> Result<Self> {
        // The owner of an unfinished parent has done that. Each of an account's streams would list all others.
        let name = parent.file_name().unwrap_or_default();
        if !name.to_string_lossy().starts_with(PARTIAL_PREFIX) {
            remove_abandoned(parent);
        }
        loop {
            let directory = tempfile::Builder::new()
                .prefix(&local_prefix())
                .suffix(suffix)
                .tempdir_in(parent)
                .map_err(OfflineError::io("creating a directory in", parent))?;
            let lock = lock_directory(directory.path());
            // Another process may have removed it before it was locked.
            let is_removed = matches!(lock, Err(TryLockError::WouldBlock))
                || fs::symlink_metadata(directory.path()).is_err();
            if !is_removed {
                change_unfinished(|paths| paths.push(directory.path().to_owned()));
                return Ok(Self {
                    _entry: UnfinishedEntry(directory.path().to_owned()),
                    directory,
                    target: target.to_owned(),
                    unsynced: Mutex::default(),
                    defers_syncs: false,
                    _lock: lock.ok(),
                });
            }
        }
    }

    /// Returns the path of the unfinished directory.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Leaves the syncs of [`Staging::write_json`] to the commit, which must not be [`commit_directory`] then.
    #[must_use]
    pub fn with_deferred_syncs(mut self) -> Self {
        self.defers_syncs = true;
        self
    }

    /// Writes and syncs a new JSON file, and returns its SHA-256.
    pub fn write_json(&self, name: &str, value: &impl Serialize) -> Result<String> {
        let path = self.path().join(name);
        let text = to_json(&path, value)?;
        let file = File::create_new(&path)
            .and_then(|mut file| file.write_all(&text).map(|()| file))
            .map_err(OfflineError::io("writing", &path))?;
        if self.defers_syncs {
            self.sync_at_commit(file, path);
        } else {
            sync_file(&file, &path).map_err(OfflineError::io("writing", &path))?;
        }
        Ok(sha256(&text))
    }

    /// Takes a written file, so that the caller does not wait for the disk now.
    pub fn sync_at_commit(&self, file: File, path: PathBuf) {
        self.unsynced.lock().push((file, path));
    }

    /// Writes `backup.json`, from which the `nats` CLI reads the stream's configuration and state.
    pub fn write_metadata(
        &self,
        config: &impl Serialize,
        state: &impl Serialize,
    ) -> Result<String> {
        self.write_json(METADATA_FILE, &json!({ "config": config, "state": state }))
    }

    /// Renames the directory to its target: see [`commit_directory`]. `on_read` is called once before, and can
    /// still cancel the operation by returning an error.
    pub fn commit(self, on_read: Option<&ReadCallback>) -> Result<()> {
        if let Some(on_read) = on_read {
            on_read(0).map_err(OfflineError::io("creating", &self.target))?;
        }
        self.sync()?.rename()?.sync()
    }

    /// Begins a commit in steps, for callers that wait for the disk in other threads.
    pub fn sync(mut self) -> Result<SyncedStaging> {
        let unsynced = std::mem::take(&mut self.unsynced).into_inner();
        for (file, path) in unsynced {
            sync_file(&file, &path).map_err(OfflineError::io("writing", &path))?;
        }
        sync_directory(self.path()).map(|()| SyncedStaging(self))
    }
}

/// An unfinished directory whose files and entries are on the disk.
#[derive(Debug)]
pub struct SyncedStaging(Staging);

impl SyncedStaging {
    pub fn rename(self) -> Result<RenamedStaging> {
        let Self(staging) = self;
        if !forget_unfinished(staging.path()) {
            let interrupted = io::ErrorKind::Interrupted.into();
            return Err(OfflineError::io("creating", &staging.target)(interrupted));
        }
        let parent = rename_directory(staging.path(), &staging.target)?;
        // The directory was renamed, so dropping it must not remove anything.
        let _renamed = staging.directory.keep();
        Ok(RenamedStaging { parent })
    }
}

/// A directory whose name can still be lost in a power failure.
#[derive(Debug)]
#[must_use]
pub struct RenamedStaging {
    parent: PathBuf,
}

impl RenamedStaging {
    pub fn sync(self) -> Result<()> {
        sync_directory(&self.parent)
    }
}

/// Removes the unfinished directories of this process, before it exits while other threads still write. A thread that
/// waits for a slow disk can't do that itself.
pub fn remove_unfinished() {
    for path in change_unfinished(std::mem::take) {
        let _removed = fs::remove_dir_all(path);
    }
}

/// Whether a path is in a [transient directory](Staging::create_transient) of this process.
pub(crate) fn is_transient(path: &Path) -> bool {
    // Only the random name is compared, because the path can have been resolved.
    let name = path
        .iter()
        .find(|name| name.to_string_lossy().ends_with(TRANSIENT_SUFFIX));
    name.is_some_and(|name| {
        change_unfinished(|directories| {
            directories
                .iter()
                .any(|directory| directory.ends_with(name))
        })
    })
}

/// Returns `false` if the directory was removed by [`remove_unfinished`].
fn forget_unfinished(path: &Path) -> bool {
    change_unfinished(|paths| {
        let index = paths.iter().position(|unfinished| unfinished == path);
        index.map(|index| paths.swap_remove(index)).is_some()
    })
}

fn change_unfinished<T>(change: impl FnOnce(&mut Vec<PathBuf>) -> T) -> T {
    change(&mut UNFINISHED.lock())
}

fn to_json(path: &Path, value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec_pretty(value)
        .map_err(|error| OfflineError::io("writing", path)(error.into()))
}

/// Replaces a JSON file atomically and returns the SHA-256 of the new content.
pub(crate) fn replace_json(path: &Path, value: &impl Serialize) -> Result<String> {
    let directory = path.parent().unwrap_or(Path::new("."));
    let text = to_json(path, value)?;
    lifeboat_files::write_atomically(path, &text, PRIVATE_MODE)
        .map_err(OfflineError::io("writing", path))?;
    sync_directory(directory)?;
    Ok(sha256(&text))
}

/// Returns the path of the unfinished directory for `target` that a later run can resume.
pub fn resumable_path(target: &Path) -> PathBuf {
    let name = target.file_name().unwrap_or_default().to_string_lossy();
    staging_parent(target).join(format!("{PARTIAL_PREFIX}-{name}"))
}

/// Returns the directory that contains the unfinished one: the parent of the target, or the target itself if a
/// volume is mounted there, because a mount point can't be replaced by a rename.
fn staging_parent(target: &Path) -> PathBuf {
    let parent = target.parent().filter(|path| !path.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    let devices = [target, parent].map(|path| fs::metadata(path).ok().map(|file| file.dev()));
    match devices {
        [Some(inner), Some(outer)] if inner != outer => target.to_owned(),
        _ => parent.to_owned(),
    }
}

/// Whether a directory is empty. Unfinished backups and entries such as `lost+found` are ignored.
fn is_empty_directory(path: &Path) -> bool {
    let Ok(entries) = files::list(path) else {
        return false;
    };
    entries.iter().all(|entry| {
        files::is_system_entry(&entry.path())
            || entry
                .file_name()
                .to_string_lossy()
                .starts_with(PARTIAL_PREFIX)
    })
}

/// Renames an unfinished directory to its target, which must not exist or be empty. The content has to be synced
/// already. The directory's entries are synced before the rename and the parent after it, so that a power loss
/// leaves a complete backup or none.
pub fn commit_directory(unfinished: &Path, target: &Path) -> Result<()> {
    sync_directory(unfinished)?;
    sync_directory(&rename_directory(unfinished, target)?)
}

/// Returns the directory that has to be synced afterwards.
fn rename_directory(unfinished: &Path, target: &Path) -> Result<PathBuf> {
    let parent = staging_parent(target);
    if parent == target {
        move_entries(unfinished, target)?;
    } else if !is_empty_directory(target) {
        rename_new(unfinished, target)?;
    } else if files::list(target).is_ok_and(|ignored| !ignored.is_empty()) {
        move_entries(unfinished, target)?;
        sync_directory(target)?;
    } else {
        // Replaces the empty directory. Fails if another process has created files in it.
        fs::rename(unfinished, target).map_err(OfflineError::io("creating", target))?;
    }
    Ok(parent)
}

/// Moves all files into a directory that a rename can't replace: a mount point, or one with entries such as
/// `lost+found`. The files that prove the backup complete are moved last.
fn move_entries(from: &Path, to: &Path) -> Result<()> {
    let mut entries = files::list(from).map_err(OfflineError::io("reading", from))?;
    entries.retain(|entry| !files::is_system_entry(&entry.path()));
    // With a fixed order, the second of two processes fails before it has moved a file.
    entries.sort_by_cached_key(|entry| {
        let name = entry.file_name();
        (name == MANIFEST_FILE || name == ACCOUNT_FILE, name)
    });
    for entry in entries {
        rename_new(&entry.path(), &to.join(entry.file_name()))?;
    }
    fs::remove_dir_all(from).map_err(OfflineError::io("removing", from))
}

/// Renames a file or directory. Fails if the target exists, even if it is an empty directory.
fn rename_new(from: &Path, to: &Path) -> Result<()> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        use rustix::io::Errno;
        match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
            Ok(()) => return Ok(()),
            Err(Errno::EXIST) => {
                let path = to.to_owned();
                return Err(OfflineError::TargetExists { path });
            }
            // The file system does not support the flag.
            Err(Errno::INVAL | Errno::NOSYS) => {}
            Err(error) => return Err(OfflineError::io("creating", to)(error.into())),
        }
    }
    fs::rename(from, to).map_err(OfflineError::io("creating", to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_directory_takes_no_memory() {
        let parent = tempfile::tempdir().unwrap();
        let staging = Staging::create(&parent.path().join("a")).unwrap();
        let path = staging.path().to_owned();
        drop(staging);
        assert!(!forget_unfinished(&path));
    }

    #[test]
    fn directories_of_killed_processes_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let path = |name: &str| parent.path().join(name);
        let running = Staging::create(&path("a")).unwrap();
        let killed = format!("{}killed", local_prefix());
        fs::create_dir(path(&killed)).unwrap();
        fs::create_dir(path(".lifeboat-partial.elsewhere.x")).unwrap();
        fs::create_dir(path(".lifeboat-partial-account")).unwrap();
        let next = Staging::create(&path("b")).unwrap();
        assert!(running.path().exists() && next.path().exists());
        assert!(!path(&killed).exists());
        assert!(
            path(".lifeboat-partial.elsewhere.x").exists(),
            "may be in use"
        );
        assert!(path(".lifeboat-partial-account").exists(), "can be resumed");
    }

    #[test]
    fn only_a_living_directory_is_transient() {
        let parent = tempfile::tempdir().unwrap();
        let plain = Staging::create_scratch(parent.path()).unwrap();
        let transient = Staging::create_transient(parent.path()).unwrap();
        let archive = transient.path().join("ORDERS/stream.tar.s2");
        assert!(is_transient(&archive));
        assert!(!is_transient(&plain.path().join("stream.tar.s2")));
        assert!(!is_transient(&parent.path().join("stream.tar.s2")));
        assert!(lifeboat_files::is_scratch(&archive));
        drop(transient);
        assert!(!is_transient(&archive));
    }
}

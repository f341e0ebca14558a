//! Finds and removes the unfinished directories of killed processes. A living process holds a lock on its own.

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::Duration;

use rustix::fs::OFlags;

use crate::files;

/// Prefix of unfinished directories that can't be resumed.
const TEMPORARY_PREFIX: &str = ".lifeboat-partial.";

/// Unfinished directories of other machines are removed if nothing was written to them for this long.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3600);

/// Returns the prefix of the unfinished directories of this machine.
pub(super) fn local_prefix() -> String {
    format!("{TEMPORARY_PREFIX}{}.", boot_id())
}

/// Removes the unfinished directories of killed processes. Directories that can't be locked or removed stay for
/// the next run.
pub fn remove_abandoned(parent: &Path) {
    let user = rustix::process::geteuid();
    let local_prefix = local_prefix();
    for entry in files::list(parent).unwrap_or_default() {
        let name = entry.file_name();
        // `extract`, run as root, may leave directories that already belong to the server's user.
        let is_ours = name.to_string_lossy().starts_with(TEMPORARY_PREFIX)
            && entry.metadata().is_ok_and(|metadata| {
                metadata.is_dir() && (user.is_root() || metadata.uid() == user.as_raw())
            });
        if !is_ours {
            continue;
        }
        // On network file systems, the locks of other machines may be invisible.
        let path = entry.path();
        let is_local = name.to_string_lossy().starts_with(&local_prefix);
        if (is_local || is_old(&path))
            && let Ok(_lock) = lock_directory(&path)
        {
            let _removed = fs::remove_dir_all(path);
        }
    }
}

/// Returns a part of the boot ID, which changes with every start of the machine. Empty on systems without one.
fn boot_id() -> String {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.chars().take_while(|c| *c != '-').collect()
}

/// Whether nothing was written to a directory for [`ABANDONED_AFTER`].
fn is_old(directory: &Path) -> bool {
    let is_unmodified = |path: &Path| {
        let modified = fs::symlink_metadata(path).and_then(|metadata| metadata.modified());
        modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > ABANDONED_AFTER))
    };
    is_unmodified(directory)
        && files::list(directory)
            .is_ok_and(|entries| entries.iter().all(|entry| is_unmodified(&entry.path())))
}

/// Locks a directory until the returned file is dropped.
pub fn lock_directory(path: &Path) -> std::result::Result<File, TryLockError> {
    let flags = (OFlags::DIRECTORY | OFlags::NOFOLLOW).bits().cast_signed();
    let directory = File::options()
        .read(true)
        .custom_flags(flags)
        .open(path)
        .map_err(TryLockError::Error)?;
    directory.try_lock()?;
    Ok(directory)
}

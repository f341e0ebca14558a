//! Recognizes the directories of backups, repositories and stores.

use std::fs::{self, DirEntry};
use std::io;
use std::path::{Path, PathBuf};

use crate::BackupLayout;

/// A directory that every new ext4 file system contains.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

/// The configuration that a server has written in its store, and has not yet renamed to `meta.inf`.
pub(crate) const STAGED_CONFIG: &str = "meta.inf.new";

/// What file systems, storage appliances and desktops add to the directories of users.
const SYSTEM_ENTRIES: [&str; 27] = [
    LOST_AND_FOUND,
    // Synology
    "@eaDir",
    "@tmp",
    "#recycle",
    "#snapshot",
    // QNAP
    "@Recycle",
    "@Recently-Snapshot",
    ".@__thumb",
    // NetApp, Snapper, Syncthing
    ".snapshot",
    "~snapshot",
    ".snapshots",
    ".stfolder",
    // Windows
    "$RECYCLE.BIN",
    "RECYCLER",
    "System Volume Information",
    "Thumbs.db",
    "desktop.ini",
    // macOS
    "__MACOSX",
    ".DS_Store",
    ".AppleDouble",
    ".fseventsd",
    ".Spotlight-V100",
    ".TemporaryItems",
    ".Trashes",
    "Network Trash Folder",
    // Linux desktops
    ".directory",
    ".Trash",
];

pub(crate) fn list(directory: &Path) -> io::Result<Vec<DirEntry>> {
    fs::read_dir(directory)?.collect()
}

/// Whether a directory has any file of a stream's backup, or is a stream's directory from a store.
pub(crate) fn has_stream(directory: &Path) -> bool {
    let layout = BackupLayout::at(directory);
    let files = [layout.metadata(), layout.manifest()];
    files.iter().any(|file| file.is_file())
        || has_stored_config(directory)
        || !layout.formats().is_empty()
}

/// Whether a directory has the configuration of a stream or a consumer, as in a server's store.
pub fn has_stored_config(directory: &Path) -> bool {
    directory.join("meta.inf").is_file() || directory.join(STAGED_CONFIG).is_file()
}

/// Returns the account, if a directory is at `<account>/streams/<stream>`, and its own name.
pub(crate) fn names_in_store(directory: &Path) -> (Option<String>, String) {
    let path = directory
        .canonicalize()
        .unwrap_or_else(|_| directory.to_owned());
    let mut names = path
        .ancestors()
        .filter_map(Path::file_name)
        .map(|name| name.to_string_lossy().into_owned());
    let stream = names.next().unwrap_or_default();
    let account = names
        .next()
        .filter(|parent| parent == "streams")
        .and_then(|_| names.next());
    (account, stream)
}

/// Whether a directory is a repository of restore points, which has no ordinary backup.
pub fn is_repository(path: &Path) -> bool {
    path.join("repository.json").is_file() && !has_stream(path)
}

/// Whether a directory is a repository of all accounts of a system.
pub fn is_system_repository(path: &Path) -> bool {
    is_repository(&path.join("system"))
}

/// Whether a directory is the backup of all accounts of a system.
pub fn is_system_backup(path: &Path) -> bool {
    path.join(crate::layout::SYSTEM_FILE).exists()
}

/// Whether a file system, a storage appliance or a desktop created a file or directory, such as `lost+found` or
/// `@eaDir`. Streams and consumers can have some of these names, so the content counts too.
pub fn is_system_entry(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_listed = SYSTEM_ENTRIES
        .iter()
        .any(|entry| entry.eq_ignore_ascii_case(&name));
    (is_listed || name.starts_with(".Trash-")) && !has_stream(path)
}

/// Returns the path of a file inside a directory, with all symbolic links resolved.
///
/// # Errors
/// Returns the system's error, or [`io::ErrorKind::PermissionDenied`] if a link leads out of the directory.
pub fn resolve_inside(directory: &Path, name: impl AsRef<Path>) -> io::Result<PathBuf> {
    let path = directory.join(name).canonicalize()?;
    if path.starts_with(directory.canonicalize()?) {
        Ok(path)
    } else {
        let reason = "it links to a file outside of the directory";
        Err(io::Error::new(io::ErrorKind::PermissionDenied, reason))
    }
}

/// Creates a named pipe with a program, because rustix has no function for it on macOS.
#[cfg(test)]
pub(crate) fn create_pipe(path: &Path) {
    let status = std::process::Command::new("mkfifo").arg(path).status();
    assert!(status.is_ok_and(|status| status.success()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolve_inside_rejects_links_out_of_the_directory() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("root");
        std::fs::create_dir(&root).unwrap();
        std::fs::write(root.join("inner"), "").unwrap();
        std::fs::write(directory.path().join("outer"), "").unwrap();
        for (link, target) in [("in", "inner"), ("out", "../outer")] {
            std::os::unix::fs::symlink(target, root.join(link)).unwrap();
        }
        assert!(resolve_inside(&root, "in").is_ok());
        let error = resolve_inside(&root, "out").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
    }
}

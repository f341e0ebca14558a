//! Reads files that another person may have prepared. Their size is limited, and those of backups have to be regular files.
//!
//! Also replaces files atomically.

use std::fs::{self, DirEntry, File, OpenOptions, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use serde::de::DeserializeOwned;

use crate::BackupLayout;

/// Prefix of the names of unfinished directories.
pub const PARTIAL_PREFIX: &str = ".lifeboat-partial";
/// Ends the name of an unfinished directory that is never committed.
pub(crate) const SCRATCH_SUFFIX: &str = ".scratch";

/// The mode of a file that only its owner can read.
pub const PRIVATE_MODE: u32 = 0o600;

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

/// Maximum size of a document. Even the consumers of a large account need less.
const MAX_DOCUMENT_BYTES: u64 = 256 << 20;
const MAX_SETTINGS_BYTES: u64 = 16 << 20;

/// Opens a regular file. Pipes and devices are rejected without waiting for them.
///
/// # Errors
/// Returns the system's error, or [`io::ErrorKind::InvalidInput`] if the path is not a regular file.
pub fn open(path: &Path) -> io::Result<File> {
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(flags)
        .open(path)?;
    if file.metadata()?.is_file() {
        Ok(file)
    } else {
        let reason = "expected a regular file";
        Err(io::Error::new(io::ErrorKind::InvalidInput, reason))
    }
}

/// Reads a document into memory.
///
/// # Errors
/// Returns the errors of [`open`], and [`io::ErrorKind::FileTooLarge`] for files larger than 256 MiB.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    read_up_to(path, MAX_DOCUMENT_BYTES)
}

/// Reads settings or keys that the user names. They can come through a pipe, such as from a secret store.
///
/// # Errors
/// Returns the system's error, or [`io::ErrorKind::FileTooLarge`] after 16 MiB.
pub fn read_settings(path: &Path) -> io::Result<Vec<u8>> {
    read_settings_from(File::open(path)?)
}

/// Reads settings from an open file.
///
/// # Errors
/// Returns the system's error, or [`io::ErrorKind::FileTooLarge`] after 16 MiB.
pub fn read_settings_from(file: File) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    let mut file = file.take(MAX_SETTINGS_BYTES + 1);
    if file.read_to_end(&mut content)? as u64 > MAX_SETTINGS_BYTES {
        let reason = format!(
            "it is larger than {} MiB; check the path",
            MAX_SETTINGS_BYTES >> 20
        );
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
    }
    Ok(content)
}

/// Reads and parses a JSON document. Also returns its text, for digests.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<(T, Vec<u8>)> {
    let text = read(path)?;
    Ok((serde_json::from_slice(&text)?, text))
}

/// Reads a file into memory.
///
/// # Errors
/// Returns the errors of [`open`], and [`io::ErrorKind::FileTooLarge`] for larger files.
pub(crate) fn read_up_to(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut file = open(path)?;
    if file.metadata()?.len() > max_bytes {
        let reason = format!("expected at most {} MiB", max_bytes >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
    }
    let mut content = Vec::new();
    file.read_to_end(&mut content)?;
    Ok(content)
}

/// Creates or replaces a file. Readers find either the old content or all of the new content, also after a power failure.
///
/// # Errors
/// Returns the system's error.
pub fn write_atomically(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut file = tempfile::Builder::new()
        .prefix(PARTIAL_PREFIX)
        .tempfile_in(path.parent().unwrap_or(Path::new(".")))
        // Only the kind: the message would contain the temporary name.
        .map_err(|error| error.kind())?;
    file.as_file()
        .set_permissions(Permissions::from_mode(mode))?;
    file.as_file_mut().write_all(content)?;
    sync_file(file.as_file(), path)?;
    file.persist(path)?;
    Ok(())
}

/// Whether a path is in a scratch directory.
pub fn is_scratch(path: &Path) -> bool {
    let mut names = path.iter().map(|name| name.to_string_lossy());
    names.any(|name| name.starts_with(PARTIAL_PREFIX) && name.ends_with(SCRATCH_SUFFIX))
}

/// Syncs a file through the handle that wrote it. Another handle can miss a failed write.
pub(crate) fn sync_file(file: &File, path: &Path) -> io::Result<()> {
    if is_scratch(path) {
        return Ok(());
    }
    file.sync_all()
}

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
    fn read_rejects_pipes_and_large_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let error_kind = |name: &str| read(&path(name)).unwrap_err().kind();
        create_pipe(&path("pipe"));
        assert_eq!(error_kind("pipe"), io::ErrorKind::InvalidInput);
        let sparse = File::create(path("sparse")).unwrap();
        sparse.set_len(10 << 30).unwrap();
        assert_eq!(error_kind("sparse"), io::ErrorKind::FileTooLarge);
        std::fs::write(path("text"), "text").unwrap();
        assert_eq!(read(&path("text")).unwrap(), b"text");
    }

    #[test]
    fn write_atomically_replaces_content_and_mode() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        for (content, mode) in [("longer content", 0o644), ("new", PRIVATE_MODE)] {
            write_atomically(&path, content.as_bytes(), mode).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), content);
            assert_eq!(
                fs::metadata(&path).unwrap().permissions().mode() & 0o777,
                mode
            );
        }
        assert_eq!(list(directory.path()).unwrap().len(), 1);
    }

    #[test]
    fn only_paths_in_scratch_directories_are_exempt() {
        let is_exempt = |path: &str| is_scratch(Path::new(path));
        assert!(is_exempt(
            "/tmp/.lifeboat-partial.1.x.scratch/ORDERS/backup.json"
        ));
        assert!(!is_exempt("/backups/.lifeboat-partial.1.x/backup.json"));
        assert!(!is_exempt("/backups/monday.scratch/ORDERS"));
    }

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

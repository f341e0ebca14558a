//! Reads files that another person may have prepared, and replaces files atomically. Only the crates of Lifeboat use it.
//!
//! The size of each file is limited, and those of backups have to be regular files.

use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use rustix::fs::OFlags;
use serde::de::DeserializeOwned;

/// Prefix of the names of unfinished directories.
pub const PARTIAL_PREFIX: &str = ".lifeboat-partial";
/// Ends the name of an unfinished directory that is never committed.
pub const SCRATCH_SUFFIX: &str = ".scratch";
/// The mode of a file that only its owner can read.
pub const PRIVATE_MODE: u32 = 0o600;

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
pub fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<(T, Vec<u8>)> {
    let text = read(path)?;
    Ok((serde_json::from_slice(&text)?, text))
}

/// Reads a file into memory.
///
/// # Errors
/// Returns the errors of [`open`], and [`io::ErrorKind::FileTooLarge`] for larger files.
pub fn read_up_to(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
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
pub fn sync_file(file: &File, path: &Path) -> io::Result<()> {
    if is_scratch(path) {
        return Ok(());
    }
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    #[test]
    fn read_rejects_pipes_and_large_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let error_kind = |name: &str| read(&path(name)).unwrap_err().kind();
        let created = Command::new("mkfifo").arg(path("pipe")).status();
        assert!(created.unwrap().success());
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
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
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
}

//! A server binary with its version and digest.

use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use ring::digest;
use semver::Version;
use serde::{Deserialize, Serialize};

use super::version::parse_version;
use crate::error::BinaryError;

/// Where a binary was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ServerSource {
    /// At a path that the user specified.
    Explicit,
    /// In the cache.
    Cache,
    /// On `PATH`.
    Path,
    /// It was downloaded by this call.
    Download,
    /// In a container image. The path of the binary is the name of the image, and its digest is that of the image.
    Image,
}

/// A server binary and its identity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerBinary {
    /// The executable file.
    pub path: PathBuf,
    /// The version, as printed by `nats-server --version`.
    pub version: Version,
    /// The SHA-256 digest of the file, in hexadecimal.
    pub sha256: String,
    /// Where the binary was found.
    pub source: ServerSource,
}

impl fmt::Display for ServerBinary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "nats-server {}", self.version)
    }
}

/// The path of a file, its inode, and when it was last changed, in seconds and nanoseconds.
type FileState = (PathBuf, u64, i64, i64);

/// The binaries that this process has identified. Hundreds of drills use the same few.
static IDENTIFIED: Mutex<Vec<(FileState, ServerBinary)>> = Mutex::new(Vec::new());

/// Runs a file with `--version` and computes its digest, unless it is the same file as last time.
pub(super) fn identify(path: &Path, source: ServerSource) -> Result<ServerBinary, BinaryError> {
    let state = file_state(path).map_err(|error| BinaryError::Unusable {
        path: path.to_owned(),
        reason: error.to_string(),
    })?;
    if let Some(server) = find_identified(&state) {
        return Ok(ServerBinary { source, ..server });
    }
    let server = examine(&state.0, source)?;
    let mut identified = IDENTIFIED.lock().unwrap_or_else(PoisonError::into_inner);
    identified.push((state, server.clone()));
    Ok(server)
}

fn file_state(path: &Path) -> io::Result<FileState> {
    let path = path.canonicalize()?;
    let file = fs::metadata(&path)?;
    Ok((path, file.ino(), file.ctime(), file.ctime_nsec()))
}

fn find_identified(state: &FileState) -> Option<ServerBinary> {
    let identified = IDENTIFIED.lock().unwrap_or_else(PoisonError::into_inner);
    let mut identified = identified.iter();
    let (_, server) = identified.find(|(known, _)| known == state)?;
    Some(server.clone())
}

fn examine(path: &Path, source: ServerSource) -> Result<ServerBinary, BinaryError> {
    let unusable = |reason: String| BinaryError::Unusable {
        path: path.to_owned(),
        reason,
    };
    let output = Command::new(path)
        .arg("--version")
        .output()
        .map_err(|error| unusable(error.to_string()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text
        .trim()
        .strip_prefix("nats-server: ")
        .and_then(|version| parse_version(version).ok())
        .ok_or_else(|| unusable(format!("`--version` printed {:?}", text.trim())))?;
    let sha256 = sha256_of(path).map_err(|error| unusable(error.to_string()))?;
    Ok(ServerBinary {
        path: path.to_owned(),
        version,
        sha256,
        source,
    })
}

/// Returns the SHA-256 digest of a file, in hexadecimal. That of a known binary is not computed again.
pub(super) fn sha256_of(path: &Path) -> io::Result<String> {
    match find_identified(&file_state(path)?) {
        Some(server) => Ok(server.sha256),
        None => Ok(sha256(&fs::read(path)?)),
    }
}

/// Returns the SHA-256 digest of data, in hexadecimal.
pub(crate) fn sha256(data: &[u8]) -> String {
    let digest = digest::digest(&digest::SHA256, data);
    let bytes = digest.as_ref().iter();
    bytes.map(|byte| format!("{byte:02x}")).collect()
}

//! A server binary with its version and digest.

use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use parking_lot::Mutex;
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

/// What this process has found out about files. Hundreds of drills use the same few binaries.
struct Memo<T>(Mutex<Vec<(FileState, T)>>);

static BINARIES: Memo<ServerBinary> = Memo(Mutex::new(Vec::new()));
/// The cache checks a digest before it runs the file, and the identity of the binary needs it again.
static DIGESTS: Memo<String> = Memo(Mutex::new(Vec::new()));

impl<T: Clone> Memo<T> {
    fn get_or_compute<E>(
        &self,
        state: FileState,
        compute: impl FnOnce(&Path) -> Result<T, E>,
    ) -> Result<T, E> {
        let lock = || self.0.lock();
        if let Some((_, known)) = lock().iter().find(|(own, _)| *own == state) {
            return Ok(known.clone());
        }
        let value = compute(&state.0)?;
        lock().push((state, value.clone()));
        Ok(value)
    }
}

/// Runs a file with `--version` and computes its digest, unless it is the same file as last time.
pub(super) fn identify(path: &Path, source: ServerSource) -> Result<ServerBinary, BinaryError> {
    let state = file_state(path).map_err(|error| BinaryError::Unusable {
        path: path.to_owned(),
        reason: error.to_string(),
    })?;
    let server = BINARIES.get_or_compute(state, |path| examine(path, source))?;
    Ok(ServerBinary { source, ..server })
}

fn file_state(path: &Path) -> io::Result<FileState> {
    let path = path.canonicalize()?;
    let file = fs::metadata(&path)?;
    Ok((path, file.ino(), file.ctime(), file.ctime_nsec()))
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

/// Returns the SHA-256 digest of a file, in hexadecimal. That of an unchanged file is not computed again.
pub(super) fn sha256_of(path: &Path) -> io::Result<String> {
    DIGESTS.get_or_compute(file_state(path)?, |path| Ok(sha256(&fs::read(path)?)))
}

/// Returns the SHA-256 digest of data, in hexadecimal.
pub(crate) fn sha256(data: &[u8]) -> String {
    let digest = digest::digest(&digest::SHA256, data);
    let bytes = digest.as_ref().iter();
    bytes.map(|byte| format!("{byte:02x}")).collect()
}

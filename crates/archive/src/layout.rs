//! The formats of archives, and the files in a stream's backup.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// Configuration and state of the stream, as the server sent them: `{"config":…,"state":…}`.
pub(crate) const METADATA_FILE: &str = "backup.json";
/// The manifest. It is written last, and the `nats` CLI ignores it.
pub const MANIFEST_FILE: &str = "lifeboat.json";
/// Consumers that the archive does not contain, or not with their full state.
pub(crate) const CONSUMERS_FILE: &str = "lifeboat-consumers.json";
/// The manifest of an account's backup. It is stored in the directory of one stream, because the `nats` CLI
/// rejects account backups that contain anything but streams.
pub(crate) const ACCOUNT_FILE: &str = "lifeboat-account.json";
/// The record of a backup of all accounts.
pub(crate) const SYSTEM_FILE: &str = "lifeboat-system.json";

/// What an account had when its backup began. Only an unfinished backup has this file.
pub const START_FILE: &str = "lifeboat-start.json";
/// The archive of an unfinished backup, while the server sends it.
pub const RECEIVED_FILE: &str = "received.s2";

/// The format of an archive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ArchiveFormat {
    /// A tar of block files. Servers up to 2.14 write it, and all servers restore it.
    #[default]
    Block,
    /// The message archive (`NATSARC1`). Servers write and restore it from 2.15 on.
    Message,
}

impl fmt::Display for ArchiveFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Block => "block archive (tar)",
            Self::Message => "message archive (NATSARC1)",
        })
    }
}

impl ArchiveFormat {
    /// Returns the file name that the `nats` CLI gives to the archive.
    pub fn file_name(self) -> &'static str {
        match self {
            Self::Block => "stream.tar.s2",
            Self::Message => "stream.arc.s2",
        }
    }
}

/// The paths of the files in a stream's backup.
#[derive(Debug, Clone)]
pub struct BackupLayout {
    directory: PathBuf,
}

impl BackupLayout {
    /// Returns the paths of a backup in `directory`.
    pub fn at(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
        }
    }

    /// Returns the directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the path of `backup.json`.
    pub fn metadata(&self) -> PathBuf {
        self.directory.join(METADATA_FILE)
    }

    /// Returns the path of the manifest.
    pub fn manifest(&self) -> PathBuf {
        self.directory.join(MANIFEST_FILE)
    }

    /// Returns the path of the consumers that were saved beside the archive.
    pub fn consumers(&self) -> PathBuf {
        self.directory.join(CONSUMERS_FILE)
    }

    /// Returns the path of the archive in a format.
    pub fn archive(&self, format: ArchiveFormat) -> PathBuf {
        self.directory.join(format.file_name())
    }

    /// Returns the formats of the existing archives. A sound backup has exactly one.
    pub fn formats(&self) -> Vec<ArchiveFormat> {
        [ArchiveFormat::Block, ArchiveFormat::Message]
            .into_iter()
            .filter(|format| self.archive(*format).is_file())
            .collect()
    }
}

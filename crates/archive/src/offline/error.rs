//! Errors of the operations on backups.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use crate::ArchiveError;

/// The result of an operation on a backup.
pub type Result<T, E = OfflineError> = std::result::Result<T, E>;

/// An operation on a backup failed.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The target of the operation exists.
    #[error("{} already exists and is not overwritten", path.display())]
    TargetExists {
        /// The target.
        path: PathBuf,
    },
    /// The backup does not exist.
    #[error("{} does not exist", path.display())]
    NotFound {
        /// The path that was given.
        path: PathBuf,
    },
    /// The path is not a backup, or an incomplete one.
    #[error("{} is not a complete backup: {reason}", path.display())]
    NotABackup {
        /// The path that was given.
        path: PathBuf,
        /// What is missing or damaged.
        reason: String,
    },
    /// The stream's configuration is required, and the backup does not contain it.
    #[error(
        "{} does not contain the stream's configuration, because a message archive has none; \
         pass a file with it (--config)", path.display()
    )]
    MissingConfig {
        /// The backup.
        path: PathBuf,
    },
    /// A stream with memory storage can't be written as a block archive.
    #[error(
        "stream {name} has memory storage: servers restore a block archive of it without its \
         messages; change its storage (--storage file)"
    )]
    MemoryStream {
        /// The stream.
        name: String,
    },
    /// The data directory is not one that a stream can be extracted into.
    #[error("can't extract into {}: {reason}", path.display())]
    UnusableStore {
        /// The directory.
        path: PathBuf,
        /// Why it is rejected.
        reason: String,
    },
    /// The written archive differs from the backup that it was made from.
    #[error("the written archive differs from the backup: {difference}")]
    WrittenDiffers {
        /// The first difference.
        difference: String,
    },
    /// An argument is invalid.
    #[error("{what}: {reason}")]
    InvalidArgument {
        /// The argument.
        what: String,
        /// Why it is invalid.
        reason: String,
    },
    /// The archive can't be read.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// An operation of the operating system failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation and its path.
        what: String,
        /// The system's error.
        #[source]
        source: io::Error,
    },
}

impl OfflineError {
    /// Rejects an argument, such as a path.
    pub(super) fn invalid(what: impl fmt::Display, reason: &str) -> Self {
        Self::InvalidArgument {
            what: what.to_string(),
            reason: reason.to_owned(),
        }
    }

    pub(super) fn not_a_backup(path: &Path, reason: impl fmt::Display) -> Self {
        Self::NotABackup {
            path: path.to_owned(),
            reason: reason.to_string(),
        }
    }

    pub(super) fn unusable_store(path: &Path, reason: impl fmt::Display) -> Self {
        Self::UnusableStore {
            path: path.to_owned(),
            reason: reason.to_string(),
        }
    }

    /// Wraps a system error. `operation` is a verb such as "reading".
    pub(super) fn io(operation: &str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let what = format!("{operation} {}", path.display());
        move |source| Self::Io { what, source }
    }

    /// Rejects a file whose format version is newer than the supported one.
    pub(super) fn newer_version(path: &Path, version: u64, supported: u32) -> Self {
        let detail = format!(
            "it has format version {version}, but this version of Lifeboat reads only up to {supported}; upgrade Lifeboat"
        );
        ArchiveError::unsupported(path.display().to_string(), detail).into()
    }

    /// Whether the backup may be sound, but this version can't read it.
    pub fn is_unsupported(&self) -> bool {
        matches!(
            self,
            Self::Archive(ArchiveError::Unsupported { .. } | ArchiveError::LaterFormat(_))
        )
    }
}

//! Errors of saving and applying configurations.

use std::path::PathBuf;

use lifeboat_archive::internal::offline::OfflineError;
use lifeboat_client::internal::RequestError;
use lifeboat_engine::internal::backup::BackupError;

/// The result of saving or applying configurations.
pub(crate) type Result<T, E = ConfigFilesError> = std::result::Result<T, E>;

/// An error of saving or applying configurations.
#[derive(Debug, thiserror::Error)]
pub enum ConfigFilesError {
    /// A file that does not contain a valid configuration.
    #[error("{}: {field}: {reason}", path.display())]
    InvalidFile {
        /// The file.
        path: PathBuf,
        /// The field that is missing or invalid.
        field: String,
        /// The reason.
        reason: String,
    },
    /// A file whose checksum does not match its configuration.
    #[error(
        "{}: checksum: the file contains {expected}, but its configuration has {actual}; \
         the file was changed or damaged", path.display()
    )]
    Checksum {
        /// The file.
        path: PathBuf,
        /// The checksum in the file.
        expected: String,
        /// The checksum of the configuration.
        actual: String,
    },
    /// There are no streams or files to process.
    #[error("{0}")]
    NothingFound(String),
    /// The server's configuration conflicts with the files. Nothing was changed.
    #[error("{}; nothing was changed", .0.join("; "))]
    Conflict(Vec<String>),
    /// A request failed after some steps of the plan were applied.
    #[error("{doing}: {source}{progress}")]
    PartiallyApplied {
        /// The step that failed.
        doing: String,
        /// The cause.
        #[source]
        source: RequestError,
        /// A description of the completed and the remaining steps.
        progress: String,
    },
    /// The directory could not be created, or a stream's data could not be converted.
    #[error(transparent)]
    Offline(#[from] OfflineError),
    /// A request or a file operation failed, or a stream's data could not be saved.
    #[error(transparent)]
    Backup(#[from] BackupError),
}

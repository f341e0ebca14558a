//! The errors of backups and restores.

use std::io;
use std::path::{Path, PathBuf};

use lifeboat_archive::internal::ArchiveError;
use lifeboat_archive::internal::offline::OfflineError;
use lifeboat_client::internal::RequestError;

/// The result of a backup or restore function.
pub type Result<T, E = BackupError> = std::result::Result<T, E>;

/// A failed backup or restore.
///
/// A new variant also needs a decision in `rollback_scope`: may the failed restore delete the stream?
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The target directory of a backup exists.
    #[error("{} already exists and is not an empty directory; choose another directory", .0.display())]
    TargetExists(PathBuf),
    /// The stream to restore exists.
    #[error(
        "stream {0} already exists; use --if-exists skip to keep it, or --if-exists replace to replace it, with --keep-newer to keep its newer messages"
    )]
    StreamExists(String),
    /// Another client is restoring the same stream. Concurrent restores damage each other.
    #[error("another client is restoring stream {0}; wait until it has finished")]
    ConcurrentRestore(String),
    /// The stream to save has the marker of a restore that has ended without removing it.
    #[error("{0}")]
    UnfinishedRestore(String),
    /// A client's new consumer would take the place of a restored one.
    #[error("a client has created consumer {consumer} during the upload of stream {stream}")]
    EarlyConsumer {
        /// The stream.
        stream: String,
        /// The consumer.
        consumer: String,
    },
    /// The plan for an account has obstacles. Nothing was changed.
    #[error("the account cannot be restored: {0}")]
    AccountNotRestorable(String),
    /// The plan for a stream has obstacles. Nothing was changed.
    #[error("stream {stream} cannot be restored: {reasons}")]
    NotRestorable {
        /// The stream.
        stream: String,
        /// All obstacles.
        reasons: String,
    },
    /// An existing stream could not be replaced.
    #[error("{failure}; {outcome}")]
    ReplaceFailed {
        /// The reason.
        failure: Box<BackupError>,
        /// What happened to the old stream.
        outcome: String,
    },
    /// The directory is not a backup, or the backup is incomplete.
    #[error("{} is not a complete backup: {reason}", path.display())]
    NotABackup {
        /// The directory.
        path: PathBuf,
        /// What is missing or wrong.
        reason: String,
    },
    /// The snapshot lacks messages that the stream has.
    #[error(
        "the snapshot of stream {stream} lacks at least {lost} messages that the stream still has, the first at \
         sequence {first}. Servers up to 2.14 leave out messages while others are evicted or purged, and \
         2.15 leaves out messages that it cannot read. Back up a mirror, or raise the stream's limits \
         during the backup"
    )]
    IncompleteSnapshot {
        /// The stream.
        stream: String,
        /// Number of missing messages. Not all of a large number are counted.
        lost: u64,
        /// The first missing sequence.
        first: u64,
    },
    /// The server sent a damaged snapshot.
    #[error(
        "the server sent a damaged snapshot of stream {stream}: {defect}. Servers up to 2.14 do so while \
         messages are evicted or purged, and all versions do if the stream's store is damaged"
    )]
    DamagedSnapshot {
        /// The stream.
        stream: String,
        /// The defect.
        defect: ArchiveError,
    },
    /// The stream does not exist.
    #[error("stream {stream} does not exist{hint}")]
    StreamNotFound {
        /// The requested name.
        stream: String,
        /// A similar name, as a question; empty without one.
        hint: String,
    },
    /// The stream was deleted during its backup.
    #[error("stream {0} was deleted during its backup")]
    StreamDeleted(String),
    /// The nodes of the stream are down or have no quorum.
    #[error("stream {0} has no leader: its nodes are down or have no quorum")]
    NoLeader(String),
    /// No server responds for a stream, so it is unknown whether the stream exists.
    #[error(
        "no server responds for stream {stream}: it may exist without a leader. Do not delete it yet: its \
         nodes can be down, or lack only the JWT of its account. `lifeboat triage` says what to do ({source})"
    )]
    StreamUnavailable {
        /// The stream.
        stream: String,
        /// The request that failed.
        #[source]
        source: RequestError,
    },
    /// A message cannot be read through the API.
    #[error("message {sequence} of stream {stream} cannot be read: {reason}")]
    UnreadableMessage {
        /// The stream.
        stream: String,
        /// The sequence of the message.
        sequence: u64,
        /// The reason.
        reason: String,
    },
    /// All attempts failed.
    #[error("{failure} (after {attempts} attempts)")]
    RetriesExhausted {
        /// Number of attempts.
        attempts: u32,
        /// The last failure.
        failure: Box<BackupError>,
    },
    /// The backup of an account was interrupted. The streams that were saved still exist.
    #[error("{} contains an interrupted backup; continue it with --resume, or delete it", .0.display())]
    UnfinishedBackup(PathBuf),
    /// Another process uses the same backup.
    #[error("another process is using {}", .0.display())]
    DirectoryInUse(PathBuf),
    /// An argument is invalid, or selects nothing.
    #[error("{0}")]
    InvalidInput(String),
    /// The archive cannot be read or written.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// A request to a server failed.
    #[error("{doing}: {source}")]
    Request {
        /// The operation, such as "listing the streams".
        doing: String,
        /// The failure.
        #[source]
        source: RequestError,
    },
    /// The restored stream and the backup have different content.
    #[error("the restored stream {stream} differs from its backup: {difference}")]
    ContentMismatch {
        /// The stream.
        stream: String,
        /// The first difference.
        difference: String,
    },
    /// A consumer was not restored with its stream.
    #[error("consumer {consumer} of the restored stream {stream} is missing: {last_seen}")]
    ConsumerMissing {
        /// The stream.
        stream: String,
        /// The consumer.
        consumer: String,
        /// The last response.
        last_seen: String,
    },
    /// The stream was restored, but could not be compared with its backup. It is kept, because it may have
    /// received new messages.
    #[error(
        "stream {stream} was restored and is kept, but it was not completely compared with its backup; \
         {next_step}: {reason}"
    )]
    ComparisonIncomplete {
        /// The stream.
        stream: String,
        /// What to do next.
        next_step: &'static str,
        /// Why the comparison did not finish.
        reason: String,
    },
    /// A stream that a rollback would delete has received new messages.
    #[error("stream {0} received new messages and is kept")]
    HasNewMessages(String),
    /// The stream was restored and compared, but it still has its restore marker.
    #[error(
        "stream {stream} was restored and compared, but its last update failed ({reason}). While its metadata has {key}, \
         it can lack its subjects and limits; to finish it, repeat the restore with --if-exists skip"
    )]
    MarkerNotRemoved {
        /// The stream.
        stream: String,
        /// The metadata key of the marker.
        key: &'static str,
        /// The reason.
        reason: String,
    },
    /// The user stopped the operation. A partial stream was deleted.
    #[error("interrupted")]
    Interrupted,
    /// A restore failed, and its partial stream could not be deleted.
    #[error("{failure}; the partial stream {stream} could not be deleted: {removal}")]
    RollbackFailed {
        /// The stream.
        stream: String,
        /// Why the restore failed.
        failure: Box<BackupError>,
        /// Why the partial stream was not deleted.
        removal: Box<BackupError>,
    },
    /// A deleted stream still exists.
    #[error("stream {stream} still exists after {waited:.1?}; last response: {last_seen}")]
    StreamStillExists {
        /// The stream.
        stream: String,
        /// The time since the first request.
        waited: std::time::Duration,
        /// The last response.
        last_seen: String,
    },
    /// A local file operation failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation and its path.
        what: String,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
}

impl From<OfflineError> for BackupError {
    fn from(error: OfflineError) -> Self {
        match error {
            OfflineError::TargetExists { path } => Self::TargetExists(path),
            OfflineError::NotABackup { path, reason } => Self::NotABackup { path, reason },
            OfflineError::Archive(error) => Self::Archive(error),
            OfflineError::Io { what, source } => Self::Io { what, source },
            invalid @ (OfflineError::NotFound { .. } | OfflineError::InvalidArgument { .. }) => {
                Self::InvalidInput(invalid.to_string())
            }
            other @ (OfflineError::MissingConfig { .. }
            | OfflineError::MemoryStream { .. }
            | OfflineError::UnusableStore { .. }
            | OfflineError::WrittenDiffers { .. }) => Self::Io {
                what: String::from("processing a backup"),
                source: io::Error::other(other),
            },
        }
    }
}

impl BackupError {
    /// Returns a constructor for the failure of a file operation.
    pub fn io(doing: &str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let what = format!("{doing} {}", path.display());
        move |source| Self::Io { what, source }
    }

    /// Returns a constructor for the failure of a request.
    pub fn request(doing: impl Into<String>) -> impl FnOnce(RequestError) -> Self {
        let doing = doing.into();
        move |source| Self::Request { doing, source }
    }

    /// Creates the error of a comparison that did not finish.
    pub(super) fn comparison_incomplete(stream: &str, reason: &impl ToString) -> Self {
        Self::ComparisonIncomplete {
            stream: stream.to_owned(),
            next_step: "run the same command again to continue",
            reason: reason.to_string(),
        }
    }

    /// Changes the next step, because the stream no longer has a restore marker: another restore would replace it.
    pub(super) fn with_active_stream(mut self) -> Self {
        if let Self::ComparisonIncomplete { next_step, .. } = &mut self {
            *next_step = "clients can use it, so do not restore it again";
        }
        self
    }

    /// Converts an error that occurred while a restored stream was compared. Only an observed difference proves
    /// a difference. After any other error, the stream may be complete.
    pub(super) fn during_comparison(self, stream: &str) -> Self {
        if matches!(
            self,
            Self::ContentMismatch { .. }
                | Self::ConsumerMissing { .. }
                | Self::ComparisonIncomplete { .. }
        ) {
            return self;
        }
        Self::comparison_incomplete(stream, &self)
    }

    /// Returns what the user can do, if single messages can't be read now.
    pub fn remedy_of_barred_read(&self) -> Option<String> {
        let Self::Request { source, .. } = self else {
            return None;
        };
        source.remedy_of_barred_read()
    }

    /// Whether a restored stream may be complete, although its comparison did not finish.
    pub fn is_comparison_incomplete(&self) -> bool {
        matches!(self, Self::ComparisonIncomplete { .. })
    }

    pub fn is_stream_not_found(&self) -> bool {
        matches!(
            self,
            Self::StreamNotFound { .. } | Self::StreamDeleted { .. }
        ) || matches!(self, Self::Request { source, .. } if source.is_stream_not_found())
    }

    /// Whether another snapshot may succeed after this failure. A server may send complete data the next time.
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::DamagedSnapshot { .. } | Self::IncompleteSnapshot { .. } | Self::NoLeader { .. }
        ) || self.is_transfer_failure()
    }

    /// Whether the transfer of a snapshot failed, so that smaller chunks may help.
    pub(super) fn is_transfer_failure(&self) -> bool {
        matches!(self, Self::Request { source, .. }
            if source.is_transient() || source.is_snapshot_error())
    }

    /// Whether the server ended a snapshot because it could not read the state of a consumer.
    pub(super) fn is_consumer_unavailable(&self) -> bool {
        matches!(self, Self::Request { source, .. } if source.is_missing_consumer_state())
    }
}

pub fn check_name(stream: &str) -> Result<()> {
    if lifeboat_archive::internal::is_valid_name(stream) {
        return Ok(());
    }
    Err(BackupError::InvalidInput(format!(
        "invalid stream name: {stream}"
    )))
}

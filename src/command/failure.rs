//! Maps errors to exit codes.

use std::fmt;
use std::io;
use std::io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};

use lifeboat_harness::{BinaryError, Error as HarnessError};
use lifeboat_kubernetes::Error as KubernetesError;
use lifeboat_repository::internal::RepositoryError;
use tokio::task::JoinError;

use crate::drill::DrillError;
use crate::exit::Exit;
use crate::html_report::HtmlReportError;
use crate::restore_test::RestoreTestError;
use lifeboat_archive::internal::ArchiveError;
use lifeboat_archive::internal::offline::OfflineError;
use lifeboat_check::compat::remarks::is_about_newer_format;
use lifeboat_check::format::NewerFormat;
use lifeboat_client::internal::{ContextError, RequestError};
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_lab::internal::lab::{ClientError, RuntimeDirError, ServeError};
use lifeboat_spec::internal::Diagnostic;
use lifeboat_triage::internal::recovery::RecoveryError;

#[derive(Debug)]
pub(crate) struct Failure {
    pub(super) exit: Exit,
    pub(super) error: Box<dyn std::error::Error + Send + Sync>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

impl Failure {
    /// Whether a command for the repository of an account has found that of a system.
    pub(super) fn is_of_system(&self) -> bool {
        matches!(
            self.error.downcast_ref(),
            Some(RepositoryError::OfSystem(_))
        )
    }

    pub(super) fn new(
        exit: Exit,
        error: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        let error = error.into();
        let is_newer = NewerFormat::is_cause_of(&*error);
        let exit = if is_newer { Exit::Unsupported } else { exit };
        Self { exit, error }
    }
}

/// Converts errors that always have the same exit code.
macro_rules! exit_codes {
    ($($error:ty => $exit:ident,)*) => {
        $(impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Self::new(Exit::$exit, error)
            }
        })*
    };
}

exit_codes! {
    io::Error => Unexpected,
    fmt::Error => Unexpected,
    serde_json::Error => Unexpected,
    quick_junit::SerializeError => Unexpected,
    JoinError => Unexpected,
    DrillError => Unexpected,
    RecoveryError => Failed,
    ContextError => Usage,
    HtmlReportError => Usage,
}

impl From<Diagnostic> for Failure {
    fn from(error: Diagnostic) -> Self {
        let is_newer = is_about_newer_format(&error.message);
        let exit = if is_newer {
            Exit::Unsupported
        } else {
            Exit::Usage
        };
        Self::new(exit, error)
    }
}

impl From<KubernetesError> for Failure {
    fn from(error: KubernetesError) -> Self {
        let exit = match error {
            KubernetesError::Input(_) => Exit::Usage,
            KubernetesError::Refused(_) => Exit::Refused,
            KubernetesError::Release(_) => Exit::Inconclusive,
            KubernetesError::MissingTool(_) | KubernetesError::Failed(_) | _ => Exit::NotReady,
        };
        Self::new(exit, error)
    }
}

impl From<HarnessError> for Failure {
    fn from(error: HarnessError) -> Self {
        let is_invalid = matches!(error, HarnessError::Config(_));
        Self::new(
            if is_invalid {
                Exit::Usage
            } else {
                Exit::NotReady
            },
            error,
        )
    }
}

impl From<RuntimeDirError> for Failure {
    fn from(error: RuntimeDirError) -> Self {
        let exit = match error {
            RuntimeDirError::InvalidName { .. } => Exit::Usage,
            RuntimeDirError::NotPrivate { .. } | RuntimeDirError::InUse { .. } => Exit::Refused,
            RuntimeDirError::Io { .. } => Exit::Unexpected,
        };
        Self::new(exit, error)
    }
}

impl From<ServeError> for Failure {
    fn from(error: ServeError) -> Self {
        match error {
            ServeError::RuntimeDir(error) => Self::from(error),
            ServeError::Drill(error) => Self::from(error),
            ServeError::Listen { .. } => Self::new(Exit::Unexpected, error),
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let exit = match error {
            ClientError::NotRunning { .. } => Exit::Usage,
            ClientError::Exited { .. } | ClientError::TimedOut { .. } => Exit::NotReady,
            ClientError::Io { .. } | ClientError::InvalidResponse { .. } => Exit::Unexpected,
        };
        Self::new(exit, error)
    }
}

impl From<RestoreTestError> for Failure {
    fn from(error: RestoreTestError) -> Self {
        let exit = match error {
            RestoreTestError::Offline(error) => return Self::from(error),
            RestoreTestError::Cluster(error @ HarnessError::Config(_)) => return Self::from(error),
            RestoreTestError::NoMatchingStream { .. } => Exit::Usage,
            RestoreTestError::InsufficientSpace { .. } => Exit::Refused,
            RestoreTestError::Cluster(_) | RestoreTestError::Connection(_) => Exit::NotReady,
            RestoreTestError::Artifacts { .. } => Exit::Unexpected,
        };
        Self::new(exit, error)
    }
}

impl From<BinaryError> for Failure {
    fn from(error: BinaryError) -> Self {
        let exit = if matches!(
            error,
            BinaryError::BadVersion { .. } | BinaryError::UnknownVersion { .. }
        ) {
            Exit::Usage
        } else {
            Exit::NotReady
        };
        Self::new(exit, error)
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        Self::new(exit_of_request(&error), error)
    }
}

impl From<OfflineError> for Failure {
    fn from(error: OfflineError) -> Self {
        let exit = match &error {
            OfflineError::TargetExists { .. }
            | OfflineError::UnusableStore { .. }
            | OfflineError::MemoryStream { .. } => Exit::Refused,
            OfflineError::NotABackup { .. } | OfflineError::Archive(ArchiveError::Damaged(_)) => {
                Exit::Damaged
            }
            OfflineError::MissingConfig { .. }
            | OfflineError::NotFound { .. }
            | OfflineError::InvalidArgument { .. } => Exit::Usage,
            OfflineError::Archive(
                ArchiveError::Unsupported { .. } | ArchiveError::LaterFormat(_),
            ) => Exit::Unsupported,
            OfflineError::WrittenDiffers { .. } => Exit::Failed,
            OfflineError::Archive(_) | OfflineError::Io { .. } => Exit::Unexpected,
        };
        Self::new(exit, error)
    }
}

impl From<RepositoryError> for Failure {
    fn from(error: RepositoryError) -> Self {
        let exit = match &error {
            RepositoryError::InvalidInput(_) | RepositoryError::OfSystem(_) => Exit::Usage,
            RepositoryError::Refused(_)
            | RepositoryError::OtherAccount { .. }
            | RepositoryError::Conflict(_) => Exit::Refused,
            RepositoryError::Damaged { .. } => Exit::Damaged,
            RepositoryError::Unsupported { .. } => Exit::Unsupported,
            RepositoryError::Store { .. } => Exit::NotReady,
            RepositoryError::Backup(error) => exit_of_backup(error),
            _ => Exit::Unexpected,
        };
        if let RepositoryError::Backup(
            BackupError::Io { source, .. } | BackupError::Archive(ArchiveError::Io { source, .. }),
        ) = &error
            && matches!(source.kind(), StorageFull | QuotaExceeded | FileTooLarge)
        {
            let hint = "free some space, or move the temporary files with --work-dir";
            return Self::new(exit, format!("{error}; {hint}"));
        }
        Self::new(exit, error)
    }
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        Self::new(exit_of_backup(&error), error)
    }
}

/// Returns the exit code with the highest number.
pub(super) fn worst_exit(exits: impl IntoIterator<Item = Exit>) -> Exit {
    let exits = exits.into_iter();
    exits.max_by_key(|exit| *exit as u8).unwrap_or(Exit::Done)
}

pub(super) fn exit_of_request(error: &RequestError) -> Exit {
    if matches!(error, RequestError::InvalidSettings(_)) {
        Exit::Usage
    } else if error.is_rejection() {
        Exit::Refused
    } else {
        Exit::NotReady
    }
}

pub(super) fn exit_of_backup(error: &BackupError) -> Exit {
    match error {
        BackupError::TargetExists { .. }
        | BackupError::StreamExists { .. }
        | BackupError::ConcurrentRestore { .. }
        | BackupError::UnfinishedRestore { .. }
        | BackupError::EarlyConsumer { .. }
        | BackupError::UnfinishedBackup { .. }
        | BackupError::DirectoryInUse { .. }
        | BackupError::AccountNotRestorable { .. }
        | BackupError::StreamDeleted { .. }
        | BackupError::NotRestorable { .. } => Exit::Refused,
        BackupError::IncompleteSnapshot { .. } => Exit::Incomplete,
        BackupError::Archive(ArchiveError::Unsupported { .. } | ArchiveError::LaterFormat(_)) => {
            Exit::Unsupported
        }
        BackupError::Io { .. } | BackupError::Archive(ArchiveError::Io { .. }) => Exit::Unexpected,
        BackupError::NotABackup { .. }
        | BackupError::DamagedSnapshot { .. }
        | BackupError::Archive(_) => Exit::Damaged,
        BackupError::Request { source, .. } => exit_of_request(source),
        BackupError::RollbackFailed { failure, .. }
        | BackupError::ReplaceFailed { failure, .. } => exit_of_backup(failure),
        BackupError::ContentMismatch { .. } | BackupError::ConsumerMissing { .. } => Exit::Failed,
        BackupError::RetriesExhausted { failure, .. } => exit_of_backup(failure),
        BackupError::InvalidInput { .. } | BackupError::StreamNotFound { .. } => Exit::Usage,
        BackupError::UnreadableMessage { .. } => Exit::Unsupported,
        BackupError::StreamStillExists { .. }
        | BackupError::NoLeader { .. }
        | BackupError::StreamUnavailable { .. } => Exit::NotReady,
        BackupError::ComparisonIncomplete { .. }
        | BackupError::MarkerNotRemoved { .. }
        | BackupError::HasNewMessages { .. } => Exit::Inconclusive,
        BackupError::Interrupted => Exit::Interrupted,
    }
}

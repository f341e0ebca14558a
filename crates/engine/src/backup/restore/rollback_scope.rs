//! Decides what a failed restore may delete.
//!
//! It never deletes a stream that existed before, does not respond, or may have received new messages.

use std::time::Duration;

use crate::backup::error::BackupError;
use crate::backup::plan::placement::lacks_servers;
use lifeboat_client::internal::RequestError;

/// A cluster may keep a partial stream if it rejects the request later than this (`canDelete` in
/// `processStreamAssignmentResults`, `jetstream_cluster.go`).
const REJECTED_CLEANLY_WITHIN: Duration = Duration::from_secs(5);

/// How far a restore got before it failed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Stage {
    /// The server was asked to start the restore. No data was sent.
    Requested {
        /// The number of this request, starting at 1.
        attempt: u32,
        elapsed: Duration,
    },
    /// The server accepted the restore, so the name was reserved for it.
    Accepted,
}

/// What a failed restore may delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RollbackScope {
    /// Nothing. The stream belongs to another client, does not exist, or is kept.
    Nothing,
    /// A stream with the marker of this restore.
    Stream,
    /// A stream with the marker of this restore, or a reserved name without a stream.
    StreamOrName,
}

/// Decides what a restore may delete after an error.
///
/// The match lists every variant, so that a new one does not compile without a decision. The restore marker is an
/// additional protection: a rollback keeps streams with another marker or none.
pub(super) fn rollback_scope(error: &BackupError, stage: Stage) -> RollbackScope {
    match error {
        // Another client has the name. A server may accept two concurrent restores and reject one of them only at
        // its end. But after a repeated request, the stream may come from an earlier request without a response.
        BackupError::StreamExists { .. } => match stage {
            Stage::Requested { attempt: 2.., .. } => RollbackScope::Stream,
            Stage::Requested { .. } | Stage::Accepted => RollbackScope::Nothing,
        },
        // The stream may be complete, and it may have received new messages.
        BackupError::ComparisonIncomplete { .. } | BackupError::MarkerNotRemoved { .. } => {
            RollbackScope::Nothing
        }
        BackupError::Request { source, .. } => match stage {
            Stage::Requested { elapsed, .. } => match source {
                // No server received the request.
                RequestError::NoResponders { .. } | RequestError::PublishDenied { .. } => {
                    RollbackScope::Nothing
                }
                // The server rejected the request and created nothing.
                RequestError::Rejected { .. }
                    if lacks_servers(source) || elapsed < REJECTED_CLEANLY_WITHIN =>
                {
                    RollbackScope::Nothing
                }
                // The server created an empty stream, so the name belongs to this restore.
                RequestError::EmptyStreamCreated { .. } => RollbackScope::StreamOrName,
                // The server may have started the restore, but the name may also belong to another client.
                RequestError::Rejected { .. }
                | RequestError::Unreachable { .. }
                | RequestError::InvalidSettings { .. }
                | RequestError::RepliesDenied { .. }
                | RequestError::TimedOut { .. }
                | RequestError::Disconnected { .. }
                | RequestError::RestoreAborted { .. }
                | RequestError::Unreadable { .. } => RollbackScope::Stream,
            },
            // The server may create the stream from the data that it has received.
            Stage::Accepted => RollbackScope::StreamOrName,
        },
        // The restored stream is wrong.
        BackupError::ContentMismatch { .. }
        | BackupError::ConsumerMissing { .. }
        | BackupError::EarlyConsumer { .. } => RollbackScope::StreamOrName,
        // The restore was stopped or could not read the backup, so the stream may be incomplete.
        BackupError::Interrupted | BackupError::Archive(_) | BackupError::Io { .. } => {
            RollbackScope::StreamOrName
        }
        // The placeholder still has the subjects, so the restored stream would never receive messages.
        BackupError::StreamStillExists { .. } => RollbackScope::StreamOrName,
        // These errors occur before a restore is requested, after its rollback, or only in backups. If one of them
        // ever ends a transfer, the stream is incomplete.
        BackupError::TargetExists { .. }
        | BackupError::ConcurrentRestore { .. }
        | BackupError::UnfinishedRestore { .. }
        | BackupError::AccountNotRestorable { .. }
        | BackupError::NotRestorable { .. }
        | BackupError::ReplaceFailed { .. }
        | BackupError::NotABackup { .. }
        | BackupError::IncompleteSnapshot { .. }
        | BackupError::DamagedSnapshot { .. }
        | BackupError::StreamNotFound { .. }
        | BackupError::StreamDeleted { .. }
        | BackupError::NoLeader { .. }
        | BackupError::StreamUnavailable { .. }
        | BackupError::UnreadableMessage { .. }
        | BackupError::RetriesExhausted { .. }
        | BackupError::UnfinishedBackup { .. }
        | BackupError::DirectoryInUse { .. }
        | BackupError::InvalidInput { .. }
        | BackupError::HasNewMessages { .. }
        | BackupError::RollbackFailed { .. } => RollbackScope::StreamOrName,
    }
}

#[cfg(test)]
mod tests {
    use super::RollbackScope::{Nothing, Stream, StreamOrName};
    use super::*;

    const FIRST: Stage = Stage::Requested {
        attempt: 1,
        elapsed: Duration::ZERO,
    };
    const SECOND: Stage = Stage::Requested {
        attempt: 2,
        elapsed: Duration::ZERO,
    };
    const SLOW: Stage = Stage::Requested {
        attempt: 1,
        elapsed: REJECTED_CLEANLY_WITHIN,
    };

    fn exists() -> BackupError {
        BackupError::StreamExists(String::from("ORDERS"))
    }

    fn request(source: RequestError) -> BackupError {
        BackupError::request("restoring ORDERS")(source)
    }

    fn rejected(err_code: u32) -> BackupError {
        request(RequestError::Rejected {
            subject: String::new(),
            code: 400,
            err_code,
            description: String::new(),
        })
    }

    fn timed_out() -> BackupError {
        request(RequestError::TimedOut {
            subject: String::new(),
            within: Duration::ZERO,
        })
    }

    #[test]
    fn deletes_nothing_of_another_client() {
        assert_eq!(rollback_scope(&exists(), FIRST), Nothing);
        assert_eq!(rollback_scope(&exists(), Stage::Accepted), Nothing);
        // The stream may come from the first request. Its marker decides.
        assert_eq!(rollback_scope(&exists(), SECOND), Stream);
    }

    #[test]
    fn deletes_what_a_request_may_have_created() {
        let no_responders = request(RequestError::NoResponders(String::new()));
        let denied = || request(RequestError::PublishDenied(String::new()));
        let made_instead = request(RequestError::EmptyStreamCreated(String::new()));
        for (error, stage, expected) in [
            (no_responders, FIRST, Nothing),
            (denied(), FIRST, Nothing),
            (denied(), Stage::Accepted, StreamOrName),
            (made_instead, FIRST, StreamOrName),
            (timed_out(), FIRST, Stream),
            (timed_out(), Stage::Accepted, StreamOrName),
            (rejected(10052), FIRST, Nothing),
            (rejected(10052), SLOW, Stream),
            (rejected(10052), Stage::Accepted, StreamOrName),
            // No suitable servers: nothing was created, however long it took.
            (rejected(10005), SLOW, Nothing),
        ] {
            assert_eq!(
                rollback_scope(&error, stage),
                expected,
                "{error:?} {stage:?}"
            );
        }
    }

    #[test]
    fn deletes_a_restored_stream_only_if_it_is_wrong_or_incomplete() {
        let marked = BackupError::MarkerNotRemoved {
            stream: String::from("ORDERS"),
            key: "",
            reason: String::new(),
        };
        let mismatch = BackupError::ContentMismatch {
            stream: String::from("ORDERS"),
            difference: String::new(),
        };
        for (error, expected) in [
            (BackupError::comparison_incomplete("ORDERS", &""), Nothing),
            (marked, Nothing),
            (mismatch, StreamOrName),
            (BackupError::Interrupted, StreamOrName),
        ] {
            assert_eq!(
                rollback_scope(&error, Stage::Accepted),
                expected,
                "{error:?}"
            );
        }
    }
}

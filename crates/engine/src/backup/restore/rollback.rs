//! Deletes what a failed restore created. Streams of other clients and streams with new messages are kept.

use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::backup::delete_stream::DELETE_TIMEOUT;
use crate::backup::error::BackupError;
use crate::backup::restore_job::RestoreJob;
use crate::backup::restore_marker::RestoreMarker;

/// How long the name must stay free after a restore was aborted. The server may still create a stream from the
/// data that it has received.
const FREE_AFTER_ABORT: Duration = Duration::from_secs(1);
/// The same after a failed request, because the server may not know that the restore was aborted.
const FREE_AFTER_FAILED_REQUEST: Duration = Duration::from_secs(6);
const PAUSE: Duration = Duration::from_millis(100);

/// A restore that created a stream, or may have.
pub(super) struct PartialRestore<'a, 'job> {
    pub(crate) job: &'a RestoreJob<'job>,
    pub(crate) marker: &'a RestoreMarker,
    /// The highest sequence that the restore can have created. A stream with a higher one has new messages.
    pub(crate) last_sequence: u64,
    /// When the restore began. A stream with a later message has new ones: if the server fails while it receives the data, an
    /// empty stream can replace the restored one.
    pub(crate) began_at: Option<OffsetDateTime>,
    /// Whether the server reserved the name for this restore.
    pub(super) owns_name: bool,
}

/// What exists under the name of a failed restore.
enum Leftover {
    Nothing,
    /// A reserved name without a stream. Clusters keep it after a failed restore.
    NameOnly,
    /// The stream of this restore.
    Stream,
    /// The stream of this restore, with new messages.
    StreamWithNewMessages,
    OtherStream,
    Unknown(String),
}

impl PartialRestore<'_, '_> {
    /// Deletes the stream until its name stays free. Returns why the restore failed, and what could not be
    /// deleted.
    pub(super) async fn roll_back(self, failure: BackupError) -> BackupError {
        let free_for = if matches!(failure, BackupError::Request { .. }) {
            FREE_AFTER_FAILED_REQUEST
        } else {
            FREE_AFTER_ABORT
        };
        // Clients can have published to a stream that was compared.
        let had_leader = matches!(
            failure,
            BackupError::ContentMismatch { .. } | BackupError::ConsumerMissing { .. }
        );
        let began = Instant::now();
        let (mut free_since, mut last_seen) = (None::<Instant>, String::new());
        while began.elapsed() < DELETE_TIMEOUT {
            match self.find_leftover(had_leader).await {
                Leftover::Nothing => {
                    if free_since.get_or_insert_with(Instant::now).elapsed() >= free_for {
                        return failure;
                    }
                    pause_for(PAUSE).await;
                    continue;
                }
                Leftover::OtherStream => return failure,
                Leftover::StreamWithNewMessages => {
                    let stream = self.job.plan.stream.clone();
                    return self.failed(failure, BackupError::HasNewMessages(stream));
                }
                Leftover::Stream => last_seen = self.delete("the stream exists").await,
                Leftover::NameOnly if self.owns_name => {
                    last_seen = self.delete("its name is reserved").await;
                }
                Leftover::NameOnly => {
                    last_seen = String::from("its name is reserved, possibly by another client");
                }
                Leftover::Unknown(reason) => last_seen = reason,
            }
            free_since = None;
            pause_for(PAUSE).await;
        }
        let removal = BackupError::StreamStillExists {
            stream: self.job.plan.stream.clone(),
            waited: began.elapsed(),
            last_seen,
        };
        self.failed(failure, removal)
    }

    fn failed(&self, failure: BackupError, removal: BackupError) -> BackupError {
        BackupError::RollbackFailed {
            stream: self.job.plan.stream.clone(),
            failure: Box::new(failure),
            removal: Box::new(removal),
        }
    }

    /// Requests the deletion. The request is repeated by the caller, because it is lost while there is no meta
    /// leader.
    async fn delete(&self, found: &str) -> String {
        let job = self.job;
        let deleted = job.connection.delete_stream(&job.plan.stream).await;
        format!("{found} (delete: {deleted:?})")
    }

    fn has_new_messages(&self, state: &Value) -> bool {
        if state["last_seq"].as_u64() > Some(self.last_sequence) {
            return true;
        }
        // The last time of an empty stream is not that of a message.
        let last_time = state["last_ts"].as_str().filter(|_| state["messages"] != 0);
        let last_time = last_time.and_then(|time| OffsetDateTime::parse(time, &Rfc3339).ok());
        self.began_at.is_some() && last_time > self.began_at
    }

    async fn find_leftover(&self, had_leader: bool) -> Leftover {
        let (connection, stream) = (self.job.connection, &self.job.plan.stream);
        let info = match had_leader {
            true => connection.ask_leader(stream, &json!({}), 0).await,
            false => connection.stream_info_json(stream).await,
        };
        match info {
            Ok(info) if !self.marker.matches(&info["config"]) => Leftover::OtherStream,
            Ok(info) if self.has_new_messages(&info["state"]) => Leftover::StreamWithNewMessages,
            Ok(_) => Leftover::Stream,
            Err(error) if error.is_stream_not_found() => match connection.stream_names().await {
                Ok(names) if names.contains(stream) => Leftover::NameOnly,
                Ok(_) => Leftover::Nothing,
                Err(error) => Leftover::Unknown(error.to_string()),
            },
            Err(error) => Leftover::Unknown(error.to_string()),
        }
    }
}

//! Restores a stream to a free name: requests the restore, uploads the archive in chunks, compares the stream with
//! the backup, and deletes it if that fails.
//!
//! The meta leader picks a random replica to receive the data, even one whose node is down (`setPreferred` in
//! `jetstream_cluster.go`; later servers exclude nodes that they know to be down). In that case there is no
//! response, or servers up to 2.14 create an empty stream instead. With one of three nodes down, each request
//! fails with a probability of one third.

use std::time::Instant;

use futures_util::FutureExt as _;
use lifeboat_wait::pause_for;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::early_consumers::describe_early_consumer;
use super::rollback::PartialRestore;
use super::rollback_scope::{RollbackScope, Stage, rollback_scope};
use super::staged_config::staged_config;
use super::transfer::restore_error;
use super::upload_source::UploadSource;
use crate::backup::compare::compare_replicas::Comparison;
use crate::backup::error::{BackupError, Result};
use crate::backup::plan::placement::{USAGE_REPORT_DELAY, retry_while_offline};
use crate::backup::plan::restore_plan::Action;
use crate::backup::plan::upload_form::SizeLimit;
use crate::backup::reservations::Reservation;
use crate::backup::restore_job::RestoreJob;
use crate::backup::restore_marker::RestoreMarker;
use crate::backup::slots::SMALL_STREAM_BYTES;
use crate::backup::subject_guard::SubjectGuard;
use lifeboat_client::internal::{RequestError, RestoreTransfer, RestoreTuning, StreamInfo};
use lifeboat_model::internal::RemovalRules;

/// Number of requests, if there is no response or the server creates an empty stream instead.
const MAX_ATTEMPTS: u32 = 5;
/// Number of uploads, if the server aborts them or a client creates a consumer meanwhile.
const MAX_UPLOADS: u32 = 3;

/// One of the uploads of a stream.
struct Upload<'a> {
    marker: &'a RestoreMarker,
    config: &'a Value,
    is_last: bool,
}

impl RestoreJob<'_> {
    /// Restores the stream to a free name and compares it with the backup. With a guard, the stream gets its
    /// subjects after the comparison. If the target has less room than the plan expected, makes room and tries again.
    pub async fn upload(
        &self,
        source: UploadSource,
        guard: Option<&SubjectGuard<'_>>,
    ) -> Result<Comparison> {
        Box::pin(self.rewind_feeds()).await;
        let mut failure = match self.upload_as_planned(source, guard).await {
            Err(failure) if lacks_room(&failure) => failure,
            result => return result,
        };
        if !self.connection.is_standalone() {
            // The cluster may have chosen a full server, because it did not know its latest reservations yet.
            pause_for(USAGE_REPORT_DELAY).await;
            failure = match self.upload_again(&failure, guard).await {
                Err(failure) if lacks_room(&failure) => failure,
                result => return result,
            };
        }
        let smallest = self.plan.with_smallest_upload();
        let has_lifted_others = self.reservations.lift_all().await;
        if smallest.upload.form == self.plan.upload.form && !has_lifted_others {
            return Err(failure);
        }
        self.with_plan(&smallest)
            .upload_again(&failure, guard)
            .await
    }

    async fn upload_again(
        &self,
        failure: &BackupError,
        guard: Option<&SubjectGuard<'_>>,
    ) -> Result<Comparison> {
        self.progress.note(&format!("{failure}; trying again"));
        let source = self.run(UploadSource::prepare(self)).await?;
        self.upload_as_planned(source, guard).await
    }

    async fn upload_as_planned(
        &self,
        mut source: UploadSource,
        guard: Option<&SubjectGuard<'_>>,
    ) -> Result<Comparison> {
        let is_lifted = self.plan.upload.form.limit == SizeLimit::Lifted;
        if is_lifted && guard.is_some() && !self.connection.is_standalone() {
            // The stream goes to the emptiest servers, so the meta leader has to know of the room that the old one has left.
            pause_for(USAGE_REPORT_DELAY).await;
        }
        let marker = RestoreMarker::prepare(self.connection).await?;
        let config = json!(staged_config(self.plan, &marker, guard));
        let mut attempt = 1;
        loop {
            let upload = Upload {
                marker: &marker,
                config: &config,
                is_last: attempt == MAX_UPLOADS,
            };
            let failure = match self.upload_once(source, guard, &upload).await {
                Ok(comparison) => return Ok(comparison),
                Err(failure) => failure,
            };
            // The partial stream is deleted: a failed rollback has another error.
            let is_aborted = matches!(
                failure,
                BackupError::Request {
                    source: RequestError::RestoreAborted { .. },
                    ..
                } | BackupError::EarlyConsumer { .. }
            );
            if !is_aborted || upload.is_last {
                return Err(failure);
            }
            attempt += 1;
            self.progress
                .note(&format!("{failure}: restoring it again"));
            source = self.run(UploadSource::prepare(self)).await?;
        }
    }

    /// Restores the stream and compares it. After a failure, deletes what this restore has created.
    async fn upload_once(
        &self,
        source: UploadSource,
        guard: Option<&SubjectGuard<'_>>,
        upload: &Upload<'_>,
    ) -> Result<Comparison> {
        let Upload { marker, config, .. } = *upload;
        if !self.may_overlap() {
            self.take_turn().await?;
        }
        let link = self.connection.reserve_link(self.plan.bytes).await;
        let began_at = OffsetDateTime::now_utc();
        let mut transfer = self.request(marker, config, &source.state).await?;
        let restoring = async {
            self.send(source, &mut transfer).await?;
            let disagreement = self.align_replicas(&mut transfer, config).await?;
            let early_consumers = self.find_early_consumers().await;
            // A stream with a reset consumer is better than none, so the last upload ends in any case.
            if let Some(consumer) = early_consumers.first()
                && !upload.is_last
            {
                return Err(BackupError::EarlyConsumer {
                    stream: self.plan.stream.clone(),
                    consumer: consumer.clone(),
                });
            }
            let restored = self.load(&mut transfer).await?;
            drop(link);
            self.check_state(&restored)?;
            self.pass_turn().await;
            let disagreement = match disagreement {
                Some(cause) => Some(cause.describe(self.find_leader().await.as_deref())),
                None => None,
            };
            let mut comparison = self.verify(guard).await?;
            let reset = early_consumers
                .iter()
                .map(|name| describe_early_consumer(name));
            comparison.misplaced_consumers.extend(reset);
            if let Some(disagreement) = disagreement {
                self.disagreement.get_or_init(|| disagreement);
            }
            Ok(comparison)
        };
        let failure = match self.run(restoring).await {
            Ok(comparison) => return Ok(comparison),
            Err(error) => error,
        };
        if rollback_scope(&failure, Stage::Accepted) == RollbackScope::Nothing {
            return Err(failure);
        }
        // If this fails, the server receives nothing more either and ends the restore.
        let _aborted = transfer.abort().await;
        self.take_turn_to_roll_back().await;
        // With a guard, clients cannot publish. New messages come only from sources and schedules.
        let is_guarded = guard.is_some();
        let last_sequence = match is_guarded {
            true => u64::MAX,
            false => self.backup.last_sequence(),
        };
        let partial = PartialRestore {
            job: self,
            marker,
            last_sequence,
            // The messages of a copy are not lost with it.
            began_at: (!is_guarded && !self.is_copy()).then_some(began_at),
            owns_name: true,
        };
        Err(partial.roll_back(failure).await)
    }

    /// Whether the stream can be sent beside others. The plan has found room for one large or limited stream at a time.
    fn may_overlap(&self) -> bool {
        let plan = self.plan;
        self.connection.survives_parallel_restores()
            && plan.action == Action::Create
            && plan.bytes < SMALL_STREAM_BYTES
            && Reservation::of(self.connection, plan).is_none()
    }

    /// Asks the server to start the restore, which reserves the name of the stream. Repeats the request if it was
    /// probably assigned to a node that is down, after everything that it created is deleted.
    async fn request(
        &self,
        marker: &RestoreMarker,
        config: &Value,
        state: &Value,
    ) -> Result<RestoreTransfer> {
        let (connection, stream) = (self.connection, &self.plan.stream);
        let tuning = self.options.tuning;
        let tuning = tuning.unwrap_or_else(|| RestoreTuning::for_connection(connection));
        let request = || connection.restore(stream, config, state, tuning);
        self.progress.phase("requesting", None);
        let mut attempt = 1;
        loop {
            let began = Instant::now();
            // `stop` does not cancel the request: without its response, the owner of the name is unknown.
            let failure = match retry_while_offline(request).await {
                Ok(transfer) => return Ok(transfer),
                Err(error) => restore_error(stream, "requesting the restore of", error),
            };
            let elapsed = began.elapsed();
            let scope = rollback_scope(&failure, Stage::Requested { attempt, elapsed });
            if scope == RollbackScope::Nothing {
                return Err(failure);
            }
            let partial = PartialRestore {
                job: self,
                marker,
                last_sequence: self.last_sequence_without_data(),
                began_at: None,
                owns_name: scope == RollbackScope::StreamOrName,
            };
            let failure = partial.roll_back(failure).await;
            let is_rolled_back = !matches!(failure, BackupError::RollbackFailed { .. });
            if is_rolled_back && self.stop.clone().now_or_never().is_some() {
                return Err(BackupError::Interrupted);
            }
            if !self.is_retryable(&failure) {
                return Err(failure);
            }
            if attempt == MAX_ATTEMPTS {
                return Err(BackupError::RetriesExhausted {
                    attempts: attempt,
                    failure: Box::new(failure),
                });
            }
            attempt += 1;
            self.progress.note(&format!(
                "{failure}; the request may have been assigned to a node that is down: retrying"
            ));
        }
    }

    fn is_retryable(&self, failure: &BackupError) -> bool {
        let BackupError::Request { source, .. } = failure else {
            return matches!(failure, BackupError::StreamExists { .. });
        };
        matches!(source, RequestError::EmptyStreamCreated { .. })
            || (matches!(source, RequestError::TimedOut { .. }) && !self.connection.is_standalone())
    }

    /// Returns the highest sequence that the stream can have before any data was sent. All messages of such a stream
    /// are new, unless it is a mirror or has sources.
    fn last_sequence_without_data(&self) -> u64 {
        if self.is_copy() {
            return self.backup.last_sequence();
        }
        let first = self.plan.config.get("first_seq").and_then(Value::as_u64);
        first.unwrap_or(0).saturating_sub(1)
    }

    /// Whether the stream is a mirror or has sources.
    pub fn is_copy(&self) -> bool {
        self.plan.settings().is_copy()
    }

    /// Compares the message count and last sequence that the server reports right after loading.
    ///
    /// The last sequence may be that of the archive or that of its index, which older servers ignore. Clients may
    /// already have published, which increases count and sequence equally.
    fn check_state(&self, restored: &StreamInfo) -> Result<()> {
        let (plan, scan, found) = (self.plan, &self.backup.scan, &restored.state);
        let messages = scan.live.len();
        let (first, last) = (scan.last_sequence, scan.indexed_sequence);
        let is_expected = found.messages.checked_sub(messages).is_some_and(|newer| {
            (first.saturating_add(newer)..=last.saturating_add(newer)).contains(&found.last_seq)
        });
        // The server may already have removed messages. The comparison explains which ones.
        let has_schedules = RemovalRules::of(&restored.config).allows_schedules;
        let may_lack_messages = plan.rules().can_drain()
            || (plan.limit_per_subject().is_some() && found.messages < messages)
            || ((plan.rules().limits.evicts_messages() || has_schedules) && found.last_seq > last);
        if is_expected || (may_lack_messages && found.last_seq >= first.min(last)) {
            return Ok(());
        }
        Err(BackupError::ContentMismatch {
            stream: plan.stream.clone(),
            difference: format!(
                "it has {} messages up to sequence {}, the backup {messages} up to {first}",
                found.messages, found.last_seq
            ),
        })
    }
}

/// Whether a restore was rejected for lack of storage, and has left nothing.
fn lacks_room(failure: &BackupError) -> bool {
    matches!(failure, BackupError::Request { source, .. } if source.lacks_storage())
}

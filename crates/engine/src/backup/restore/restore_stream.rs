//! Restores a stream: plans the restore, locks the name, uploads the archive, and compares the result with the
//! backup.

use std::future::Future;
use std::path::Path;
use std::time::Instant;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::replace::Execution;
use super::upload_source::UploadSource;
use crate::backup::Progress;

use crate::backup::delete_stream::{DELETE_TIMEOUT, delete_stream};
use crate::backup::error::{BackupError, Result};
use crate::backup::options::RestoreOptions;
use crate::backup::plan::plan_stream::plan_restore;
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::reservations::Reservations;
use crate::backup::restore_job::{JobTurn, RestoreJob, run_until};
use crate::backup::restore_marker::{MarkerOwner, find_owner};
use crate::backup::stream_backup::StreamBackup;
use crate::backup::subject_guard::SubjectGuard;
use crate::backup::summary::RestoreSummary;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::{Detail, Finding, topics};

/// Restores the stream of a backup.
///
/// The restore succeeds if every replica has each message of the archive with the same sequence, subject, headers,
/// payload and time, and every durable consumer exists. If it fails after the upload has started, or `stop` is
/// ready, the partial stream is deleted. If the future is dropped instead, a partial stream with a restore marker
/// may remain. The next restore recognizes it.
///
/// # Errors
/// - [`BackupError::StreamExists`] if the name is in use. Nothing was changed.
/// - [`BackupError::ConcurrentRestore`] if another client is restoring the stream.
/// - [`BackupError::NotRestorable`] with all obstacles.
/// - [`BackupError::Interrupted`] if `stop` was ready.
pub async fn restore_stream(
    connection: &Connection,
    directory: &Path,
    options: &RestoreOptions,
    progress: &dyn Progress,
    stop: impl Future<Output = ()> + Send,
) -> Result<RestoreSummary> {
    let began = Instant::now();
    let stop = stop.boxed().shared();
    progress.phase("reading", None);
    let planning = plan_restore(connection, directory, options);
    let (backup, plan) = run_until(&stop, planning).await?;
    plan.check()?;
    let summary = restore_as_planned(connection, &backup, plan, options, progress, stop).await?;
    Ok(RestoreSummary {
        elapsed: began.elapsed(),
        ..summary
    })
}

/// Executes a plan from [`plan_restore`] that passed [`RestorePlan::check`]. See [`restore_stream`].
///
/// # Errors
/// See [`restore_stream`].
pub async fn restore_as_planned(
    connection: &Connection,
    backup: &StreamBackup,
    plan: RestorePlan,
    options: &RestoreOptions,
    progress: &dyn Progress,
    stop: impl Future<Output = ()> + Send,
) -> Result<RestoreSummary> {
    let reservations = Reservations::default();
    let target = RestoreTarget {
        connection,
        reservations: &reservations,
    };
    let restored = restore_into(target, backup, plan, options, progress, stop.boxed()).await;
    let missing_limits = reservations.finish().boxed().await;
    let mut summary = restored?;
    let descriptions = missing_limits.into_iter().map(|limit| limit.description);
    summary
        .findings
        .add_all(topics::MISSING_LIMIT, descriptions);
    Ok(summary)
}

/// Where streams are restored.
#[derive(Clone, Copy)]
pub(crate) struct RestoreTarget<'a> {
    pub(crate) connection: &'a Connection,
    /// The caller finishes them after the last stream, also after a failure.
    pub(crate) reservations: &'a Reservations,
}

/// Like [`restore_as_planned`], for one of several streams.
pub(super) fn restore_into<'a>(
    target: RestoreTarget<'a>,
    backup: &'a StreamBackup,
    plan: RestorePlan,
    options: &'a RestoreOptions,
    progress: &'a dyn Progress,
    stop: BoxFuture<'a, ()>,
) -> BoxFuture<'a, Result<RestoreSummary>> {
    Box::pin(async move {
        let connection = target.connection;
        let mut summary = RestoreSummary {
            stream: plan.stream.clone(),
            skipped: plan.action == Action::Skip,
            messages: plan.messages,
            last_sequence: plan.last_sequence,
            consumers: plan.durable_consumers().count(),
            sealed: backup.sealed,
            findings: plan.findings.clone(),
            ..RestoreSummary::default()
        };
        if summary.skipped {
            return Ok(summary);
        }
        if let Some(warning) = &plan.warning {
            progress.note(&format!("warning: {}: {warning}", plan.stream));
        }
        let _seat = connection.admit_restore().await;
        let began = Instant::now();
        let locking = format!("locking the name {}", plan.stream);
        let lock = connection.lock_name(&plan.stream).await;
        let Some(lock) = lock.map_err(BackupError::request(locking))? else {
            let stream = plan.stream.clone();
            return Err(BackupError::ConcurrentRestore(stream));
        };
        let turn = JobTurn::new(
            lock.is_effective(),
            plan.action == Action::Replace || plan.has_placeholder,
        );
        let job = RestoreJob {
            turn: &turn,
            connection,
            backup,
            plan: &plan,
            options,
            progress,
            stop: stop.shared(),
            reservations: target.reservations,
            unchecked: &std::sync::OnceLock::new(),
            gap: &std::sync::OnceLock::new(),
            disagreement: &std::sync::OnceLock::new(),
            waiting_sources: &std::sync::OnceLock::new(),
        };
        let result = execute(&job).await;
        turn.end().await;
        lock.release().await;
        add_execution(&mut summary, result?, &job);
        summary.elapsed = began.elapsed();
        Ok(summary)
    })
}

fn describe_temporary_start(source: &str) -> String {
    format!(
        "source {source} has not connected, so it keeps its position as opt_start_seq, and can return there later; remove that \
         setting when it has connected"
    )
}

/// Executes a plan while the name is locked.
async fn execute(job: &RestoreJob<'_>) -> Result<Execution> {
    let (connection, plan) = (job.connection, job.plan);
    // A restore that was killed while it replaced the stream left this placeholder.
    let adopt = || SubjectGuard::adopt(connection, &plan.stream);
    let guard = plan.has_placeholder.then(adopt);
    let guard = guard.as_ref();
    if guard.is_some() {
        job.take_turn().await?;
    }
    let mut merged = None;
    let restored = match plan.action {
        Action::VerifyExisting => job.run(job.verify(guard)).await,
        Action::Replace => return job.replace().await,
        Action::NameInUse => Err(BackupError::StreamExists(plan.stream.clone())),
        Action::Create | Action::DeleteLeftover | Action::Skip => {
            merged = job.run(job.merge_newer(None)).await?;
            let job = &job.with_merged(merged.as_ref());
            let source = job.run(UploadSource::prepare(job)).await?;
            if plan.action == Action::DeleteLeftover {
                job.take_turn().await?;
                delete_leftover(connection, &plan.stream).await?;
            }
            if plan.frees_name {
                free_name(connection, &plan.stream).await?;
            }
            job.upload(source, guard).await
        }
    };
    if let (Err(_), Some(guard)) = (&restored, guard)
        && let Err(error) = guard.release().await
    {
        job.progress.note(&error.to_string());
    }
    Ok(Execution {
        comparison: restored?,
        replaced_backup: None,
        changed_plan: merged.map(|merged| merged.plan),
    })
}

/// Deletes the name that an aborted upload has reserved, unless a stream has it by now.
async fn free_name(connection: &Connection, stream: &str) -> Result<()> {
    match connection.leader_info(stream).await {
        Err(error) if error.is_stream_not_found() => {
            delete_stream(connection, stream, DELETE_TIMEOUT).await
        }
        Err(error) => Err(BackupError::request(format!(
            "reading the state of stream {stream}"
        ))(error)),
        Ok(_) => Err(BackupError::StreamExists(stream.to_owned())),
    }
}

/// Deletes the empty stream that a killed restore left.
async fn delete_leftover(connection: &Connection, stream: &str) -> Result<()> {
    let failed = BackupError::request(format!("reading the state of stream {stream}"));
    let info = match connection.leader_info(stream).await {
        Err(error) if error.is_stream_not_found() => return Ok(()),
        info => info.map_err(failed)?,
    };
    let is_leftover = info.state.messages == 0
        && find_owner(connection, &info.config).await == Some(MarkerOwner::Ended);
    if !is_leftover {
        let stream = stream.to_owned();
        return Err(BackupError::StreamExists(stream));
    }
    delete_stream(connection, stream, DELETE_TIMEOUT).await
}

/// Adds what a restore has done and found to the summary of its plan.
fn add_execution(summary: &mut RestoreSummary, execution: Execution, job: &RestoreJob<'_>) {
    let Execution {
        comparison,
        replaced_backup,
        changed_plan,
    } = execution;
    summary.replaced_backup = replaced_backup;
    if let Some(plan) = changed_plan {
        summary.messages = plan.messages;
        summary.last_sequence = plan.last_sequence;
        summary.consumers = plan.durable_consumers().count();
        summary.withdrawn = plan.newer.withdrawn;
        summary.findings = plan.findings;
    }
    summary
        .findings
        .add_all(topics::RETENTION, comparison.missing_messages.notes());
    summary
        .findings
        .add_all(topics::TARGET_BEHAVIOUR, job.unchecked.get().cloned());
    summary
        .findings
        .add_all(topics::BROKEN_COPY, job.gap.get().cloned());
    summary
        .findings
        .add_all(topics::UNEQUAL_REPLICAS, job.disagreement.get().cloned());
    let waiting_sources = job.waiting_sources.get().into_iter().flatten();
    summary.findings.add_all(
        topics::TEMPORARY_START,
        waiting_sources.map(|source| describe_temporary_start(source)),
    );
    summary.replicas = comparison.replicas;
    summary.missing_messages = comparison.missing_messages;
    summary.findings.extend(
        comparison.misplaced_consumers.iter().map(|text| {
            Finding::new(topics::CHANGED_CONSUMER, text).with(Detail::MisplacedConsumer)
        }),
    );
    summary.misplaced_consumers = comparison.misplaced_consumers;
    summary
        .findings
        .add_all(topics::MISSING_LIMIT, comparison.missing_limit);
}

//! Restores an account as it was planned. Upstreams are restored before their mirrors. A stream that fails does not stop
//! the others.

use std::collections::BTreeMap;
use std::fs;
use std::future::Future;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use serde_json::Value;

use super::replace::path_next_to;
use super::restore_stream::restore_as_planned;
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::{AccountRestoreOptions, RestoreOptions};
use crate::backup::plan::plan_account::{AccountPlan, PlannedStream};
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::plan::store_probe::NO_STORAGE;
use crate::backup::restore_job::Stop;
use crate::backup::summary::RestoreSummary;
use crate::jetstream::Connection;

/// The result of an account restore.
#[derive(Debug, Default)]
pub struct AccountRestoreSummary {
    /// Streams that were restored or skipped, by name.
    pub restored: BTreeMap<String, RestoreSummary>,
    /// Streams that the plan excluded because they cannot be restored, by name.
    pub not_restorable: BTreeMap<String, BackupError>,
    /// Streams whose restore failed, by name.
    pub failed: BTreeMap<String, BackupError>,
    /// Streams that the account had and the backup lacks, in sentences.
    pub missing: Vec<String>,
    /// How long the restore took.
    pub elapsed: Duration,
}

/// Executes a plan from [`plan_account`](crate::backup::plan_account). When `stop` is ready, the partial streams are deleted. Streams that were
/// already restored are kept.
///
/// # Errors
/// [`BackupError::Interrupted`] if `stop` was ready. The errors of single streams are in the summary.
pub async fn restore_account(
    connection: &Connection,
    plan: AccountPlan,
    options: &AccountRestoreOptions,
    progress: &dyn AccountProgress,
    stop: impl Future<Output = ()> + Send,
) -> Result<AccountRestoreSummary> {
    restore_account_boxed(connection, plan, options, progress, stop.boxed().shared()).await
}

fn restore_account_boxed<'a>(
    connection: &'a Connection,
    plan: AccountPlan,
    options: &'a AccountRestoreOptions,
    progress: &'a dyn AccountProgress,
    stop: Stop<'a>,
) -> BoxFuture<'a, Result<AccountRestoreSummary>> {
    Box::pin(async move {
        let mut options = options.clone();
        let keep_old = options.stream.keep_old.get_or_insert_with(|| {
            let name = plan.directory.file_name().unwrap_or_default();
            path_next_to(&plan.directory, &name.to_string_lossy())
        });
        let keep_old = keep_old.clone();
        let existed = keep_old.exists();
        let restored = execute(connection, plan, &options, progress, stop).await;
        if !existed {
            // This only removes an empty directory. If streams were replaced, it contains their backups.
            let _removed = fs::remove_dir(&keep_old);
        }
        restored
    })
}

async fn execute(
    connection: &Connection,
    plan: AccountPlan,
    options: &AccountRestoreOptions,
    progress: &dyn AccountProgress,
    stop: Stop<'_>,
) -> Result<AccountRestoreSummary> {
    let began = Instant::now();
    let mut summary = AccountRestoreSummary {
        missing: plan.missing,
        ..AccountRestoreSummary::default()
    };
    progress.begin(plan.groups.iter().map(Vec::len).sum());
    for (name, error) in plan.not_restorable {
        progress.failed(&name, &error);
        summary.not_restorable.insert(name, error);
    }
    for group in plan.groups {
        let restores = group.into_iter().map(|planned| {
            let stop = stop.clone();
            async move {
                let name = planned.plan.stream.clone();
                let restored =
                    restore_planned(connection, planned, &options.stream, progress, stop);
                (name, restored.await)
            }
        });
        let mut restores =
            futures_util::stream::iter(restores).buffer_unordered(options.jobs.max(1));
        while let Some((name, restored)) = restores.next().await {
            match restored {
                Ok(restored) => {
                    progress.restored(&restored);
                    summary.restored.insert(name, restored);
                }
                Err(BackupError::Interrupted) => {}
                Err(error) => {
                    progress.failed(&name, &error);
                    summary.failed.insert(name, error);
                }
            }
        }
        if stop.peek().is_some() {
            return Err(BackupError::Interrupted);
        }
    }
    summary.elapsed = began.elapsed();
    Ok(summary)
}

async fn restore_planned(
    connection: &Connection,
    PlannedStream { backup, plan }: PlannedStream,
    options: &RestoreOptions,
    progress: &dyn AccountProgress,
    stop: Stop<'_>,
) -> Result<RestoreSummary> {
    if stop.clone().now_or_never().is_some() {
        return Err(BackupError::Interrupted);
    }
    let stream_progress = progress.stream(&plan.stream);
    // Each replaced stream is saved to its own directory.
    let keep_old = options.keep_old.as_ref();
    let options = RestoreOptions {
        keep_old: keep_old.map(|directory| directory.join(&plan.stream)),
        ..options.clone()
    };
    let restore = || {
        let (plan, stop) = (plan.clone(), stop.clone());
        restore_as_planned(connection, &backup, plan, &options, &*stream_progress, stop)
    };
    match restore().await {
        Err(error) if !connection.is_standalone() && is_misplaced(&plan, &error) => {
            stream_progress.note(&format!("{error}; trying again"));
            restore().await
        }
        result => result,
    }
}

/// Whether a cluster chose a server without room for the stream's `max_bytes`. It learns of the reservation of the
/// previous stream up to a second late, and may choose another server now.
fn is_misplaced(plan: &RestorePlan, error: &BackupError) -> bool {
    let reserves = plan.config.get("max_bytes").and_then(Value::as_u64) > Some(0);
    let lacks_storage = matches!(error, BackupError::Request { source, .. }
        if source.err_code().is_some_and(|code| NO_STORAGE.contains(&code)));
    plan.action == Action::Create && reserves && lacks_storage
}

//! Restores an account as it was planned. Upstreams are restored before their mirrors. A stream that fails does not stop
//! the others.

use std::collections::BTreeMap;
use std::fs;
use std::future::Future;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use lifeboat_wait::pause_for;

use super::replace::path_next_to;
use super::restore_stream::{RestoreTarget, restore_into};
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::{AccountRestoreOptions, RestoreOptions};
use crate::backup::plan::account_plan::{AccountPlan, PlannedStream};
use crate::backup::plan::placement::USAGE_REPORT_DELAY;
use crate::backup::plan::upload_form::UploadOrder;
use crate::backup::reservations::Reservations;
use crate::backup::restore_job::Stop;
use crate::backup::slots::Slots;
use crate::backup::summary::RestoreSummary;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::{Findings, topics};

/// The result of an account restore.
#[derive(Debug, Default)]
pub struct AccountRestoreSummary {
    /// Streams that were restored or skipped, by name.
    pub restored: BTreeMap<String, RestoreSummary>,
    /// Streams that the plan excluded because they cannot be restored, by name.
    pub not_restorable: BTreeMap<String, BackupError>,
    /// Streams whose restore failed, by name.
    pub failed: BTreeMap<String, BackupError>,
    /// The findings that belong to no restored stream, such as a stream that the backup lacks.
    pub findings: Findings,
    /// How long the restore took.
    pub elapsed: Duration,
}

impl AccountRestoreSummary {
    /// Returns the findings of the account and of its restored streams.
    pub fn all_findings(&self) -> Findings {
        let mut findings = self.findings.clone();
        for (name, stream) in &self.restored {
            findings.extend(stream.findings.clone().about_stream(name));
        }
        findings
    }

    /// Returns the paths of the backups of the replaced streams, for a caller that moves them.
    pub fn replaced_backups_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let streams = self.restored.values_mut();
        streams.filter_map(|stream| stream.replaced_backup.as_mut())
    }

    /// Records a limit that a restored stream lacks.
    pub(crate) fn add_missing_limit(&mut self, stream: &str, description: String) {
        if let Some(restored) = self.restored.get_mut(stream) {
            restored.findings.add(topics::MISSING_LIMIT, description);
        }
    }
}

/// Executes a plan from [`plan_account`](crate::backup::plan_account). When `stop` is ready, the partial streams are deleted. Streams that were
/// already restored are kept.
///
/// # Errors
/// [`BackupError::AccountNotRestorable`] if a harm is not allowed, and [`BackupError::Interrupted`] if `stop` was ready. The errors of single streams are in the summary.
pub async fn restore_account(
    connection: &Connection,
    plan: AccountPlan,
    options: &AccountRestoreOptions,
    progress: &dyn AccountProgress,
    stop: impl Future<Output = ()> + Send,
) -> Result<AccountRestoreSummary> {
    let harms = plan.refused_harms();
    if !harms.is_empty() {
        return Err(BackupError::AccountNotRestorable(harms.join("; ")));
    }
    let reservations = Reservations::default();
    let target = RestoreTarget {
        connection,
        reservations: &reservations,
    };
    let restored = restore_streams_of(target, plan, options, progress, stop.boxed()).await;
    let missing_limits = reservations.finish().boxed().await;
    let mut summary = restored?;
    for limit in missing_limits {
        summary.add_missing_limit(&limit.stream, limit.description);
    }
    Ok(summary)
}

/// Like [`restore_account`], for one of several accounts.
pub(crate) fn restore_streams_of<'a>(
    target: RestoreTarget<'a>,
    plan: AccountPlan,
    options: &'a AccountRestoreOptions,
    progress: &'a dyn AccountProgress,
    stop: BoxFuture<'a, ()>,
) -> BoxFuture<'a, Result<AccountRestoreSummary>> {
    Box::pin(async move {
        let mut options = options.clone();
        let keep_old = options.stream.keep_old.get_or_insert_with(|| {
            let name = plan.directory.file_name().unwrap_or_default();
            path_next_to(&plan.directory, &name.to_string_lossy())
        });
        let keep_old = keep_old.clone();
        let existed = keep_old.exists();
        let restored = execute(target, plan, &options, progress, stop.shared()).await;
        if !existed {
            // This only removes an empty directory. If streams were replaced, it contains their backups.
            let _removed = fs::remove_dir(&keep_old);
        }
        restored
    })
}

async fn execute(
    target: RestoreTarget<'_>,
    plan: AccountPlan,
    options: &AccountRestoreOptions,
    progress: &dyn AccountProgress,
    stop: Stop<'_>,
) -> Result<AccountRestoreSummary> {
    let began = Instant::now();
    let mut summary = AccountRestoreSummary {
        findings: plan.findings,
        ..AccountRestoreSummary::default()
    };
    progress.begin(plan.groups.iter().map(Vec::len).sum());
    for (name, error) in plan.not_restorable {
        progress.failed(&name, &error);
        summary.not_restorable.insert(name, error);
    }
    for group in plan.groups {
        let mut orders = group.iter().map(|planned| planned.plan.upload.order);
        let is_unordered = orders.all(|order| order == UploadOrder::Any);
        let jobs = if is_unordered { options.jobs.max(1) } else { 1 };
        let slots = &Slots::new(jobs, target.connection.round_trip());
        let restores = group.into_iter().map(|planned| {
            let stop = stop.clone();
            async move {
                let _slots = slots.take(planned.plan.bytes).await;
                let name = planned.plan.stream.clone();
                let restored = restore_planned(target, planned, &options.stream, progress, stop);
                (name, restored.await)
            }
        });
        let mut restores = futures_util::stream::iter(restores).buffer_unordered(slots.count());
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
    target: RestoreTarget<'_>,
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
    let has_choice_of_servers = matches!(plan.upload.order, UploadOrder::ByPlacement(_));
    let stop = stop.boxed();
    let restored = restore_into(target, &backup, plan, &options, &*stream_progress, stop).await;
    if has_choice_of_servers {
        // The cluster places the next stream by the reservations that it knows.
        target.reservations.set_all().await;
        pause_for(USAGE_REPORT_DELAY).await;
    }
    restored
}

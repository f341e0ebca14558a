//! Restores an account. All streams are planned before the first one is restored, and origins are restored before
//! their mirrors. A stream that fails does not stop the others.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use serde_json::Value;

use super::replace::path_next_to;
use super::restore_stream::restore_as_planned;
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::{AccountRestoreOptions, RestoreOptions};
use crate::backup::plan::permissions::check_permissions;
use crate::backup::plan::plan_stream::{describe_accounts, detect_publisher, plan_restore_into};
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::plan::store_probe::NO_STORAGE;
use crate::backup::plan::stream_backup::StreamBackup;
use crate::backup::plan::surroundings::check_surroundings;
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::restore_job::Stop;
use crate::backup::summary::RestoreSummary;
use crate::jetstream::Connection;
use lifeboat_archive::model::{NameFilter, group_upstreams_first};
use lifeboat_archive::offline::{AccountFiles, AccountStreams};
use lifeboat_archive::{DefectKind, Severity};

/// Number of archives that are read in parallel.
const PARALLEL_READS: usize = 8;

/// What a restore of an account would do.
#[derive(Debug, Default)]
pub struct AccountPlan {
    directory: PathBuf,
    /// The streams, with origins before their mirrors. The streams of a group are restored in parallel.
    groups: Vec<Vec<PlannedStream>>,
    /// Streams that cannot be restored, by name.
    pub not_restorable: BTreeMap<String, BackupError>,
    /// Limits of the account or its servers that the streams exceed together.
    pub exceeded_limits: Vec<String>,
    /// Streams that the account had and the backup lacks, in sentences.
    pub missing: Vec<String>,
    /// Additional information about the account, in sentences.
    pub notes: Vec<String>,
}

/// A backup that was opened, and the plan for its restore.
#[derive(Debug)]
struct PlannedStream {
    backup: StreamBackup,
    plan: RestorePlan,
}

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

impl AccountPlan {
    /// Returns the plans of all streams in the order of their restore.
    pub fn streams(&self) -> impl Iterator<Item = &RestorePlan> {
        self.groups.iter().flatten().map(|planned| &planned.plan)
    }

    /// Checks that the restore can start.
    ///
    /// # Errors
    /// [`BackupError::AccountNotRestorable`] if the streams exceed the limits of the account, if no stream can be
    /// restored, or if `all_or_nothing` is set and one of them cannot be restored.
    pub fn check(&self, all_or_nothing: bool) -> Result<()> {
        let mut reasons = self.exceeded_limits.clone();
        if all_or_nothing || self.streams().next().is_none() {
            let not_restorable = self.not_restorable.iter();
            reasons.extend(not_restorable.map(|(name, error)| format!("{name}: {error}")));
        }
        if reasons.is_empty() {
            return Ok(());
        }
        Err(BackupError::AccountNotRestorable(reasons.join("; ")))
    }

    /// Moves streams with obstacles to `not_restorable`. Returns the others.
    fn exclude_impossible(&mut self, streams: Vec<PlannedStream>) -> Vec<PlannedStream> {
        let mut possible = Vec::new();
        for stream in streams {
            match stream.plan.check() {
                Ok(()) => possible.push(stream),
                Err(error) => {
                    self.not_restorable.insert(stream.plan.stream, error);
                }
            }
        }
        possible
    }
}

/// Plans the restore of an account. Every archive is read to its end.
///
/// # Errors
/// When a server does not respond, or no selected stream is in the backup.
pub async fn plan_account(
    connection: &Connection,
    directory: &Path,
    options: &AccountRestoreOptions,
) -> Result<AccountPlan> {
    plan_account_boxed(connection, directory, options).await
}

fn plan_account_boxed<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a AccountRestoreOptions,
) -> BoxFuture<'a, Result<AccountPlan>> {
    Box::pin(async move {
        let (mut account, paths) = begin_plan(directory, &options.names)?;
        let target = TargetAccount::fetch(connection).await?;
        let planning = paths.into_iter().map(|(name, path)| {
            let planned = plan_stream(&target, path, &options.stream);
            planned.map(|planned| (name, planned))
        });
        let mut planning = futures_util::stream::iter(planning).buffered(PARALLEL_READS);
        let mut streams = Vec::new();
        while let Some((name, planned)) = planning.next().await {
            match planned {
                Ok(planned) => streams.push(planned),
                Err(error @ BackupError::Request { .. }) => return Err(error),
                Err(error) => {
                    account.not_restorable.insert(name, error);
                }
            }
        }
        let accounts = streams
            .iter()
            .filter_map(|one| describe_accounts(&one.backup, &target));
        account.notes.extend(accounts.collect::<BTreeSet<_>>());
        let plans = streams.iter_mut().map(|stream| &mut stream.plan);
        check_permissions(connection, plans.collect()).await?;
        let mut streams = account.exclude_impossible(streams);
        let planned = streams.iter_mut();
        let planned = planned.map(|stream| (&stream.backup, &mut stream.plan));
        let surroundings = check_surroundings(&target, planned.collect()).await?;
        account.exceeded_limits = surroundings.exceeded_limits;
        account.notes.extend(surroundings.notes);
        let mut streams = account.exclude_impossible(streams);
        let plans = streams.iter().map(|stream| &stream.plan);
        let plans: Vec<&RestorePlan> = plans.filter(|plan| plan.sends_messages()).collect();
        let subjects = plans.iter().flat_map(|plan| plan.subjects());
        let published = detect_publisher(connection, subjects).await;
        let plans = streams.iter_mut().map(|stream| &mut stream.plan);
        for plan in plans.filter(|plan| plan.sends_messages()) {
            plan.warn_about_publisher(published.as_deref());
        }
        account.groups = group_upstreams_first(streams, |stream: &PlannedStream| {
            (stream.plan.stream.as_str(), &stream.plan.config)
        });
        Ok(account)
    })
}

/// Creates a plan without streams. Also returns the directories of the streams to plan, by name.
fn begin_plan(
    directory: &Path,
    selected: &NameFilter,
) -> Result<(AccountPlan, BTreeMap<String, PathBuf>)> {
    let files = AccountFiles::open(directory)?;
    let streams = AccountStreams::open(&files, selected)?;
    if streams.backups.is_empty() && streams.unusable.is_empty() {
        return Err(BackupError::InvalidInput(format!(
            "{} contains none of the selected streams",
            directory.display()
        )));
    }
    let mut account = AccountPlan {
        directory: directory.to_owned(),
        ..AccountPlan::default()
    };
    match &files.record {
        _ if files.is_unfinished => account.missing.push(String::from(
            "this backup was interrupted: streams may be missing",
        )),
        Some(record) => account.missing.extend(record.missing_streams()),
        None => {}
    }
    for defect in streams.defects.kept() {
        if defect.kind == DefectKind::NoManifest {
            account.notes.push(defect.detail.clone());
        } else if defect.severity == Severity::Missing {
            account
                .missing
                .extend(files.record.is_none().then(|| defect.detail.clone()));
        } else if defect.severity == Severity::Note || streams.backups.contains_key(&defect.place) {
            account.notes.push(defect.to_string());
        }
    }
    let unusable = streams.unusable.into_iter();
    account.not_restorable = unusable.map(|(name, error)| (name, error.into())).collect();
    let backups = streams.backups.into_iter();
    Ok((
        account,
        backups.map(|(name, backup)| (name, backup.path)).collect(),
    ))
}

async fn plan_stream(
    target: &TargetAccount,
    path: PathBuf,
    options: &RestoreOptions,
) -> Result<PlannedStream> {
    let backup = StreamBackup::open(&path).await?;
    let plan = plan_restore_into(target, &backup, options).await?;
    Ok(PlannedStream { backup, plan })
}

/// Executes a plan from [`plan_account`]. When `stop` is ready, the partial streams are deleted. Streams that were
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

//! Plans the restore of all streams of an account, before the first one is restored.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};

use super::account_plan::{AccountPlan, PlannedStream};
use super::backup_span::BackupSpan;
use super::other_account::compare_accounts;
use super::permissions::check_permissions;
use super::plan_stream::{begin_stream_plan, finish_stream_plan, plan_offline};
use super::publishers::detect_publisher_of_account;
use super::room::plan_uploads;
use super::surroundings::check_surroundings;
use super::target_account::TargetAccount;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::{AccountRestoreOptions, RestoreOptions};
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::offline::{AccountFiles, AccountStreams, BackupFiles};
use lifeboat_archive::internal::{DefectKind, Severity};
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{NameFilter, group_upstreams_first};

/// Number of archives that are read in parallel.
const PARALLEL_READS: usize = 8;

impl AccountPlan {
    /// Awaits the plans of several streams, by their names. Moves those that fail to `not_restorable`.
    async fn collect_plans(
        &mut self,
        plannings: Vec<(String, BoxFuture<'_, Result<PlannedStream>>)>,
    ) -> Result<Vec<PlannedStream>> {
        let (names, plannings): (Vec<_>, Vec<_>) = plannings.into_iter().unzip();
        let mut results = futures_util::stream::iter(plannings).buffered(PARALLEL_READS);
        let mut streams = Vec::new();
        for name in names {
            match results.next().await {
                Some(Ok(planned)) => streams.push(planned),
                Some(Err(error @ BackupError::Request { .. })) => return Err(error),
                Some(Err(error)) => drop(self.not_restorable.insert(name, error)),
                None => break,
            }
        }
        Ok(streams)
    }

    /// Moves streams with obstacles to `not_restorable`. Returns the others.
    fn exclude_impossible(&mut self, streams: Vec<PlannedStream>) -> Vec<PlannedStream> {
        let mut possible = Vec::new();
        for stream in streams {
            match stream.plan.check() {
                Err(error) if stream.plan.has_obstacle() => {
                    self.not_restorable.insert(stream.plan.stream, error);
                }
                Ok(()) | Err(_) => possible.push(stream),
            }
        }
        possible
    }
}

/// Plans the restore of an account. Every archive is read to its end.
///
/// # Errors
/// When a server does not respond, or no selected stream is in the backup.
pub fn plan_account<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a AccountRestoreOptions,
) -> BoxFuture<'a, Result<AccountPlan>> {
    Box::pin(async move {
        let (mut account, backups) = begin_plan(directory, &options.names)?;
        let target = TargetAccount::fetch(connection).await?;
        account.allowances.clone_from(&options.stream.allowances);
        let (published, streams) = tokio::join!(
            detect_publisher_of_account(&target, &backups, &options.stream),
            read_streams(&target, &backups, &options.stream, &mut account)
        );
        let mut streams = plan_streams(&target, streams?, &options.stream, &mut account).await?;
        for stream in &streams {
            let finding = compare_accounts(&stream.backup.files.origin(), &target.origin);
            let new = finding.filter(|finding| !account.findings.contains(finding));
            account.findings.extend(new);
        }
        let plans = streams.iter_mut().map(|stream| &mut stream.plan);
        account.missing_permissions =
            check_permissions(connection, plans.collect(), &options.stream).await?;
        let mut streams = account.exclude_impossible(streams);
        let planned = streams.iter_mut();
        let planned = planned.map(|stream| (&stream.backup, &mut stream.plan));
        let surroundings = check_surroundings(&target, planned.collect(), &account.span).await?;
        account.exceeded_limits = surroundings.exceeded;
        account.findings.extend(surroundings.findings);
        account.findings.add_all(
            topics::TARGET_BEHAVIOUR,
            target.describe_unconfirmed_loading(),
        );
        let mut streams = account.exclude_impossible(streams);
        let plans = streams.iter_mut().map(|stream| &mut stream.plan);
        for plan in plans.filter(|plan| plan.sends_messages()) {
            plan.warn_about_publisher(published.as_deref());
        }
        account.groups = group_upstreams_first(streams, |stream: &PlannedStream| {
            (stream.plan.stream.as_str(), &stream.plan.config)
        });
        let refused = BTreeSet::from_iter(account.not_restorable.keys().cloned());
        account.reject_copies_of(|one| one.api.is_none() && refused.contains(one.name));
        // The plan of a system checks these copies together with those in other accounts.
        if connection.membership().is_none() {
            let findings = account.check_kept_streams(&target).await;
            account.findings.extend(findings);
        }
        Ok(account)
    })
}

/// Plans what needs no server. The result must not be executed.
pub(crate) async fn plan_account_offline(
    directory: &Path,
    options: &AccountRestoreOptions,
) -> Result<AccountPlan> {
    let (mut account, backups) = begin_plan(directory, &options.names)?;
    let mut streams = Vec::new();
    for (name, files) in backups {
        let opened = StreamBackup::open(&files.path).await;
        match opened.and_then(|backup| Ok((plan_offline(&backup, &options.stream)?, backup))) {
            Ok((mut plan, backup)) => {
                plan.consumers.clone_from(&backup.consumers);
                plan.format = backup.archive.format()?;
                streams.push(PlannedStream { backup, plan });
            }
            Err(error) => drop(account.not_restorable.insert(name, error)),
        }
    }
    account.groups = vec![account.exclude_impossible(streams)];
    account.findings.add(
        topics::TARGET_BEHAVIOUR,
        String::from("its login, limits and placement are checked after its JWT is pushed"),
    );
    Ok(account)
}

/// Creates a plan without streams. Also returns the backups of the streams to plan, by name.
pub(super) fn begin_plan(
    directory: &Path,
    selected: &NameFilter,
) -> Result<(AccountPlan, BTreeMap<String, BackupFiles>)> {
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
        span: (files.record.as_ref()).map_or_else(BackupSpan::default, BackupSpan::of_account),
        ..AccountPlan::default()
    };
    match &files.record {
        _ if files.is_unfinished => account.findings.add(
            topics::INCOMPLETE_BACKUP,
            String::from("this backup was interrupted: streams may be missing"),
        ),
        Some(record) => account.findings.extend(record.missing_streams()),
        None => {}
    }
    for defect in streams.defects.kept() {
        if defect.kind == DefectKind::NoManifest {
            account
                .findings
                .add(topics::BACKUP_REMARK, defect.detail.clone());
        } else if defect.severity == Severity::Missing {
            account.findings.add_all(
                topics::INCOMPLETE_BACKUP,
                files.record.is_none().then(|| defect.detail.clone()),
            );
        } else if defect.severity == Severity::Note || streams.backups.contains_key(&defect.place) {
            account
                .findings
                .add(topics::BACKUP_REMARK, defect.to_string());
        }
    }
    let unusable = streams.unusable.into_iter();
    account.not_restorable = unusable.map(|(name, error)| (name, error.into())).collect();
    Ok((account, streams.backups))
}

/// Reads the archives, and begins their plans. Adds the streams that can't be planned to `account`.
async fn read_streams(
    target: &TargetAccount,
    backups: &BTreeMap<String, BackupFiles>,
    options: &RestoreOptions,
    account: &mut AccountPlan,
) -> Result<Vec<PlannedStream>> {
    let beginnings = backups.iter().map(|(name, files)| {
        let beginning = async move {
            let backup = StreamBackup::open(&files.path).await?;
            let plan = begin_stream_plan(target, &backup, options).await?;
            Ok(PlannedStream { backup, plan })
        };
        (name.clone(), beginning.boxed())
    });
    account.collect_plans(beginnings.collect()).await
}

/// Finishes the plans of the streams. Adds those that can't be planned to `account`.
async fn plan_streams(
    target: &TargetAccount,
    mut streams: Vec<PlannedStream>,
    options: &RestoreOptions,
    account: &mut AccountPlan,
) -> Result<Vec<PlannedStream>> {
    let uploads = streams.iter_mut();
    let uploads = uploads.map(|stream| (&stream.backup, &mut stream.plan));
    let notes = plan_uploads(target, uploads.collect(), options.if_exists).await;
    account.findings.add_all(topics::TARGET_BEHAVIOUR, notes);
    streams.sort_by_key(|stream| stream.plan.upload.order);
    let endings = streams.into_iter().map(|PlannedStream { backup, plan }| {
        let name = plan.stream.clone();
        let ending = async move {
            let plan = finish_stream_plan(target, &backup, options, plan).await?;
            Ok(PlannedStream { backup, plan })
        };
        (name, ending.boxed())
    });
    account.collect_plans(endings.collect()).await
}

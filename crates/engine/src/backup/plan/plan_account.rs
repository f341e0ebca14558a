//! Plans the restore of all streams of an account, before the first one is restored.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};

use super::backup_span::BackupSpan;
use super::kept_upstreams::{KeptLink, LinkRemark, check_kept_links};
use super::missing_permissions::MissingPermissions;
use super::permissions::check_permissions;
use super::plan_stream::{begin_stream_plan, describe_accounts, finish_stream_plan, plan_offline};
use super::publishers::detect_publisher_of_account;
use super::restore_plan::RestorePlan;
use super::room::plan_uploads;
use super::surroundings::check_surroundings;
use super::target_account::{Keeping, TargetAccount};
use crate::backup::error::{BackupError, Result};
use crate::backup::options::{AccountRestoreOptions, RestoreOptions};
use crate::backup::stream_backup::StreamBackup;
use crate::copies::UpstreamName;
use crate::jetstream::Connection;
use lifeboat_archive::model::{NameFilter, group_upstreams_first};
use lifeboat_archive::offline::{AccountFiles, AccountStreams, BackupFiles};
use lifeboat_archive::{DefectKind, Severity};

/// Number of archives that are read in parallel.
const PARALLEL_READS: usize = 8;

/// What a restore of an account would do.
#[derive(Debug, Default)]
pub struct AccountPlan {
    pub(crate) directory: PathBuf,
    pub(crate) span: BackupSpan,
    /// The streams, with origins before their mirrors. The streams of a group are restored in parallel.
    pub(crate) groups: Vec<Vec<PlannedStream>>,
    /// Streams that cannot be restored, by name.
    pub not_restorable: BTreeMap<String, BackupError>,
    /// Limits of the account or its servers that the streams exceed together.
    pub exceeded_limits: Vec<String>,
    /// The permissions that the user lacks for some of the streams.
    pub missing_permissions: Option<MissingPermissions>,
    /// Streams that the account had and the backup lacks, in sentences.
    pub missing: Vec<String>,
    /// Additional information about the account, in sentences.
    pub notes: Vec<String>,
}

/// A backup that was opened, and the plan for its restore.
#[derive(Debug)]
pub(crate) struct PlannedStream {
    pub(crate) backup: StreamBackup,
    pub(crate) plan: RestorePlan,
}

impl AccountPlan {
    /// Returns the plans of all streams in the order of their restore.
    pub fn streams(&self) -> impl Iterator<Item = &RestorePlan> {
        self.groups.iter().flatten().map(|planned| &planned.plan)
    }

    /// Returns the directory of the backup of each stream.
    #[doc(hidden)]
    pub fn backups(&self) -> BTreeMap<String, PathBuf> {
        let streams = self.groups.iter().flatten();
        streams
            .map(|planned| {
                (
                    planned.plan.stream.clone(),
                    planned.backup.files.path.clone(),
                )
            })
            .collect()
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

    pub(crate) fn planned_mut(
        &mut self,
    ) -> impl Iterator<Item = (&StreamBackup, &mut RestorePlan)> {
        let all = self.groups.iter_mut().flatten();
        all.map(|one| (&one.backup, &mut one.plan))
    }

    /// Returns the streams whose archives are sent.
    pub(crate) fn restored_mut(&mut self) -> Vec<(&StreamBackup, &mut RestorePlan)> {
        let sent = self.planned_mut().filter(|(_, plan)| plan.sends_messages());
        sent.collect()
    }

    /// Returns the backup of a stream that exists, and is kept.
    pub(crate) fn kept(&self, stream: &str) -> Option<&StreamBackup> {
        let mut planned = self.groups.iter().flatten();
        let own = planned.find(|one| one.plan.stream == stream);
        own.filter(|one| !one.plan.sends_messages())
            .map(|one| &one.backup)
    }

    pub(crate) fn add_remark(&mut self, remark: LinkRemark) {
        match remark {
            LinkRemark::Harm(text) => self.missing.push(text),
            LinkRemark::Note(text) => self.notes.push(text),
        }
    }

    /// Checks the existing copies of the streams that are kept.
    async fn check_copies_of_kept(&mut self, target: &TargetAccount) {
        let sent = self.streams().filter(|plan| plan.sends_messages());
        let sent = BTreeSet::from_iter(sent.map(|plan| plan.stream.as_str()));

        let mut links = Vec::new();
        for copy in target.local_copies() {
            let upstream = self.kept(copy.upstream.name);
            if let Some(upstream_backup) = upstream.filter(|_| !sent.contains(copy.info.name())) {
                let copy_backup = self.kept(copy.info.name());
                links.push(KeptLink {
                    copy,
                    copy_backup: copy_backup
                        .filter(|backup| self.span.has_both([backup, upstream_backup])),
                    upstream_login: &target.connection,
                    upstream_backup,
                });
            }
        }

        for remark in check_kept_links(&links).await.into_iter().flatten() {
            self.add_remark(remark);
        }
    }

    /// Moves some streams to a plan of their own.
    pub(crate) fn take(&mut self, names: &BTreeSet<String>) -> Self {
        let groups = self.groups.iter_mut();
        let groups = groups.map(|group| {
            group
                .extract_if(.., |one| names.contains(&one.plan.stream))
                .collect()
        });
        Self {
            directory: self.directory.clone(),
            groups: groups.collect(),
            ..Self::default()
        }
    }

    /// Moves a stream to `not_restorable`.
    pub(crate) fn reject(&mut self, stream: &str, reasons: String) {
        self.take(&BTreeSet::from([stream.to_owned()]));
        let error = BackupError::NotRestorable {
            stream: stream.to_owned(),
            reasons,
        };
        self.not_restorable.insert(stream.to_owned(), error);
    }

    /// Rejects the copies that can be ahead of an upstream that is refused. They would adjust to the stream that is in its
    /// way, and lose or repeat messages once that is replaced.
    pub(crate) fn reject_copies_of(&mut self, is_refused: impl Fn(UpstreamName<'_>) -> bool) {
        let harmed = (self.streams()).filter(|one| one.sends_messages() && one.has_harm);
        let waiting = Vec::from_iter(harmed.filter_map(|copy| {
            let upstream = UpstreamName::all_of(&copy.config).find(|one| is_refused(*one))?;
            Some((copy.stream.clone(), upstream.label()))
        }));
        for (copy, upstream) in waiting {
            self.reject(&copy, format!(
                "it can be ahead of its upstream {upstream}, which can't be restored; restore that first, or select only this stream with --include"
            ));
        }
    }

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
    plan_account_keeping(connection, directory, options, None).await
}

pub(crate) fn plan_account_keeping<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a AccountRestoreOptions,
    keeping: Option<Keeping>,
) -> BoxFuture<'a, Result<AccountPlan>> {
    Box::pin(async move {
        let (mut account, backups) = begin_plan(directory, &options.names)?;
        let mut target = TargetAccount::fetch(connection).await?;
        target.keeping = keeping;
        let (published, streams) = tokio::join!(
            detect_publisher_of_account(&target, &backups, &options.stream),
            read_streams(&target, &backups, &options.stream, &mut account)
        );
        let mut streams = plan_streams(&target, streams?, &options.stream, &mut account).await?;
        let accounts = streams
            .iter()
            .filter_map(|one| describe_accounts(&one.backup, &target));
        account.notes.extend(accounts.collect::<BTreeSet<_>>());
        let plans = streams.iter_mut().map(|stream| &mut stream.plan);
        account.missing_permissions =
            check_permissions(connection, plans.collect(), &options.stream).await?;
        let mut streams = account.exclude_impossible(streams);
        let planned = streams.iter_mut();
        let planned = planned.map(|stream| (&stream.backup, &mut stream.plan));
        let surroundings = check_surroundings(&target, planned.collect(), &account.span).await?;
        account.exceeded_limits = surroundings.exceeded;
        account.notes.extend(surroundings.notes);
        account.notes.extend(target.describe_unconfirmed_loading());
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
            account.check_copies_of_kept(&target).await;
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
    account.notes.push(String::from(
        "its login, limits and placement are checked after its JWT is pushed",
    ));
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
    account.notes.extend(notes);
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

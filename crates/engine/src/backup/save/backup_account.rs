//! Backs up the streams of an account in parallel, each to its own directory. A record lists every stream of
//! the account and its outcome.

use std::path::Path;
use std::time::Instant;

use futures_util::future::BoxFuture;
use glob::Pattern;

use super::account::joint::{JointRun, for_each_account};
use super::account::order::{StreamSelection, fetch_overview};
use super::account::resume::FirstRun;
use super::account::run::{AccountRun, AccountSummary};
use super::account::staging::AccountStaging;
use super::backup_stream::now;
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::AccountOptions;
use lifeboat_archive::internal::offline::{AccountFiles, AccountRecord, BackupFiles, StreamRecord};
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::Identity;
use lifeboat_model::internal::finding::{Detail, Finding, topics};

/// Backs up an account to a directory.
///
/// The directory is hidden until every stream was tried. If the future is dropped earlier, `resume` continues with
/// the streams that were saved. A stream that fails does not stop the others: callers should check
/// [`AccountRecord::missing`].
///
/// # Errors
/// [`UnfinishedBackup`](crate::backup::BackupError::UnfinishedBackup) if there is an interrupted backup and `resume` is
/// not set. Other errors if the streams cannot be listed, or all of them fail.
pub async fn back_up_account(
    connection: &Connection,
    target: &Path,
    options: &AccountOptions,
    progress: &dyn AccountProgress,
) -> Result<AccountSummary> {
    let job = AccountJob::new(connection, target, options, progress);
    back_up_accounts(&[job]).await?.remove(0)
}

/// An account to back up.
pub struct AccountJob<'a> {
    pub connection: Connection,
    pub directory: &'a Path,
    pub options: &'a AccountOptions,
    pub progress: &'a dyn AccountProgress,
}

impl<'a> AccountJob<'a> {
    pub fn new(
        connection: &Connection,
        directory: &'a Path,
        options: &'a AccountOptions,
        progress: &'a dyn AccountProgress,
    ) -> Self {
        Self {
            connection: connection.for_backup(),
            directory,
            options,
            progress,
        }
    }
}

/// Backs up accounts under one contract. Returns a result for each job.
pub(crate) fn back_up_accounts<'a>(
    jobs: &'a [AccountJob<'a>],
) -> BoxFuture<'a, Result<Vec<Result<AccountSummary>>>> {
    Box::pin(async move {
        let starts = for_each_account(jobs.iter().map(Start::read)).await;
        let mut runs = Vec::from_iter(starts.iter().flatten().map(Start::run));
        save_all(&mut runs).await?;
        let mut summaries = Vec::new();
        for (mut run, start) in runs.into_iter().zip(starts.iter().flatten()) {
            run.report_moved_jobs(&start.first_run);
            summaries.push(run.finish());
        }
        let ends = with_summaries(starts, summaries)
            .into_iter()
            .map(|saved| async {
                let (start, summary) = saved?;
                start.commit(summary).await
            });
        Ok(for_each_account(ends).await)
    })
}

/// Gives each account that has started the result of its run.
pub(super) fn with_summaries<T>(
    starts: Vec<Result<T>>,
    summaries: Vec<Result<AccountSummary>>,
) -> Vec<Result<(T, AccountSummary)>> {
    let mut summaries = summaries.into_iter();
    let pair = |start: Result<T>| Ok((start?, summaries.next().expect("each start has a run")?));
    starts.into_iter().map(pair).collect()
}

/// Backs up the selected streams, and makes their backups fit together.
pub(super) async fn save_all(runs: &mut [AccountRun<'_>]) -> Result<()> {
    let mut joint = JointRun::new(runs);
    joint.save_all_of(true).await;
    joint.complete_queues().await?;
    joint.save_all_of(false).await;
    joint.align_copies().await;
    Ok(())
}

/// An account before the first stream of any account is saved.
struct Start<'a> {
    job: &'a AccountJob<'a>,
    began: Instant,
    staging: AccountStaging,
    options: AccountOptions,
    selection: StreamSelection,
    record: AccountRecord,
    first_run: FirstRun,
}

impl<'a> Start<'a> {
    async fn read(job: &'a AccountJob<'a>) -> Result<Self> {
        let began = Instant::now();
        let staging = AccountStaging::open(job.directory, job.options.resume)?;
        let options = staging.resume_options(job.options)?;
        let mut selection = StreamSelection::fetch(&job.connection, &options, &[]).await?;
        check_same_account(&job.connection, &staging.path, &selection).await?;
        job.progress.begin(selection.selected.len());
        let record = begin_record(&staging, &selection, &options)?;
        let earlier = staging.earlier.as_ref();
        let first_run = FirstRun::begin(&staging.path, &record, earlier, &mut selection)?;
        Ok(Self {
            job,
            began,
            staging,
            options,
            selection,
            record,
            first_run,
        })
    }

    fn run(&self) -> AccountRun<'_> {
        AccountRun {
            connection: &self.job.connection,
            options: &self.options,
            progress: self.job.progress,
            selection: &self.selection,
            directory: self.staging.path.clone(),
            is_new: self.staging.earlier.is_none(),
            increments: None,
            summary: AccountSummary::begin(self.job.directory, self.record.clone()),
            first_failure: None,
        }
    }

    async fn commit(mut self, mut summary: AccountSummary) -> Result<AccountSummary> {
        let connection = &self.job.connection;
        complete_record(
            connection,
            &self.options,
            &self.selection,
            &mut summary.record,
        )
        .await?;
        if summary.record.server.is_none() && connection.is_standalone() {
            summary.record.server = connection.server_version();
        }
        summary.record.ended_at = now();
        summary.record.write(&self.staging.path)?;
        FirstRun::end(&self.staging.path)?;
        self.staging.finish(self.job.directory)?;
        summary.elapsed = self.began.elapsed();
        Ok(summary)
    }
}

impl AccountRun<'_> {
    /// Fails if all streams have failed.
    pub(super) fn finish(mut self) -> Result<AccountSummary> {
        self.summary.kept.sort_unstable();
        match self.first_failure {
            Some(error) if self.summary.record.saved().next().is_none() => Err(error),
            Some(_) | None => Ok(self.summary),
        }
    }
}

/// Refuses to continue the backup of another account.
async fn check_same_account(
    connection: &Connection,
    directory: &Path,
    selection: &StreamSelection,
) -> Result<()> {
    let infos: Vec<_> = selection.infos.values().cloned().collect();
    let own = connection.origin(&infos).await;
    for name in AccountFiles::open(directory)?.streams {
        let files = BackupFiles::open(&directory.join(name));
        let saved = files.map(|files| files.origin()).unwrap_or_default();
        if saved.compare(&own) == Identity::Another {
            return Err(BackupError::InvalidInput(format!(
                "{} has streams of {saved}, but this is {own}; back it up to another directory",
                directory.display()
            )));
        }
    }
    Ok(())
}

/// Creates the record with the name patterns and the streams that an earlier run saved.
fn begin_record(
    staging: &AccountStaging,
    selection: &StreamSelection,
    options: &AccountOptions,
) -> Result<AccountRecord> {
    let mut record = AccountRecord::new(selection.counts, now());
    let texts = |patterns: &[Pattern]| patterns.iter().map(ToString::to_string).collect();
    record.include = texts(&options.names.include);
    record.exclude = texts(&options.names.exclude);
    staging.write_initial_record(&record)?;
    // Streams that were saved earlier stay in the record, even if they are not selected now, or were deleted since.
    match &staging.earlier {
        Some(earlier) => {
            record.began_at.clone_from(&earlier.began_at);
            // What moved between the saved streams stays missing. Only the counts are compared again.
            record.unexplained.clone_from(&earlier.unexplained);
            (record.unexplained).retain(|missing| !missing.is(Detail::Listing));
            let streams = earlier.streams.iter();
            let saved = streams.filter(|(_, stream)| matches!(stream, StreamRecord::Saved { .. }));
            for (name, stream) in saved {
                let mut stream = stream.clone();
                if !staging.path.join(name).is_dir() {
                    let reason = String::from("the directory of its earlier backup is missing");
                    stream = StreamRecord::Failed { reason };
                } else if let StreamRecord::Saved { missing, .. } = &mut stream
                    && let Ok(files) = BackupFiles::open(&staging.path.join(name))
                {
                    // This run finds out again whether the stream was created again.
                    *missing = files.missing();
                }
                record.streams.insert(name.clone(), stream);
            }
        }
        None => {
            for name in AccountFiles::open(&staging.path)?.streams {
                let files = BackupFiles::open(&staging.path.join(&name))?;
                let manifest = files.manifest.as_ref();
                let saved = manifest.map(|sealed| StreamRecord::saved(sealed, files.missing()));
                record.streams.extend(saved.map(|saved| (name, saved)));
            }
        }
    }
    Ok(record)
}

/// Adds the streams that were not backed up, and compares the record with the current state of the account.
pub(super) async fn complete_record(
    connection: &Connection,
    options: &AccountOptions,
    selection: &StreamSelection,
    record: &mut AccountRecord,
) -> Result<()> {
    let mut overview = None;
    if !connection.is_meta_lost() {
        overview = fetch_overview(connection).await?.ok();
    }
    if selection.may_lack_names {
        let text = "the cluster has no meta leader, so it is unknown whether the account has further streams";
        record.unexplained.push(doubt_listing(text));
    } else if selection.may_be_cut_off() && !options.names.has_only_names() {
        let text = "the server may be cut off from its cluster, so the account can have further streams; repeat the backup";
        record.unexplained.push(doubt_listing(text));
    }
    let is_listed = overview.is_some();
    let (counts_after, names) =
        overview.unwrap_or_else(|| (selection.counts, selection.all.clone()));
    record.counts_after = counts_after;
    for name in selection.all.iter().chain(&names) {
        let stream = record.streams.entry(name.clone());
        stream.or_insert_with(|| match options.names.matches(name) {
            true => StreamRecord::CreatedLater,
            false => StreamRecord::Excluded,
        });
    }
    for name in names.iter().filter(|_| is_listed) {
        if let Some(stream @ StreamRecord::Deleted) = record.streams.get_mut(name) {
            let reason = String::from("the server listed the stream but did not find it");
            *stream = StreamRecord::Failed { reason };
        }
    }
    // A stream that was created or deleted during the backup explains one of the differences, but not both.
    let listed = (selection.all.len() as u64, names.len() as u64);
    if record.counts_before.streams > listed.0 && record.counts_after.streams > listed.1 {
        record.unexplained.push(doubt_listing(format!(
            "the account counts {} streams, but lists only {}",
            record.counts_after.streams, listed.1
        )));
    }
    Ok(())
}

fn doubt_listing(text: impl Into<String>) -> Finding {
    Finding::new(topics::INCOMPLETE_BACKUP, text).with(Detail::Listing)
}

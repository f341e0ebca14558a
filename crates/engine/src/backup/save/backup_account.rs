//! Backs up the streams of an account in parallel, each to its own directory. A record lists every stream of
//! the account and its outcome.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use glob::Pattern;

use super::account::order::{StreamSelection, fetch_overview};
use super::account::resume::FirstRun;
use super::account::run::{AccountRun, AccountSummary};
use super::account::staging::AccountStaging;
use super::backup_stream::now;
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::AccountOptions;
use crate::jetstream::Connection;
use lifeboat_archive::model::Identity;
use lifeboat_archive::offline::{AccountFiles, AccountRecord, BackupFiles, StreamRecord};

const COUNTS_DIFFER: &str = "the account counts";
const NOT_LISTED: &str =
    "the cluster has no meta leader, so it is unknown whether the account has further streams";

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
    back_up_account_boxed(connection, target, options, progress).await
}

fn back_up_account_boxed<'a>(
    connection: &'a Connection,
    target: &'a Path,
    options: &'a AccountOptions,
    progress: &'a dyn AccountProgress,
) -> BoxFuture<'a, Result<AccountSummary>> {
    Box::pin(async move {
        let began = Instant::now();
        let connection = &connection.for_backup();
        let mut staging = AccountStaging::open(target, options.resume)?;
        let options = &staging.resume_options(options)?;
        let mut selection = StreamSelection::fetch(connection, options, &[]).await?;
        check_same_account(connection, &staging.path, &selection).await?;
        progress.begin(selection.groups.iter().map(Vec::len).sum());
        let record = begin_record(&staging, &selection, options)?;
        let records = (&record, staging.earlier.as_ref());
        let first_run = FirstRun::begin(&staging.path, records, &mut selection)?;
        let summary = AccountSummary {
            directory: target.to_owned(),
            record,
            streams: BTreeMap::new(),
            kept: Vec::new(),
            elapsed: Duration::ZERO,
        };
        let mut run = AccountRun {
            connection,
            options,
            progress,
            selection: &selection,
            directory: staging.path.clone(),
            is_new: staging.earlier.is_none(),
            increments: None,
            summary,
            first_failure: None,
        };
        run.save_all().await?;
        run.report_moved_jobs(&first_run);
        let mut summary = run.finish()?;
        complete_record(connection, options, &selection, &mut summary.record).await?;
        if summary.record.server.is_none() && connection.is_standalone() {
            summary.record.server = connection.server_version();
        }
        summary.record.ended_at = now();
        summary.record.write(&staging.path)?;
        FirstRun::end(&staging.path)?;
        staging.finish(target)?;
        summary.elapsed = began.elapsed();
        Ok(summary)
    })
}

impl AccountRun<'_> {
    /// Backs up the selected streams, and makes their backups fit together.
    pub(super) async fn save_all(&mut self) -> Result<()> {
        let selection = self.selection;
        for group in selection.groups_of(true) {
            self.save(group).await;
        }
        self.complete_queues().await?;
        for group in selection.groups_of(false) {
            self.save(group).await;
        }
        self.align_copies().await;
        Ok(())
    }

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
            (record.unexplained)
                .retain(|missing| !missing.starts_with(COUNTS_DIFFER) && missing != NOT_LISTED);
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
        record.unexplained.push(NOT_LISTED.to_owned());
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
        record.unexplained.push(format!(
            "{COUNTS_DIFFER} {} streams, but lists only {}",
            record.counts_after.streams, listed.1
        ));
    }
    Ok(())
}

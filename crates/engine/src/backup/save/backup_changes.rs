//! Backs up what has changed in an account. The order and the repairs are those of a full backup, and so is the contract.
//!
//! The changes of a stream are an ordinary backup of its new messages. Whatever can't be read as one instant gets a snapshot.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use time::OffsetDateTime;
use tokio::sync::Semaphore;

use super::account::joint::for_each_account;
use super::account::order::StreamSelection;
use super::account::run::{AccountRun, AccountSummary};
use super::backup_account::{AccountJob, complete_record, save_all, with_summaries};
use super::backup_stream::now;
use super::changes::baseline::{Baseline, Continuity};
use super::changes::increments::{Capture, Increments};
use super::changes::limits::RoundLimits;
use super::changes::losses::{Loss, explain_removals};
use crate::backup::account_progress::AccountProgress;
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::AccountOptions;
use crate::backup::summary::BackupSummary;
use crate::continuity::{Unreplaced, sight_stream};
use lifeboat_archive::internal::offline::{
    AccountRecord, BackupFiles, StreamRecord, replace_messages, sha256,
};
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::accident::Damage;
use lifeboat_model::internal::finding::Findings;

/// The number of streams whose leaders are asked about removed messages at the same time.
const MAX_CONCURRENT: usize = 128;
const STALE_STREAM: &str =
    "a server without a meta leader has an older stream of this name than the saved one";

/// What has changed in an account.
#[derive(Debug)]
pub struct Changes {
    /// The streams of the account and their outcomes. Unchanged streams count as saved.
    pub record: AccountRecord,
    /// The streams that have changed, by name.
    pub streams: BTreeMap<String, StreamChange>,
}

/// What has changed in a stream.
#[derive(Debug)]
pub struct StreamChange {
    /// An ordinary backup with the configuration, the consumers and the added messages.
    pub directory: PathBuf,
    /// The messages that earlier backups lack. Their sequences are higher than those of the others.
    pub added: Sequences,
    /// The stream with this backup.
    pub baseline: Baseline,
    /// How the backup relates to the earlier ones.
    pub continuity: Continuity,
    /// Whether the server sent the whole stream.
    pub is_snapshot: bool,
    /// What the stream had and the backup does not have.
    pub missing: Findings,
    /// What the stream has lost since its earlier backup. If it was replaced, that has no figures.
    pub loss: Loss,
    /// Additional information. It does not make the backup incomplete.
    pub notes: Findings,
}

/// Backs up the streams that differ from their baseline, into an existing directory. It creates no consumer and changes
/// nothing. `options.resume` is ignored.
///
/// # Errors
/// If the streams cannot be listed, or all of them fail.
pub fn back_up_changes<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    baselines: &'a BTreeMap<String, Baseline>,
    options: &'a AccountOptions,
    progress: &'a dyn AccountProgress,
) -> BoxFuture<'a, Result<Changes>> {
    Box::pin(async move {
        let job = AccountJob::new(connection, directory, options, progress);
        back_up_changes_together(&[(job, baselines)], None)
            .await?
            .remove(0)
    })
}

/// Backs up the changes of accounts under one contract. Returns a result for each job.
pub fn back_up_changes_together<'a>(
    jobs: &'a [(AccountJob<'a>, &'a BTreeMap<String, Baseline>)],
    limits: Option<&'a RoundLimits>,
) -> BoxFuture<'a, Result<Vec<Result<Changes>>>> {
    Box::pin(async move {
        let starts =
            for_each_account(jobs.iter().map(|(job, earlier)| Start::read(job, earlier))).await;
        let (mut selected, mut queues, mut has_copies) = (0, 0, false);
        for Start { job, selection, .. } in starts.iter().flatten() {
            selected += selection.selected.len();
            queues += selection.selected_of(true).len();
            has_copies |= selection.has_copies(&job.connection);
        }
        // A single stream delays no other.
        let limits = limits.filter(|limits| selected > 1 || !limits.skipped.is_empty());
        let add = |start: Start<'a>| {
            (
                Increments::new(start.baselines, queues > 1 || has_copies, limits),
                start,
            )
        };
        let starts = Vec::from_iter(starts.into_iter().map(|start| start.map(add)));
        let mut runs = Vec::from_iter(starts.iter().flatten().map(|(own, start)| start.run(own)));
        Box::pin(save_all(&mut runs)).await?;
        let summaries = Vec::from_iter(runs.into_iter().map(|mut run| {
            // A stream is saved in the background only after a point has announced that.
            run.first_failure
                .take_if(|_| limits.is_some_and(RoundLimits::has_left_out));
            run.finish()
        }));
        let ends = with_summaries(starts, summaries)
            .into_iter()
            .map(|saved| async {
                let ((increments, start), summary) = saved?;
                start.find_changes(&increments, summary).await
            });
        Ok(for_each_account(ends).await)
    })
}

/// An account before the first stream of any account is saved.
struct Start<'a> {
    job: &'a AccountJob<'a>,
    baselines: &'a BTreeMap<String, Baseline>,
    selection: StreamSelection,
    lacks_meta: bool,
}

impl<'a> Start<'a> {
    async fn read(
        job: &'a AccountJob<'a>,
        baselines: &'a BTreeMap<String, Baseline>,
    ) -> Result<Self> {
        let earlier = Vec::from_iter(baselines.keys());
        let selection = StreamSelection::fetch(&job.connection, job.options, &earlier).await?;
        job.progress.begin(selection.selected.len());
        Ok(Self {
            job,
            baselines,
            selection,
            lacks_meta: job.connection.is_meta_lost(),
        })
    }

    fn run<'r>(&'r self, increments: &'r Increments<'r>) -> AccountRun<'r> {
        let record = AccountRecord::new(self.selection.counts, now());
        AccountRun {
            connection: &self.job.connection,
            options: self.job.options,
            progress: self.job.progress,
            selection: &self.selection,
            directory: self.job.directory.to_owned(),
            is_new: true,
            increments: Some(increments),
            summary: AccountSummary::begin(self.job.directory, record),
            first_failure: None,
        }
    }

    async fn find_changes(
        self,
        increments: &Increments<'_>,
        mut summary: AccountSummary,
    ) -> Result<Changes> {
        let Self {
            job,
            baselines,
            selection,
            lacks_meta,
        } = self;
        let (connection, options) = (&job.connection, job.options);
        complete_record(connection, options, &selection, &mut summary.record).await?;
        summary.record.ended_at = now();
        let saved = summary.streams.into_iter();
        let saved = saved.filter_map(|(name, saved)| Some((increments.take(&name)?, name, saved)));
        let comparing = Semaphore::new(options.jobs.clamp(1, MAX_CONCURRENT));
        let changes = saved.map(|(capture, name, saved)| {
            let (previous, comparing) = (baselines.get(&name), &comparing);
            async move {
                let change = find_change(connection, saved, capture, previous, comparing);
                Ok::<_, BackupError>((name, change.await?))
            }
        });
        // After an error too, no thread may still write to the directory.
        let changes = stream::iter(Vec::from_iter(changes)).buffer_unordered(MAX_CONCURRENT);
        let changes: Vec<_> = changes.collect().await;
        let mut streams: BTreeMap<_, _> = changes.into_iter().collect::<Result<_>>()?;
        let mut record = summary.record;
        // With a meta leader, an older stream is one that was restored.
        streams.retain(|name, change| {
            let has_replaced =
                |one: &Baseline| one.has_replaced(&change.baseline, change.continuity);
            let is_stale = lacks_meta && baselines.get(name).is_some_and(has_replaced);
            if is_stale {
                let reason = String::from(STALE_STREAM);
                (record.streams).insert(name.clone(), StreamRecord::Failed { reason });
            }
            !is_stale
        });
        Ok(Changes { record, streams })
    }
}

/// Finds out what the backup of a stream adds to the earlier ones, and what the stream has lost. Only the work on the archive
/// needs a permit: a leader that has just died must not hold up the other streams.
async fn find_change(
    connection: &Connection,
    saved: BackupSummary,
    capture: Capture,
    previous: Option<&Baseline>,
    comparing: &Semaphore,
) -> Result<StreamChange> {
    let (mut info, permit) = (capture.info.clone(), comparing.acquire().await);
    let workers = capture.start.workers.clone();
    let earlier = previous.cloned();
    let compare = move || compare(saved.directory, capture, earlier.as_ref());
    let (mut change, mut unreplaced) = run_blocking(compare).await??;
    drop(permit);
    change.notes = saved.notes;
    if let Some(previous) = previous
        && change.continuity != Continuity::Replaced
        && change.baseline.count_gone_since(previous) > 0
    {
        // The stream can have been edited before its snapshot.
        if change.is_snapshot
            && let Some(config) = BackupFiles::open(&change.directory)?.config()
        {
            info.config = config.clone().into();
        }
        let mut start = sight_stream(&info, connection.max_payload() as u64);
        start.workers = workers;
        let mut later = change.baseline.sighting_after(&start);
        // An incomplete backup lacks keys that the stream has.
        if change.missing.is_empty() {
            // Without a response, the backup decides.
            _ = unreplaced.confirm(connection, &info).await;
            later.answers.keys = Some(unreplaced.into_changes(false));
        }
        let earlier = previous.sighting();
        let ledger = explain_removals(connection, &info, &earlier, later).await;
        change.loss.add_removals(&earlier, &start, &ledger);
    }
    Ok(change)
}

/// Compares a backup with the earlier ones, and removes the messages that they have. Also returns their values that are gone
/// without a successor.
fn compare(
    mut directory: PathBuf,
    capture: Capture,
    previous: Option<&Baseline>,
) -> Result<(StreamChange, Unreplaced)> {
    let (backup, mut baseline) = (BackupFiles::open(&directory)?, capture.baseline);
    let retained = capture.retained.as_ref();
    let mut values = Baseline::begin_values(&backup, previous, retained.is_some());
    let continuity = baseline.complete(&backup, &capture.start, retained, previous, &mut values)?;
    let unreplaced = values
        .map(|values| baseline.add_values(values))
        .unwrap_or_default();
    let mut added = baseline.live().clone();
    if let (Some(previous), Continuity::Continued) = (previous, continuity) {
        added -= previous.live();
        if (backup.manifest.as_ref()).is_some_and(|manifest| manifest.messages > added.len()) {
            // Names of streams have no dots, and this one is never too long.
            let name = sha256(directory.as_os_str().as_encoded_bytes());
            let target = directory.with_file_name(format!("{name}.new"));
            let messages = backup.require_archive()?;
            replace_messages(
                &backup,
                messages,
                &added,
                OffsetDateTime::now_utc(),
                &target,
            )?;
            fs::remove_dir_all(&directory).map_err(BackupError::io("removing", &directory))?;
            directory = target;
        }
    }
    let mut damages = capture.lost_consumers;
    if let (Some(previous), Continuity::Replaced) = (previous, continuity) {
        damages = vec![Damage::of_parting(&previous.sighting(), &capture.start)];
    }
    let change = StreamChange {
        directory,
        added,
        baseline,
        continuity,
        is_snapshot: capture.retained.is_none(),
        missing: backup.missing(),
        notes: Findings::default(),
        loss: Loss {
            damages,
            is_copy: capture.info.mirror.is_some() || !capture.info.sources.is_empty(),
            ..Loss::default()
        },
    };
    Ok((change, unreplaced))
}

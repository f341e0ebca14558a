//! One run of an account backup: saves streams, keeps those of an earlier run, and records the outcomes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::StreamExt as _;

use super::order::StreamSelection;
use super::stream_saver::{Outcome, PARALLEL_COMMITS, SharedSlots, StreamSaver};
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::AccountOptions;
use crate::backup::save::changes::increments::Increments;
use crate::backup::save::repair::{Additions, Repair, Tail};
use crate::backup::save::seal::SealedBackup;
use crate::backup::slots::Slots;
use crate::backup::summary::BackupSummary;
use lifeboat_archive::internal::offline::{AccountRecord, BackupFiles, Manifest, StreamRecord};
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::{Findings, topics};

/// The number of streams whose changes a continuous backup reads at the same time, so that slow ones leave room.
const PARALLEL_CHANGES: usize = 32;
/// The number of silent streams that wait for their leaders at the same time.
const PARALLEL_WAITS: usize = 128;

/// The result of an account backup.
#[derive(Debug, Clone)]
pub struct AccountSummary {
    /// The directory of the backup.
    pub directory: PathBuf,
    /// The streams of the account and their outcomes.
    pub record: AccountRecord,
    /// The streams that were backed up now, by name.
    pub streams: BTreeMap<String, BackupSummary>,
    /// The streams that an earlier run had backed up.
    pub kept: Vec<String>,
    /// How long the backup took.
    pub elapsed: Duration,
}

impl AccountSummary {
    pub fn begin(directory: &Path, record: AccountRecord) -> Self {
        Self {
            directory: directory.to_owned(),
            record,
            streams: BTreeMap::new(),
            kept: Vec::new(),
            elapsed: Duration::ZERO,
        }
    }
}

/// What is added to the backup of a stream after it was saved.
pub(crate) enum Amendment<'a> {
    /// What a queue had while it was followed together with others.
    FollowedTail(Box<Additions<'a>>, Tail),
    /// The messages that the stream has received since.
    NewMessages,
    /// Used sequences without messages, up to this one.
    LastSequence(u64),
}

pub(crate) struct AccountRun<'a> {
    pub(crate) connection: &'a Connection,
    pub(crate) options: &'a AccountOptions,
    pub(crate) progress: &'a dyn AccountProgress,
    pub(crate) selection: &'a StreamSelection,
    /// The directory that has the streams during the run.
    pub(crate) directory: PathBuf,
    /// Whether the backup is unfinished, so that the streams of an earlier run may be changed.
    pub(crate) is_new: bool,
    /// Set if the run saves only what earlier backups lack.
    pub(crate) increments: Option<&'a Increments<'a>>,
    pub(crate) summary: AccountSummary,
    pub(crate) first_failure: Option<BackupError>,
}

impl AccountRun<'_> {
    /// Backs up streams in parallel.
    pub(super) async fn save(&mut self, mut names: Vec<String>, shared: &SharedSlots) {
        let (connection, progress) = (self.connection, self.progress);
        let (directory, silent) = (&self.directory, &self.selection.silent);
        names.sort_by_key(|name| !silent.contains(name));
        let (waits, answering) =
            names.split_at(names.partition_point(|name| silent.contains(name)));
        if let Some(increments) = self.increments {
            let total = self.selection.all.len();
            let has_silent = !silent.is_empty();
            Box::pin(increments.list(connection, answering, total, has_silent)).await;
        }
        let reads = if connection.is_continuous() {
            Slots::ignoring_sizes(self.options.jobs.max(PARALLEL_CHANGES))
        } else {
            Slots::new(self.options.jobs, connection.round_trip())
        };
        let parallel = reads.count() + PARALLEL_COMMITS + waits.len().min(PARALLEL_WAITS);
        let saver = &StreamSaver {
            connection,
            options: self.options,
            progress,
            selection: self.selection,
            directory,
            is_new: self.is_new,
            increments: self.increments,
            reads,
            shared,
        };
        let backups = names.into_iter().map(|name| async move {
            let outcome = saver.save(&name).await;
            (name, outcome)
        });
        let mut backups = futures_util::stream::iter(backups).buffer_unordered(parallel);
        while let Some((name, outcome)) = backups.next().await {
            let has_earlier = directory.join(&name).is_dir();
            if let Err(error) =
                record_outcome(&mut self.summary, name, outcome, has_earlier, progress)
            {
                self.first_failure.get_or_insert(error);
            }
        }
    }

    /// Returns the manifest of a saved stream.
    pub(crate) fn manifest(&self, name: &str) -> Option<Manifest> {
        let record = self.summary.record.streams.get(name);
        record.filter(|record| matches!(record, StreamRecord::Saved { .. }))?;
        let files = BackupFiles::open(&self.directory.join(name));
        let saved = files.ok().and_then(|files| files.manifest);
        match self.increments {
            Some(increments) => increments.manifest(name, saved),
            None => saved,
        }
    }

    /// Whether the backup of a stream may still be changed.
    pub(crate) fn may_change(&self, name: &str) -> bool {
        self.is_new || self.summary.streams.contains_key(name)
    }

    /// Gives a saved stream another archive, and records that.
    pub(crate) async fn amend(&mut self, name: &str, amendment: Amendment<'_>) -> Result<()> {
        let path = self.directory.join(name);
        if let Some(increments) = self.increments {
            let writing = Box::pin(increments.write_unchanged(self.connection, name, &path));
            (self.summary.streams).extend(writing.await?.map(|saved| (name.to_owned(), saved)));
        }
        let backup = SealedBackup::open(&path).await?;
        let start = |additions| Repair::new(&backup.received, additions);
        let none = || Additions::new(self.connection, name, &self.directory);
        let mut repair;
        match amendment {
            Amendment::FollowedTail(additions, tail) => {
                repair = start(*additions)?;
                repair.add_tail(&tail).await?;
                if let Some((increments, listed)) = self.increments.zip(tail.proven_sequences()) {
                    increments.retain(name, &listed);
                }
            }
            Amendment::NewMessages => {
                repair = start(none())?;
                repair.append_tail().await?;
            }
            Amendment::LastSequence(last) => {
                repair = start(none())?;
                repair.extend_to(last);
            }
        }
        if let Some(changed) = backup.replace(repair).await? {
            self.record_change(name, changed);
        }
        Ok(())
    }

    fn record_change(&mut self, name: &str, changed: BackupSummary) {
        let record = StreamRecord::saved(&changed.manifest, changed.missing.clone());
        self.summary.record.streams.insert(name.to_owned(), record);
        if let Some(saved) = self.summary.streams.get_mut(name) {
            *saved = BackupSummary {
                directory: saved.directory.clone(),
                attempts: saved.attempts,
                elapsed: saved.elapsed,
                ..changed
            };
        }
    }

    /// Records that the backup lacks something that is not part of a single stream.
    pub(crate) fn report(&mut self, missing: String) {
        self.summary
            .record
            .unexplained
            .add(topics::INCOMPLETE_BACKUP, missing);
    }
}

/// Records the outcome of one stream. Returns the error if the stream could not be backed up. `has_earlier` is set if an
/// earlier run saved a stream of this name.
fn record_outcome(
    summary: &mut AccountSummary,
    name: String,
    outcome: Result<Outcome>,
    has_earlier: bool,
    progress: &dyn AccountProgress,
) -> Result<()> {
    let (streams, newest) = (&mut summary.record.streams, &mut summary.record.server);
    // Streams can be on servers of several versions. The newest one restores all of them.
    let mut add_server = |manifest: &Manifest| *newest = newest.take().max(manifest.server.clone());
    match outcome {
        Ok(Outcome::Saved(mut saved)) => {
            saved.directory = summary.directory.join(&name);
            progress.saved(&saved);
            add_server(&saved.manifest);
            let record = StreamRecord::saved(&saved.manifest, saved.missing.clone());
            streams.insert(name.clone(), record);
            summary.streams.insert(name, *saved);
        }
        Ok(Outcome::Kept(manifest, missing)) => {
            progress.kept(&name);
            add_server(&manifest);
            streams.insert(name.clone(), StreamRecord::saved(&manifest, missing));
            summary.kept.push(name);
        }
        Ok(Outcome::Unchanged) => {
            progress.kept(&name);
            streams.insert(
                name,
                StreamRecord::saved(&Manifest::default(), Findings::default()),
            );
        }
        Err(error) if error.is_stream_not_found() => {
            if !has_earlier {
                streams.insert(name, StreamRecord::Deleted);
            }
        }
        Err(error) => {
            progress.failed(&name, &error);
            match streams.get_mut(&name) {
                // The application has created the stream again. Its earlier backup can still be restored.
                Some(StreamRecord::Saved { missing, .. }) if has_earlier => {
                    missing.add(
                        topics::INCOMPLETE_BACKUP,
                        format!("the current stream was not saved: {error}"),
                    );
                }
                Some(_) | None => {
                    let reason = error.to_string();
                    streams.insert(name, StreamRecord::Failed { reason });
                }
            }
            return Err(error);
        }
    }
    Ok(())
}

//! One run of an account backup: saves streams, keeps those of an earlier run, and records the outcomes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::OptionFuture;
use tokio::sync::Semaphore;

use super::order::StreamSelection;
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result, check_name};
use crate::backup::options::AccountOptions;
use crate::backup::save::backup_stream::back_up_from;
use crate::backup::save::changes::increments::{Attempt, Increments};
use crate::backup::save::repair::{Additions, Repair, Tail};
use crate::backup::save::seal::SealedBackup;
use crate::backup::summary::BackupSummary;
use crate::jetstream::{Connection, ConsumerInfo, StreamInfo};
use lifeboat_archive::offline::{AccountRecord, BackupFiles, Manifest, StreamRecord};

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
    pub(crate) fn begin(directory: &Path, record: AccountRecord) -> Self {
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
    pub(crate) async fn save(&mut self, mut names: Vec<String>, snapshots: &Semaphore) {
        let (connection, options, progress) = (self.connection, self.options, self.progress);
        let (directory, is_new, infos) = (&self.directory, self.is_new, &self.selection.infos);
        let (consumers, increments) = (&self.selection.consumers, self.increments);
        let (silent, jobs) = (
            &self.selection.silent,
            options.jobs.clamp(1, Semaphore::MAX_PERMITS),
        );
        names.sort_by_key(|name| !silent.contains(name));
        let (waits, answering) =
            names.split_at(names.partition_point(|name| silent.contains(name)));
        if let Some(increments) = increments {
            let account = (self.selection.all.len(), !silent.is_empty());
            Box::pin(increments.list(connection, answering, account)).await;
        }
        let reads = if connection.is_continuous() {
            jobs.max(PARALLEL_CHANGES)
        } else {
            jobs
        };
        let parallel = reads + waits.len().min(PARALLEL_WAITS);
        let reads = &Semaphore::new(reads);
        let backups = names.into_iter().map(|name| async move {
            // A silent stream waits for its leader without a slot, or for the next round.
            let (mut _slot, mut snapshots) = (None, Some(snapshots));
            match silent.contains(&name) {
                true if connection.is_continuous() => {
                    return (name.clone(), Err(BackupError::NoLeader(name)));
                }
                true => snapshots = None,
                false => _slot = Some(reads.acquire().await),
            }
            let path = directory.join(&name);
            let earlier = consumers.get(&name).map_or(&[][..], Vec::as_slice);
            let outcome = back_up_or_keep(
                connection,
                (&name, earlier),
                (&path, is_new),
                (options, increments, snapshots),
                progress,
            );
            let outcome = match increments.and_then(|own| own.limits) {
                Some(limits) => {
                    limits
                        .run(
                            &name,
                            infos.get(&name).is_some_and(StreamInfo::is_losing_quorum),
                            Box::pin(outcome),
                        )
                        .await
                }
                None => outcome.await,
            };
            let limits = increments.and_then(|own| own.limits);
            if outcome.is_err() && limits.is_some_and(|limits| limits.is_late(&name)) {
                connection.suspect(&name);
            }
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
        self.summary.record.unexplained.push(missing);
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
            streams.insert(name, StreamRecord::saved(&Manifest::default(), Vec::new()));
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
                    missing.push(format!("the current stream was not saved: {error}"));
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

enum Outcome {
    Saved(Box<BackupSummary>),
    /// An earlier run had backed up the stream. Contains the manifest and what the backup lacks.
    Kept(Box<Manifest>, Vec<String>),
    /// The stream equals its baseline.
    Unchanged,
}

/// Backs up a stream, unless an earlier run did.
async fn back_up_or_keep(
    connection: &Connection,
    (name, earlier): (&str, &[ConsumerInfo]),
    (path, is_new): (&Path, bool),
    (options, increments, slots): (&AccountOptions, Option<&Increments<'_>>, Option<&Semaphore>),
    progress: &dyn AccountProgress,
) -> Result<Outcome> {
    // The name comes from the server and becomes part of a path.
    check_name(name)?;
    if path.exists() {
        // Backups get their name when they are complete.
        let files = BackupFiles::open(path)?;
        match &files.manifest {
            Some(manifest) if is_current(connection, name, manifest, options).await? => {
                let missing = files.missing();
                return Ok(Outcome::Kept(Box::new(manifest.clone()), missing));
            }
            // The backup is of a deleted stream with the same name, or lacks the consumers. It may be removed,
            // because the backup of the account is not finished, so it is not in use yet.
            Some(_) if is_new => {
                fs::remove_dir_all(path).map_err(BackupError::io("removing", path))?;
            }
            Some(_) | None => {
                let path = path.to_owned();
                return Err(BackupError::TargetExists(path));
            }
        }
    }
    let stream_progress = progress.stream(name);
    if let Some(increments) = increments {
        let target = (path, options.stream);
        let saving = increments.save(connection, (name, earlier), target, &*stream_progress);
        match Box::pin(saving).await? {
            Attempt::Unchanged => return Ok(Outcome::Unchanged),
            Attempt::Saved(saved) => return Ok(Outcome::Saved(saved)),
            Attempt::NeedsSnapshot => Box::pin(increments.begin_snapshot(connection, name)).await?,
        }
    }
    let _slot = OptionFuture::from(slots.map(Semaphore::acquire)).await;
    let saved = back_up_from(
        connection,
        (name, earlier),
        path,
        options.stream,
        stream_progress,
    )
    .await?;
    Ok(Outcome::Saved(Box::new(saved)))
}

/// Whether an existing backup is of the current stream, and contains its consumers if they are requested.
async fn is_current(
    connection: &Connection,
    name: &str,
    manifest: &Manifest,
    options: &AccountOptions,
) -> Result<bool> {
    let failed = BackupError::request(format!("reading the state of stream {name}"));
    let created = match connection.stream_info(name).await {
        Ok(info) => info.created,
        Err(error) if error.is_stream_not_found() => return Err(failed(error)),
        // The stream is not available, so it cannot be backed up again either.
        Err(_) => return Ok(true),
    };
    let has_consumers = !manifest.without_consumers || options.stream.snapshot.no_consumers;
    Ok(has_consumers && created.is_some() && created == manifest.stream_created)
}

//! Saves one stream in the backup of an account, or keeps what an earlier run has saved.

use std::fs;
use std::path::Path;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::order::StreamSelection;
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result, check_name};
use crate::backup::options::AccountOptions;
use crate::backup::save::backup_stream::prepare_backup;
use crate::backup::save::changes::increments::{Attempt, Increments};
use crate::backup::save::commit::PendingBackup;
use crate::backup::slots::Slots;
use crate::backup::summary::BackupSummary;
use lifeboat_archive::internal::offline::{BackupFiles, Manifest};
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_model::internal::finding::Findings;

/// The number of streams that wait for the disk while the next ones are read. File systems combine their syncs. Each keeps
/// its files open.
pub(super) const PARALLEL_COMMITS: usize = 12;

pub(super) enum Outcome {
    Saved(Box<BackupSummary>),
    /// An earlier run had backed up the stream. Contains the manifest and what the backup lacks.
    Kept(Box<Manifest>, Findings),
    /// The stream equals its baseline.
    Unchanged,
}

/// A stream for which the server is no longer needed.
enum Reading<'a> {
    Finished(Outcome),
    /// Contains one of the slots for commits.
    Uncommitted(Box<PendingBackup>, Option<SemaphorePermit<'a>>),
}

/// The limits that the streams of all accounts share.
pub(super) struct SharedSlots {
    snapshots: Slots,
    commits: Semaphore,
}

impl SharedSlots {
    pub(super) fn new(jobs: usize, round_trip: Duration) -> Self {
        Self {
            snapshots: Slots::new(jobs, round_trip),
            commits: Semaphore::new(PARALLEL_COMMITS),
        }
    }
}

/// What the streams of one group share.
pub(super) struct StreamSaver<'a> {
    pub(super) connection: &'a Connection,
    pub(super) options: &'a AccountOptions,
    pub(super) progress: &'a dyn AccountProgress,
    pub(super) selection: &'a StreamSelection,
    pub(super) directory: &'a Path,
    /// Whether the backup is unfinished, so that the streams of an earlier run may be changed.
    pub(super) is_new: bool,
    pub(super) increments: Option<&'a Increments<'a>>,
    /// Limits the streams of this account that are read at the same time.
    pub(super) reads: Slots,
    pub(super) shared: &'a SharedSlots,
}

impl StreamSaver<'_> {
    pub(super) async fn save(&self, name: &str) -> Result<Outcome> {
        // The name comes from the server and becomes part of a path.
        check_name(name)?;
        let path = self.directory.join(name);
        match self.read_in_time(name, &path).await? {
            Reading::Finished(outcome) => Ok(outcome),
            Reading::Uncommitted(backup, _slot) => {
                Ok(Outcome::Saved(Box::new(backup.commit(&path).await?)))
            }
        }
    }

    /// Takes one of the `slots`. A silent stream takes none, because it waits for its leader.
    async fn wait_for<'s>(&self, slots: &'s Slots, name: &str) -> Option<SemaphorePermit<'s>> {
        if self.selection.silent.contains(name) {
            return None;
        }
        let info = self.selection.infos.get(name);
        slots
            .take(info.map_or(u64::MAX, |info| info.state.bytes))
            .await
    }

    /// Reads a stream within the limits of its round.
    async fn read_in_time(&self, name: &str, path: &Path) -> Result<Reading<'_>> {
        if self.connection.is_continuous() && self.selection.silent.contains(name) {
            // The next round tries again.
            return Err(BackupError::NoLeader(name.to_owned()));
        }
        let _slot = self.wait_for(&self.reads, name).await;
        let reading = Box::pin(self.read(name, path));
        let Some(limits) = self.increments.and_then(|increments| increments.limits) else {
            return reading.await;
        };
        let info = self.selection.infos.get(name);
        let is_losing_quorum = info.is_some_and(StreamInfo::is_losing_quorum);
        let reading = limits.run(name, is_losing_quorum, reading).await;
        if reading.is_err() && limits.is_late(name) {
            self.connection.suspect(name);
        }
        reading
    }

    async fn read(&self, name: &str, path: &Path) -> Result<Reading<'_>> {
        if let Some(kept) = self.keep_earlier_backup(name, path).await? {
            return Ok(Reading::Finished(kept));
        }
        let (connection, options) = (self.connection, self.options.stream);
        let consumers = self.selection.consumers.get(name);
        let earlier = consumers.map_or(&[][..], Vec::as_slice);
        let progress = self.progress.stream(name);
        if let Some(increments) = self.increments {
            let saving = increments.save(connection, name, earlier, path, options, &*progress);
            match Box::pin(saving).await? {
                Attempt::Unchanged => return Ok(Reading::Finished(Outcome::Unchanged)),
                Attempt::Saved(saved) => return Ok(Reading::Finished(Outcome::Saved(saved))),
                Attempt::NeedsSnapshot => {
                    Box::pin(increments.begin_snapshot(connection, name)).await?;
                }
            }
        }
        let _slot = self.wait_for(&self.shared.snapshots, name).await;
        let backup = prepare_backup(connection, name, earlier, path, options, progress).await?;
        let commit_slot = self.shared.commits.acquire().await.ok();
        Ok(Reading::Uncommitted(Box::new(backup), commit_slot))
    }

    /// Returns nothing if the stream has to be saved. Its path is free then.
    async fn keep_earlier_backup(&self, name: &str, path: &Path) -> Result<Option<Outcome>> {
        if !path.exists() {
            return Ok(None);
        }
        // Backups get their name when they are complete.
        let files = BackupFiles::open(path)?;
        match &files.manifest {
            Some(manifest) if is_current(self.connection, name, manifest, self.options).await? => {
                let manifest = Box::new(manifest.clone());
                Ok(Some(Outcome::Kept(manifest, files.missing())))
            }
            // The backup is of a deleted stream with the same name, or lacks the consumers. It may be removed,
            // because the backup of the account is not finished, so it is not in use yet.
            Some(_) if self.is_new => {
                fs::remove_dir_all(path).map_err(BackupError::io("removing", path))?;
                Ok(None)
            }
            Some(_) | None => Err(BackupError::TargetExists(path.to_owned())),
        }
    }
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

//! The options of backups and restores.

use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;

use super::error::Result;
use super::family::Family;
use super::overrides::Overrides;
use lifeboat_client::internal::{Connection, RestoreTuning, SnapshotOptions};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::{Allowances, Findings};

/// How to back up a stream.
#[derive(Debug, Clone, Copy)]
pub struct BackupOptions {
    /// The options of the snapshot request.
    pub snapshot: SnapshotOptions,
    /// Number of retries after a failed snapshot.
    pub retries: u32,
    /// Whether no worker passes jobs on to a queue. A queue that is too busy to follow then leaves the backup complete.
    pub accepts_jobs_in_transit: bool,
}

impl Default for BackupOptions {
    fn default() -> Self {
        Self {
            snapshot: SnapshotOptions::default(),
            retries: 5,
            accepts_jobs_in_transit: false,
        }
    }
}

/// How to back up an account.
#[derive(Debug, Clone)]
pub struct AccountOptions {
    /// Which streams to back up.
    pub names: NameFilter,
    /// Number of streams that are backed up in parallel.
    pub jobs: usize,
    /// Whether to continue an interrupted or incomplete backup.
    pub resume: bool,
    /// How to back up each stream.
    pub stream: BackupOptions,
}

/// How to restore a stream.
#[derive(Debug, Clone)]
pub struct RestoreOptions {
    /// Changes to the stream's configuration.
    pub overrides: Overrides,
    /// What to do if the stream exists.
    pub if_exists: IfExists,
    /// Without this, the newer messages of a replaced stream stay in the directory where that is saved.
    pub keep_newer: Option<KeepNewer>,
    /// Whether to compare every replica with the backup, or only the leader.
    pub every_replica: bool,
    /// Where to save a stream that is replaced. By default, next to the backup.
    pub keep_old: Option<PathBuf>,
    /// The size and number of chunks in flight. By default, suitable for the connection.
    pub tuning: Option<RestoreTuning>,
    /// The harms that the user accepts. Any other harm refuses the restore.
    pub allowances: Allowances,
}

impl Default for RestoreOptions {
    fn default() -> Self {
        Self {
            overrides: Overrides::default(),
            if_exists: IfExists::Fail,
            keep_newer: None,
            every_replica: true,
            keep_old: None,
            tuning: None,
            allowances: Allowances::default(),
        }
    }
}

/// What to do if the stream to restore exists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum IfExists {
    /// Fail without changing anything.
    #[default]
    Fail,
    /// Keep the existing stream and succeed.
    Skip,
    /// Back up the existing stream, delete it, and restore the backup. If that fails, restore the old stream.
    Replace,
}

/// Makes a replacement keep the existing stream, and add what that lacks. `KeepNewer::default()` creates the value.
#[derive(Debug, Clone)]
pub struct KeepNewer {
    /// A plan backs the stream up to predict the merge. It can't call that code directly, because backups use plans.
    pub back_up: BackUp,
    /// The one consumer that a replacement takes from its backup, in place of the messages.
    pub only_consumer: Option<String>,
    /// Set by a recovery, which has predicted the merge itself.
    pub family: Option<Family>,
}

/// Backs a stream up to a directory, and returns what that lacks.
type BackUp = for<'a> fn(&'a Connection, &'a str, &'a Path) -> BoxFuture<'a, Result<Findings>>;

/// How to restore an account.
#[derive(Debug, Clone)]
pub struct AccountRestoreOptions {
    /// Which streams to restore.
    pub names: NameFilter,
    /// Number of streams that are restored in parallel. Unless it is 1, several small streams count as one.
    pub jobs: usize,
    /// Whether a single stream that cannot be restored prevents the whole restore.
    pub all_or_nothing: bool,
    /// How to restore each stream.
    pub stream: RestoreOptions,
}

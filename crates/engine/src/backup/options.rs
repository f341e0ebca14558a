//! The options of backups and restores.

use std::path::PathBuf;

use super::overrides::Overrides;
use crate::jetstream::{RestoreTuning, SnapshotOptions};
use lifeboat_archive::model::NameFilter;

/// How to back up a stream.
#[derive(Debug, Clone, Copy)]
pub struct BackupOptions {
    /// The options of the snapshot request.
    pub snapshot: SnapshotOptions,
    /// Number of retries after a failed snapshot.
    pub retries: u32,
}

impl Default for BackupOptions {
    fn default() -> Self {
        Self {
            snapshot: SnapshotOptions::default(),
            retries: 5,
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
    /// Whether to compare every replica with the backup, or only the leader.
    pub every_replica: bool,
    /// Where to save a stream that is replaced. By default, next to the backup.
    pub keep_old: Option<PathBuf>,
    /// The size and number of chunks in flight. By default, suitable for the connection.
    pub tuning: Option<RestoreTuning>,
}

impl Default for RestoreOptions {
    fn default() -> Self {
        Self {
            overrides: Overrides::default(),
            if_exists: IfExists::Fail,
            every_replica: true,
            keep_old: None,
            tuning: None,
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

/// What happens to the messages that a replaced stream has, and its backup lacks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum NewerMessages {
    /// They stay in the directory where the replaced stream is saved.
    #[default]
    Leave,
    /// They follow the messages of the backup, before clients can publish again.
    Keep,
}

/// How to restore an account.
#[derive(Debug, Clone)]
pub struct AccountRestoreOptions {
    /// Which streams to restore.
    pub names: NameFilter,
    /// Number of streams that are restored in parallel. Unless it is 1, two small streams count as one.
    pub jobs: usize,
    /// Whether a single stream that cannot be restored prevents the whole restore.
    pub all_or_nothing: bool,
    /// How to restore each stream.
    pub stream: RestoreOptions,
}

//! The options of backups and restores of systems.

use crate::backup::{AccountRestoreOptions, BackupOptions, NewerMessages, RestoreOptions};
use lifeboat_archive::model::{NameFilter, SystemFilter};

/// How to back up a system.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SystemOptions {
    /// Which accounts and streams to back up.
    pub filter: SystemFilter,
    /// Number of snapshots at the same time, in all accounts together.
    pub jobs: usize,
    /// How to back up each stream.
    pub stream: BackupOptions,
}

impl Default for SystemOptions {
    fn default() -> Self {
        Self {
            filter: SystemFilter::default(),
            jobs: 4,
            stream: BackupOptions::default(),
        }
    }
}

/// How to restore a system.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SystemRestoreOptions {
    /// Which accounts and streams to restore.
    pub filter: SystemFilter,
    /// Number of streams that are prepared and compared in parallel.
    pub jobs: usize,
    /// Whether a single account or stream that can't be restored prevents the whole restore.
    pub all_or_nothing: bool,
    /// Whether to restore no streams.
    pub only_jwts: bool,
    /// How to restore each stream. An existing one is skipped only if it has what its backup has.
    pub stream: RestoreOptions,
    /// What happens to the newer messages of replaced streams.
    pub newer_messages: NewerMessages,
}

impl Default for SystemRestoreOptions {
    fn default() -> Self {
        Self {
            filter: SystemFilter::default(),
            jobs: 2,
            all_or_nothing: false,
            only_jwts: false,
            stream: RestoreOptions::default(),
            newer_messages: NewerMessages::default(),
        }
    }
}

impl SystemRestoreOptions {
    pub(super) fn of_account(&self, names: NameFilter) -> AccountRestoreOptions {
        AccountRestoreOptions {
            names,
            jobs: self.jobs,
            all_or_nothing: self.all_or_nothing,
            stream: self.stream.clone(),
        }
    }
}

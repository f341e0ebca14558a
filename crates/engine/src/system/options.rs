//! The options of backups and restores of systems.

use crate::backup::{AccountRestoreOptions, BackupOptions, RestoreOptions};
use lifeboat_model::internal::{NameFilter, SystemFilter};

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
    /// Whether the backup is complete without the JWTs that the resolver can't list.
    pub accepts_unlisted_jwts: bool,
}

impl Default for SystemOptions {
    fn default() -> Self {
        Self {
            filter: SystemFilter::default(),
            jobs: 4,
            stream: BackupOptions::default(),
            accepts_unlisted_jwts: false,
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
}

impl Default for SystemRestoreOptions {
    fn default() -> Self {
        Self {
            filter: SystemFilter::default(),
            jobs: 2,
            all_or_nothing: false,
            only_jwts: false,
            stream: RestoreOptions::default(),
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

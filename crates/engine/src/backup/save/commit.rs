//! Commits the backup of a stream: syncs its files, renames it to its target, and syncs that name.
//!
//! The order matters, because a resumed backup trusts every directory that has its name.

use std::path::Path;
use std::time::Instant;

use super::seal::summarize;
use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::backup::summary::BackupSummary;
use lifeboat_archive::internal::Scan;
use lifeboat_archive::internal::offline::{RenamedStaging, Staging};

/// What it has taken to save a stream.
#[derive(Clone, Copy)]
pub(super) struct Effort {
    pub(super) attempts: u32,
    pub(super) began: Instant,
}

/// A sealed backup that only waits for the disk.
pub(super) struct PendingBackup {
    /// Whether the stream has the marker of a restore, which the backup names as something that it lacks.
    pub(super) is_unfinished_restore: bool,
    staging: Staging,
    scan: Scan,
    effort: Option<Effort>,
}

impl PendingBackup {
    pub(super) fn new(staging: Staging, scan: Scan) -> Self {
        Self {
            is_unfinished_restore: false,
            staging,
            scan,
            effort: None,
        }
    }

    pub(super) fn with_effort(mut self, effort: Effort) -> Self {
        self.effort = Some(effort);
        self
    }

    /// Waits for the disk in other threads. If it is cancelled after the rename, the backup keeps its name.
    pub(super) async fn commit(self, target: &Path) -> Result<BackupSummary> {
        let (named, target) = (self.rename().await?, target.to_owned());
        run_blocking(move || named.conclude(&target)).await?
    }

    pub(super) async fn rename(self) -> Result<NamedBackup> {
        let staging = self.staging;
        let synced = run_blocking(move || staging.sync()).await??;
        Ok(NamedBackup {
            // In a thread, it could give a backup its name after the caller has cancelled it.
            renamed: synced.rename()?,
            scan: self.scan,
            effort: self.effort,
        })
    }
}

/// A backup that has just got its name.
pub(super) struct NamedBackup {
    renamed: RenamedStaging,
    scan: Scan,
    effort: Option<Effort>,
}

impl NamedBackup {
    pub(super) fn into_scan(self) -> Scan {
        self.scan
    }

    /// Makes the name durable. It waits for the disk.
    pub(super) fn conclude(self, target: &Path) -> Result<BackupSummary> {
        self.renamed.sync()?;
        let mut summary = summarize(target, self.scan)?;
        if let Some(effort) = self.effort {
            summary.attempts = effort.attempts;
            summary.elapsed = effort.began.elapsed();
        }
        Ok(summary)
    }
}

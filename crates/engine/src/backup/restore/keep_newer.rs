//! Changes a restore so that it also uploads the newer messages of the stream that it replaces.

use std::path::{Path, PathBuf};

use futures_util::FutureExt as _;

use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::backup::newer::{Merge, MergeReport};
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::plan::stream_backup::StreamBackup;
use crate::backup::restore_job::RestoreJob;

const NEWER_MESSAGES: &str = "it gets the newer messages of the replaced stream";

/// The inputs of a restore that keeps newer messages.
pub(super) struct MergedRestore {
    /// Not set if there is nothing to add.
    backup: Option<StreamBackup>,
    pub(super) plan: RestorePlan,
}

impl RestoreJob<'_> {
    /// Merges the backup with the streams that killed replacements have saved, and with the one that was just `saved`. Returns
    /// nothing unless the plan keeps newer messages.
    pub(super) async fn merge_newer(&self, saved: Option<&Path>) -> Result<Option<MergedRestore>> {
        let earlier = self.plan.newer.saved_streams.iter().map(PathBuf::as_path);
        // A replacement can have been killed before it had saved anything.
        let directories = Vec::from_iter(earlier.filter(|path| path.is_dir()).chain(saved));
        let Some(scratch) = directories
            .last()
            .filter(|_| self.plan.newer.keeps_messages)
        else {
            return Ok(None);
        };

        self.progress.phase("reading", None);
        let mut merge = Merge::begin(self.backup.clone(), &self.plan.config, scratch)?;
        for directory in &directories {
            let replaced = StreamBackup::open(directory).await?;
            merge = run_blocking(move || merge.add(&replaced).map(|()| merge)).await??;
        }
        let (backup, report) = run_blocking(move || merge.finish()).await??;
        let plan = self.plan.with_newer(backup.as_ref(), &report);
        Ok(Some(MergedRestore { backup, plan }))
    }

    /// Returns the job that uploads a merged restore, or the same job without one.
    pub(super) fn with_merged<'a>(&'a self, merged: Option<&'a MergedRestore>) -> RestoreJob<'a> {
        RestoreJob {
            backup: merged
                .and_then(|merged| merged.backup.as_ref())
                .unwrap_or(self.backup),
            plan: merged.map_or(self.plan, |merged| &merged.plan),
            stop: self.stop.clone().boxed().shared(),
            ..*self
        }
    }
}

impl RestorePlan {
    fn with_newer(&self, merged: Option<&StreamBackup>, report: &MergeReport) -> Self {
        let mut plan = self.clone();
        plan.notes
            .retain(|note| Some(note) != self.newer.forecast.as_ref());
        plan.notes.extend(report.notes());
        if let Some(backup) = merged {
            plan.messages = backup.scan.live.len();
            plan.last_sequence = backup.scan.last_sequence;
            plan.bytes = backup.bytes();
            plan.rewrite_because(NEWER_MESSAGES);
        }
        plan
    }
}

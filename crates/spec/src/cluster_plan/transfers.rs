//! Backups and restores of random drills.

use serde_json::json;

use super::ClusterPlan;

/// A backup or restore in the background.
#[derive(Debug)]
pub(super) struct PlannedTransfer {
    /// Name of the backup.
    backup: String,
    /// Name of the step that ends it.
    end: &'static str,
    /// The step that began it.
    begun: usize,
}

impl ClusterPlan {
    /// Returns a name for a new backup, unless a transfer is in progress.
    pub fn name_backup(&self) -> Option<String> {
        self.require_quorum()?;
        let is_idle = self.transfer.is_none();
        is_idle.then(|| format!("backup{}", self.steps.len()))
    }

    /// Adds a backup for the next step, which replaces the stream with it. Returns the name of the backup.
    pub fn back_up(&mut self) -> Option<String> {
        // A stream in memory is read message by message. Its backup lacks both a message that is evicted meanwhile, and
        // the one that replaces it.
        self.require_durable()?;
        let backup = self.name_backup()?;
        self.renew_replicas()?;
        let stream = Self::STREAM;
        let value = json!({ "stream": stream, "as": backup });
        let made = self.add("backup", value);
        self.need(made);
        Some(backup)
    }

    /// Records that the next step begins a transfer in the background. The step `end` has to end it.
    pub fn begin_transfer(&mut self, backup: &str, end: &'static str) {
        self.transfer = Some(PlannedTransfer {
            backup: backup.to_owned(),
            end,
            begun: self.steps.len(),
        });
    }

    /// Ends the transfer in the background with the next step, if that has the right name. Returns the name of the backup.
    pub fn end_transfer(&mut self, end: &str) -> Option<String> {
        let transfer = self.transfer.take_if(|transfer| transfer.end == end)?;
        self.need_each_other(transfer.begun);
        Some(transfer.backup)
    }

    /// Returns the name of the step that has to end a transfer, if one is in progress.
    pub fn missing_end(&self) -> Option<&'static str> {
        self.transfer.as_ref().map(|transfer| transfer.end)
    }
}

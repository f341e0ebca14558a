//! The losses that a scenario can expect.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The acknowledged messages that a scenario expects to be lost. All others must be stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LossScope {
    /// No messages.
    Nothing,
    /// Messages that were acknowledged after the backup and before the restore.
    AfterBackup,
    /// Messages that were acknowledged after the disk snapshot and before the disks were rolled back to it.
    AfterCopy,
    /// Messages that were acknowledged before the fault.
    BeforeFault,
    /// Messages that were not synced when the power failed. They may be lost: those of the last `sync_interval`, or since `sync_disk`.
    Unsynced,
}

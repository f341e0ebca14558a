//! What happens to the disks of a drill that can lose their power.

use serde::{Deserialize, Serialize};

/// An event of the disks of some nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DiskEvent {
    /// Their servers sync after this many microseconds. Zero stands for `always`.
    SyncInterval(u64),
    /// Everything that they had written at this time is synced. It is in microseconds since the drill started.
    Synced(u64),
    /// They are about to lose their power.
    PowerOff,
}

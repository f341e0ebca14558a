//! Faults that are not available in every runtime or on every machine.

use std::fmt;

/// A fault that depends on the runtime, the machine or the permissions of the user.
///
/// Faults that always work, such as killing or wiping a node, need no capability. If a test needs one of these,
/// pass it to [`ClusterBuilder::require`](crate::ClusterBuilder::require): a start without it fails at once,
/// instead of the test failing half-way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Capability {
    /// Partitions, latency and bandwidth limits between nodes.
    Network,
    /// Filling up a node's disk. The disk needs a size, see
    /// [`ClusterBuilder::disk_size`](crate::ClusterBuilder::disk_size).
    FullDisk,
    /// Starting a node on a read-only store.
    ReadOnlyStore,
    /// Limiting the memory of a node. The kernel kills a server that exceeds the limit.
    MemoryLimit,
    /// Running different server binaries in one cluster.
    MixedVersions,
    /// Power failures and I/O errors. Requiring it gives every node a file system of its own, on a loop device.
    DiskFailure,
    /// Slow and stalled disks. Requiring it gives the nodes the same disks as [`Capability::DiskFailure`].
    SlowDisk,
}

impl Capability {
    pub(crate) fn needs_block_disks(self) -> bool {
        matches!(self, Self::DiskFailure | Self::SlowDisk)
    }
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Network => "network faults",
            Self::FullDisk => "full disks",
            Self::ReadOnlyStore => "read-only stores",
            Self::MemoryLimit => "memory limits",
            Self::MixedVersions => "mixed server versions",
            Self::DiskFailure => "power and disk failures",
            Self::SlowDisk => "slow disks",
        })
    }
}

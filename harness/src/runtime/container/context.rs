//! The resources and settings that all containers of a cluster share.

use std::path::PathBuf;

use super::engine::Engine;
use super::network::Network;
use crate::runtime::block_disk::DiskSettings;
use crate::runtime::host::NodeKey;

/// The resources and settings that all containers of a cluster share.
#[derive(Debug)]
pub(super) struct ClusterContext {
    pub(super) engine: Engine,
    /// The ID of the image.
    pub(super) image: String,
    /// The prefix of the names of all containers and volumes.
    pub(super) prefix: String,
    pub(super) labels: [(String, String); 2],
    pub(super) network: Network,
    /// The directory of the cluster on this machine.
    pub(super) directory: PathBuf,
    pub(super) disks: DiskSettings,
}

impl ClusterContext {
    /// Returns the name of a node's container, which is also its host name in the network.
    pub(super) fn container_name(&self, key: NodeKey) -> String {
        format!("{}-{key}", self.prefix)
    }
}

//! The settings of a restore test.

use std::path::PathBuf;
use std::time::Duration;

use lifeboat_harness::{Runtime, ServerBinary, ServerConfig};

use super::sample::Sample;
use lifeboat_engine::internal::backup::Overrides;

#[derive(Debug, Clone)]
pub struct RestoreTestSettings {
    pub server: ServerBinary,
    pub runtime: Runtime,
    /// The configuration of the servers to which the backup would be restored.
    pub server_config: Option<ServerConfig>,
    /// The account in it whose limits apply.
    pub account: Option<String>,
    pub jobs: usize,
    pub sample: Sample,
    pub seed: u64,
    /// Changes to the configuration of every stream, as for a restore.
    pub overrides: Overrides,
    /// Whether all replicas are compared with the backup, or only the leader.
    pub every_replica: bool,
    pub policy: Policy,
    /// Directory in which the directory of the run is created.
    pub artifacts_root: PathBuf,
    /// Directory of the run, if it exists already.
    pub run_directory: Option<PathBuf>,
}

/// The limits that an operator sets. Without a limit, there is no check.
#[derive(Debug, Clone, Copy, Default)]
pub struct Policy {
    /// Maximum age of the backup, which is the recovery point objective.
    pub max_age: Option<Duration>,
    /// Maximum time until all streams are restored and compared, which is the recovery time objective.
    pub max_recovery_time: Option<Duration>,
}

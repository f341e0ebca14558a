//! How to run drills.

use std::path::PathBuf;

use lifeboat_harness::{Runtime, ServerBinary};

#[derive(Debug, Clone)]
pub struct DrillSettings {
    pub server: ServerBinary,
    pub runtime: Runtime,
    pub artifacts_root: PathBuf,
    /// The seed of all random choices. Unset means a new one for each run.
    pub seed: Option<u64>,
    /// Whether downloads of other server versions are forbidden.
    pub offline: bool,
}

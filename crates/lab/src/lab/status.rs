//! The status of a lab.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use lifeboat_check::history::{Observation, WorkloadStatus};
use lifeboat_drill::internal::drill::{LabAccess, StepStatus};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LabStatus {
    pub name: String,
    pub server: String,
    /// Where the nodes run: `process` or `container`.
    pub runtime: String,
    #[serde(flatten)]
    pub access: LabAccess,
    /// Value of `XDG_CONFIG_HOME` with which the `nats` CLI uses the lab.
    pub nats_config_home: PathBuf,
    /// Context of the `nats` CLI for the system account.
    pub nats_system_context: String,
    pub process: u32,
    pub artifacts: PathBuf,
    pub up_seconds: f64,
    pub seen: Observation,
    pub load: WorkloadStatus,
    pub streams: Vec<StreamStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<FaultStatus>,
    pub steps: Vec<StepStatus>,
    /// Steps of the initial scenario that have not run yet.
    pub planned: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamStatus {
    pub stream: String,
    #[serde(default)]
    pub subjects: Vec<String>,
    pub replicas: usize,
    pub acknowledged: u64,
    /// Number of acknowledged messages that the leader does not have, at least. Messages since the last poll are not
    /// counted. Unknown without a leader, if the server evicts messages, or if a step deleted some.
    pub missing: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FaultStatus {
    pub what: String,
    pub node: String,
    pub seconds_ago: f64,
}

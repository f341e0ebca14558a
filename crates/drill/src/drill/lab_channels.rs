//! The commands that a running lab takes, and the state that it shows.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};

use super::lab_access::LabAccess;
use crate::environment::{LoadCounters, Report};
use crate::history::{Observation, StepResult};
use crate::scenario::ScenarioRecorder;
use lifeboat_spec::internal::{AppSpec, Diagnostic, NodeSelector};

#[derive(Debug)]
pub enum LabCommand {
    Step {
        /// The step as in a scenario file, such as `kill = { node = "n2" }`.
        text: String,
        response: oneshot::Sender<Result<StepEnd, Diagnostic>>,
    },
    /// Asks for the name of the node that a selector means now.
    Find {
        selector: NodeSelector,
        response: oneshot::Sender<Result<String, String>>,
    },
    Observe(oneshot::Sender<Observation>),
    /// Asks for addresses whose traffic is recorded.
    AddClient {
        spec: AppSpec,
        response: oneshot::Sender<Result<Vec<String>, String>>,
    },
    /// Copies the logs of the servers to the artifacts.
    SaveLogs(std::sync::mpsc::SyncSender<()>),
    /// Makes the result inconclusive, for this reason.
    Doubt(String),
    /// Records what a test reports about its service.
    Report {
        report: Report,
        recorded: oneshot::Sender<()>,
    },
    /// Shortens the final waits, because the test has failed anyway.
    FailTest,
    End,
}

/// How a step has ended.
#[derive(Debug, Clone)]
pub struct StepEnd {
    pub result: StepResult,
    /// The nodes that it has selected with `node`, by their names, or the node that it has added.
    pub nodes: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepStatus {
    /// The step as the user typed it.
    pub text: String,
    /// Unset while the step runs.
    pub result: Option<StepResult>,
}

#[derive(Debug, Clone, Default)]
pub struct LabState {
    /// How clients connect. Unset until the lab is ready.
    pub access: Option<LabAccess>,
    pub artifacts: PathBuf,
    pub counters: Arc<LoadCounters>,
    pub streams: Vec<LabStream>,
    pub recorder: ScenarioRecorder,
    /// When the last step ended. Since then only the workload runs.
    pub idle_since: Option<Instant>,
    /// Steps of the initial scenario that have not run yet.
    pub planned: Vec<String>,
    /// The last one may be running.
    pub steps: Vec<StepStatus>,
}

#[derive(Debug, Clone)]
pub struct LabStream {
    pub name: String,
    pub subjects: Vec<String>,
    pub counters: Arc<LoadCounters>,
    /// Whether the server removes messages according to its configuration.
    pub evicts_messages: bool,
    pub replicas: usize,
}

#[derive(Debug)]
pub struct LabChannels {
    pub commands: mpsc::Receiver<LabCommand>,
    pub state: watch::Sender<LabState>,
}

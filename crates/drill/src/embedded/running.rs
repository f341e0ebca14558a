//! A drill whose steps a test runs one by one. It is a lab in a thread.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot, watch};

use super::client::Client;
use super::error::{Error, ErrorKind, Result};
use super::log_keeper::LogKeeper;
use super::node::Node;
use super::results::DrillResult;
use super::worker::Worker;
use crate::checker::Run;
use crate::drill::{LabChannels, LabClients, LabCommand, LabPlan, LabState, StepEnd, run_lab};
use crate::environment::{DrillSettings, ProgressListener};
use crate::history::{Observation, StepResult};
use crate::scenario::TypedStep;

/// A drill with a running cluster and workload. Dropping it stops the servers, without a result.
///
/// Your own code can use the cluster between steps: see [`Self::client`].
#[must_use = "only `finish` checks the drill"]
pub struct RunningDrill {
    commands: mpsc::Sender<LabCommand>,
    state: watch::Receiver<LabState>,
    planned: VecDeque<String>,
    /// The number of backups and copies that have got a name.
    names: u64,
    /// The errors of the steps that did not run, by their kind, unless one of that kind has run since.
    not_run: BTreeMap<String, String>,
    has_clients: bool,
    /// It needs the worker, so it is dropped first.
    _logs: LogKeeper,
    worker: Worker<Run>,
}

/// How a client connects to the cluster of a drill.
#[derive(Clone)]
#[non_exhaustive]
pub struct Access {
    /// One address per node. They stay valid when nodes restart.
    pub urls: Vec<String>,
    /// A user of the account with the streams.
    pub user: String,
    /// Its password.
    pub password: String,
    /// A user of the system account.
    pub system_user: String,
    /// Its password.
    pub system_password: String,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Access");
        fields.field("urls", &self.urls).finish_non_exhaustive()
    }
}

impl fmt::Debug for RunningDrill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("RunningDrill");
        fields
            .field("planned", &self.planned)
            .finish_non_exhaustive()
    }
}

impl RunningDrill {
    pub(super) async fn spawn(
        mut plan: LabPlan,
        settings: DrillSettings,
        listener: Arc<dyn ProgressListener>,
    ) -> Result<Self> {
        let (commands, receiver) = mpsc::channel(1);
        let (sender, state) = watch::channel(LabState::default());
        let channels = LabChannels {
            commands: receiver,
            state: sender,
        };
        // `finish` runs them, so the lab need not miss them.
        let planned = std::mem::take(&mut plan.planned);
        let has_clients = plan.clients != LabClients::Unrecorded;
        let worker = Worker::spawn(async move || {
            let lab = run_lab(plan, &settings, listener, channels);
            lab.await.map_err(ErrorKind::Other.wrap())
        })?;
        let mut drill = Self {
            _logs: LogKeeper {
                commands: commands.clone(),
                state: state.clone(),
            },
            not_run: BTreeMap::new(),
            has_clients,
            commands,
            state,
            planned: planned.into(),
            names: 0,
            worker,
        };
        if (drill.state.wait_for(|state| state.access.is_some()).await).is_ok() {
            return Ok(drill);
        }
        let result = drill.end().await?;
        Err(ErrorKind::NotStarted.error(format!("the drill did not start\n{result}")))
    }

    /// Returns the addresses and logins of the cluster. After a failover, they are those of the recovery cluster.
    ///
    /// The traffic at these addresses is not recorded, so a lost message is not noticed. Backups and restores are judged
    /// like those of a script.
    pub fn access(&self) -> Access {
        let access = self.state.borrow().access.clone().unwrap_or_default();
        Access {
            urls: access.urls,
            user: access.user,
            password: access.password,
            system_user: access.system_user,
            system_password: access.system_password,
        }
    }

    /// Opens addresses for a client of the test. The drill records its traffic there, and checks it like that of an
    /// application: each acknowledged message, and what its consumers skip or repeat. The addresses follow a failover.
    ///
    /// # Errors
    /// If the name is invalid or in use, or the drill has 16 clients and applications already.
    pub async fn client(&mut self, client: impl Into<Client>) -> Result<Access> {
        let spec = client.into().0;
        let urls = self.request(|response| LabCommand::AddClient { spec, response });
        let urls = urls.await?.map_err(|text| ErrorKind::Invalid.error(text))?;
        self.has_clients = true;
        Ok(Access {
            urls,
            ..self.access()
        })
    }

    /// Returns the node that has a role now, by its name. It waits for an election, for at most 30 seconds.
    ///
    /// # Errors
    /// If no node has the role.
    pub async fn find(&self, node: impl Into<Node>) -> Result<Node> {
        let node = node.into();
        let selector = node.0.clone();
        let name = self.request(|response| LabCommand::Find { selector, response });
        let name = name.await?.map(Node::named);
        name.map_err(|reason| {
            self.error(
                ErrorKind::StepNotRun,
                &format!("`{node}` was not found: {reason}"),
            )
        })
    }

    /// Returns the state of each node, and what it reports of its replicas.
    ///
    /// # Errors
    /// If the drill has ended.
    pub async fn status(&self) -> Result<Observation> {
        self.request(LabCommand::Observe).await
    }

    /// Runs a step that is written as in a scenario file, such as `kill = { node = "leader of ORDERS" }`.
    ///
    /// # Errors
    /// If the step is invalid, could not run, or failed. A step that could not run makes the drill inconclusive, unless one of
    /// its kind runs later.
    pub async fn step(&mut self, step: &str) -> Result {
        self.step_with_nodes(step).await.map(drop)
    }

    /// Like [`Self::step`]. Returns the names of the nodes that the step has selected or added.
    pub async fn step_with_nodes(&mut self, step: &str) -> Result<Vec<String>> {
        let StepEnd { result, nodes } = self.send_step(step).await?;
        let kind =
            TypedStep::parse(step).map_or_else(|_| step.to_owned(), |one| one.name().to_owned());
        self.not_run.remove(&kind);
        match result {
            StepResult::Done => Ok(nodes),
            StepResult::Failed { reason } => {
                Err(self.error(ErrorKind::StepFailed, &format!("`{step}` failed: {reason}")))
            }
            StepResult::NotRun { reason } => Err(self.not_run(step, &reason)),
            StepResult::Withdrawn { reason } => {
                self.skip(&kind, &reason);
                Err(self.not_run(step, &reason))
            }
        }
    }

    /// Remembers a step that has not run and has changed nothing, so that the history lacks it.
    pub(super) fn skip(&mut self, kind: &str, reason: &str) {
        let text = format!("the step `{kind}` did not run: {reason}");
        self.not_run.insert(kind.to_owned(), text);
    }

    /// Returns the state of its lab.
    pub fn lab_state(&self) -> LabState {
        LabState {
            planned: self.planned.clone().into(),
            ..self.state.borrow().clone()
        }
    }

    /// Identifies the drill.
    pub(super) fn artifacts(&self) -> PathBuf {
        self.state.borrow().artifacts.clone()
    }

    /// Runs the next step of the scenario.
    ///
    /// # Errors
    /// If no step is left, or as [`Self::step`].
    pub async fn next_step(&mut self) -> Result {
        self.next_step_with_nodes().await.map(drop)
    }

    /// Like [`Self::step_with_nodes`], for the next step of the scenario.
    pub async fn next_step_with_nodes(&mut self) -> Result<Vec<String>> {
        let step = self.planned.pop_front();
        let step =
            step.ok_or_else(|| ErrorKind::Invalid.error("no step of the scenario is left"))?;
        self.step_with_nodes(&step).await
    }

    /// Runs the remaining steps of the scenario, reads every replica, and checks the result.
    ///
    /// # Errors
    /// If the drill could not run. A drill that fails is no error: see [`DrillResult::ensure_passed`].
    pub async fn finish(mut self) -> Result<DrillResult> {
        while let Some(step) = self.planned.pop_front() {
            match self.send_step(&step).await?.result {
                StepResult::Done => {}
                StepResult::Failed { .. } | StepResult::NotRun { .. } => break,
                // The history of a lab would not show it.
                StepResult::Withdrawn { reason } => {
                    return Err(self.not_run(&step, &reason));
                }
            }
        }
        self.end().await
    }

    /// Makes [`Self::finish`] quick, because the test has failed anyway. The remaining steps do not run.
    pub async fn fail_test(&mut self) {
        if let Some(step) = std::mem::take(&mut self.planned).front() {
            self.skip(step, "the test had failed");
        }
        let _sent = self.commands.send(LabCommand::FailTest).await;
    }

    /// Returns a name for a backup or a copy.
    pub(super) fn new_name(&mut self, kind: &str) -> String {
        self.names += 1;
        format!("test-{kind}-{}", self.names)
    }

    async fn send_step(&self, step: &str) -> Result<StepEnd> {
        let text = step.to_owned();
        let result = self.request(|response| LabCommand::Step { text, response });
        result.await?.map_err(ErrorKind::Invalid.wrap())
    }

    pub(super) async fn request<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> LabCommand,
    ) -> Result<T> {
        let (response, result) = oneshot::channel();
        // If the lab has ended, the response is dropped.
        let _sent = self.commands.send(command(response)).await;
        let ended = |_| {
            self.error(
                ErrorKind::StepNotRun,
                "the drill has ended; `finish` has the reason",
            )
        };
        result.await.map_err(ended)
    }

    async fn end(self) -> Result<DrillResult> {
        let doubts = self.not_run.into_values().map(LabCommand::Doubt);
        for command in doubts.chain([LabCommand::End]) {
            let _sent = self.commands.send(command).await;
        }
        let record = self.worker.join().await?;
        Ok(DrillResult::new(record).with_clients(self.has_clients))
    }

    fn not_run(&self, step: &str, reason: &str) -> Error {
        self.error(
            ErrorKind::StepNotRun,
            &format!("`{step}` did not run: {reason}"),
        )
    }

    fn error(&self, kind: ErrorKind, text: &str) -> Error {
        kind.error(format!("{text}\nartifacts: {}", self.artifacts().display()))
    }
}

//! A drill whose steps a test runs one by one. It is a lab in a thread, so that it continues while the test blocks.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use tokio::sync::{mpsc, oneshot, watch};

use super::error::{Error, Result};
use super::results::DrillResult;
use crate::checker::RunRecord;
use crate::drill::{LabChannels, LabCommand, LabState, run_lab};
use crate::environment::{DrillSettings, Silent};
use crate::history::StepResult;
use crate::scenario::ScenarioRecorder;

/// A drill with a running cluster and workload. Dropping it stops the servers, without a result.
///
/// Other clients may use the cluster between steps. Their messages are compared between the replicas, and their backups
/// and restores are judged like those of a script.
#[must_use = "only `finish` checks the drill"]
pub struct RunningDrill {
    commands: mpsc::Sender<LabCommand>,
    state: watch::Receiver<LabState>,
    planned: VecDeque<String>,
    record: oneshot::Receiver<Result<RunRecord>>,
    _thread: LabThread,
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

/// Cancels the lab when it is dropped, and waits until its servers are gone.
struct LabThread(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl Drop for LabThread {
    fn drop(&mut self) {
        if let Some((cancel, thread)) = self.0.take() {
            drop(cancel);
            // A panic of the thread has been printed.
            let _joined = thread.join();
        }
    }
}

impl RunningDrill {
    pub(super) async fn start(
        recorder: ScenarioRecorder,
        planned: Vec<String>,
        settings: DrillSettings,
    ) -> Result<Self> {
        let (commands, receiver) = mpsc::channel(1);
        let (sender, state) = watch::channel(LabState::default());
        let channels = LabChannels {
            commands: receiver,
            state: sender,
        };
        let (cancel, cancelled) = oneshot::channel();
        let (finished, record) = oneshot::channel();
        let run = move || {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let runtime = builder.enable_all().build().map_err(Error::new)?;
            let lab = run_lab(recorder, Vec::new(), &settings, Arc::new(Silent), channels);
            runtime.block_on(async {
                tokio::select! {
                    record = Box::pin(lab) => record.map_err(Error::new),
                    _ = cancelled => Err(Error::new("the drill was cancelled")),
                }
            })
        };
        // As large as that of a main thread, on which the command line runs drills.
        let thread = thread::Builder::new().stack_size(8 << 20);
        let thread = thread.spawn(move || drop(finished.send(run())));
        let mut drill = Self {
            commands,
            state,
            planned: planned.into(),
            record,
            _thread: LabThread(Some((cancel, thread.map_err(Error::new)?))),
        };
        if (drill.state.wait_for(|state| state.access.is_some()).await).is_ok() {
            return Ok(drill);
        }
        let result = drill.end().await?;
        Err(Error::new(format!("the drill did not start\n{result}")))
    }

    /// Returns the addresses and logins of the cluster. After a failover, they are those of the recovery cluster.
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

    /// Runs a step that is written as in a scenario file, such as `kill = { node = "leader of ORDERS" }`.
    ///
    /// # Errors
    /// If the step is invalid, could not run, or failed.
    pub async fn step(&mut self, step: &str) -> Result {
        match self.send(step).await? {
            StepResult::Done => Ok(()),
            StepResult::Failed { reason } => Err(self.error(step, "failed", &reason)),
            StepResult::NotRun { reason } | StepResult::Withdrawn { reason } => {
                Err(self.error(step, "did not run", &reason))
            }
        }
    }

    /// Runs the next step of the scenario.
    ///
    /// # Errors
    /// If no step is left, or as [`Self::step`].
    pub async fn next_step(&mut self) -> Result {
        let step = self.planned.pop_front();
        let step = step.ok_or_else(|| Error::new("no step of the scenario is left"))?;
        self.step(&step).await
    }

    /// Runs the remaining steps of the scenario, reads every replica, and checks the result.
    ///
    /// # Errors
    /// If the drill could not run. A drill that fails is no error: see [`DrillResult::ensure_passed`].
    pub async fn finish(mut self) -> Result<DrillResult> {
        while let Some(step) = self.planned.pop_front() {
            match self.send(&step).await? {
                StepResult::Done => {}
                StepResult::Failed { .. } | StepResult::NotRun { .. } => break,
                // The history of a lab would not show it.
                StepResult::Withdrawn { reason } => {
                    return Err(self.error(&step, "did not run", &reason));
                }
            }
        }
        self.end().await
    }

    async fn send(&self, step: &str) -> Result<StepResult> {
        let (response, result) = oneshot::channel();
        let text = step.to_owned();
        // If the lab has ended, the response is dropped.
        let _sent = self
            .commands
            .send(LabCommand::Step { text, response })
            .await;
        let result = result.await;
        let result = result.map_err(|_| self.error(step, "did not run", "the drill has ended"))?;
        result.map_err(Error::new)
    }

    async fn end(self) -> Result<DrillResult> {
        let _sent = self.commands.send(LabCommand::End).await;
        let record = self.record.await;
        let record = record.map_err(|_| Error::new("the thread of the drill panicked"))?;
        record.map(DrillResult::new)
    }

    fn error(&self, step: &str, outcome: &str, reason: &str) -> Error {
        let state = self.state.borrow();
        let artifacts = state.artifacts.display();
        Error::new(format!(
            "`{step}` {outcome}: {reason}\nartifacts: {artifacts}"
        ))
    }
}

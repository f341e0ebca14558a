//! A lab: a drill whose steps a user sends one by one. They are recorded as a scenario that reproduces the lab, and
//! checked at the end like any drill.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::LocalBoxFuture;
use lifeboat_harness::Node;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};

use super::placement::{Nodes, PlacementRecorder};
use super::run::{DrillError, run};
use super::script::Script;
use super::stage::OnHang;
use super::step_sequence::{heal_network, run_step};
use crate::checker::RunRecord;
use crate::environment::{DrillContext, DrillSettings, LoadCounters, ProgressListener, Publisher};
use crate::history::{Event, Observation, StepResult};
use crate::scenario::{ScenarioRecorder, Source, TypedStep};
use crate::spec::{AppSpec, Diagnostic, NodeSelector};
use lifeboat_archive::model::count;

/// The steps after which nothing shows what a stream had.
const REMOVING_STEPS: [&str; 3] = ["purge", "delete_messages", "delete_stream"];

#[derive(Debug)]
pub enum LabCommand {
    Step {
        /// The step as in a scenario file, such as `kill = { node = "n2" }`.
        text: String,
        response: oneshot::Sender<Result<StepResult, Diagnostic>>,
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
    End,
}

/// How clients connect to the cluster. There is one address per node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabAccess {
    pub urls: Vec<String>,
    pub user: String,
    pub password: String,
    pub system_user: String,
    pub system_password: String,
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

/// Runs a lab until it receives [`LabCommand::End`] or all senders are dropped, then checks its history.
///
/// # Errors
/// If the run could not be recorded.
pub async fn run_lab(
    recorder: ScenarioRecorder,
    planned: Vec<String>,
    settings: &DrillSettings,
    listener: Arc<dyn ProgressListener>,
    channels: LabChannels,
) -> Result<RunRecord, DrillError> {
    let source = recorder.source()?;
    source.check_for_lab()?;
    let mut script = Commands(Some((recorder, planned, channels)));
    run(&source, settings, listener, OnHang::Continue, &mut script).await
}

/// The parts of a lab until it starts.
struct Commands(Option<(ScenarioRecorder, Vec<String>, LabChannels)>);

impl Script for Commands {
    fn run<'a>(&'a mut self, context: &'a DrillContext<'_>) -> LocalBoxFuture<'a, Option<Source>> {
        Box::pin(async move {
            let (recorder, planned, channels) = self.0.take()?;
            let lab = Lab::new(context, recorder, planned, channels);
            lab.run_commands().await
        })
    }
}

struct Lab<'c, 'a> {
    context: &'c DrillContext<'a>,
    recorder: ScenarioRecorder,
    channels: LabChannels,
    placement: PlacementRecorder,
    idle_since: Instant,
}

impl<'c, 'a> Lab<'c, 'a> {
    fn new(
        context: &'c DrillContext<'a>,
        recorder: ScenarioRecorder,
        planned: Vec<String>,
        channels: LabChannels,
    ) -> Self {
        let stream = |publisher: &Publisher| {
            let name = publisher.stream();
            let spec = context.stream(name).ok();
            LabStream {
                name: name.to_owned(),
                counters: Arc::clone(publisher.counters()),
                evicts_messages: spec.is_some_and(|spec| spec.retention.removes_messages()),
                replicas: spec.map_or(1, |spec| spec.replicas),
            }
        };
        channels.state.send_replace(LabState {
            access: Some(access(context)),
            artifacts: context.artifacts.root().to_owned(),
            counters: Arc::clone(&context.recorder.counters),
            streams: context.publishers.iter().map(stream).collect(),
            recorder: recorder.clone(),
            idle_since: Some(Instant::now()),
            planned,
            steps: Vec::new(),
        });
        Self {
            context,
            recorder,
            channels,
            placement: PlacementRecorder::default(),
            idle_since: Instant::now(),
        }
    }

    async fn run_commands(mut self) -> Option<Source> {
        let mut has_failed = false;
        while let Some(command) = self.channels.commands.recv().await {
            match command {
                LabCommand::End => break,
                LabCommand::Step { text, response } => {
                    let result = self.step(&text).await;
                    has_failed |= matches!(result, Ok(StepResult::Failed { .. }));
                    let _received = response.send(result);
                }
                LabCommand::Find { selector, response } => {
                    let known = self.context.names.all(self.context.cluster());
                    let found = self.find(&selector).await.and_then(|name| {
                        let exists = known.iter().any(|(own, _)| *own == name);
                        exists
                            .then_some(name)
                            .ok_or_else(|| String::from("the cluster has no such node"))
                    });
                    drop(response.send(found));
                }
                LabCommand::SaveLogs(saved) => {
                    let nodes = self.context.artifacts.nodes();
                    if let Err(error) = self.context.clusters.copy_artifacts(&nodes).await {
                        self.context
                            .note(format!("not all logs could be copied: {error}"));
                    }
                    let _received = saved.send(());
                }
                LabCommand::Doubt(reason) => self.context.record(Event::DrillAborted { reason }),
                LabCommand::Observe(response) => drop(response.send(self.context.poll().await)),
                LabCommand::AddClient { spec, response } => {
                    drop(response.send(self.add_client(&spec).await));
                }
            }
        }
        // The workload ran until now, so it has to in the recorded scenario.
        self.recorder.push_pause(self.idle_since.elapsed());
        self.save();
        let planned = self.channels.state.borrow().planned.clone();
        if let Some(next) = planned.first() {
            let reason = format!(
                "{} of the initial scenario did not run, so the account was not compared with the intended one; run \
                 `lab next` before `lab down`. The first one is {next}",
                count(planned.len() as u64, "step")
            );
            self.context.record(Event::DrillAborted { reason });
        }
        if has_failed {
            heal_network(self.context).await;
        }
        self.recorder.source().ok()
    }

    async fn step(&mut self, text: &str) -> Result<StepResult, Diagnostic> {
        let mut typed = TypedStep::parse(text)?;
        self.recorder.check_step(&typed)?;
        let idle = self.idle_since.elapsed();
        let number = self.channels.state.borrow().steps.len() + 1;
        self.channels.state.send_modify(|state| {
            let text = text.to_owned();
            state.steps.push(StepStatus { text, result: None });
            state.idle_since = None;
        });
        let seen = self.context.poll().await;
        let nodes = self.placement.locate(self.context, &seen).await;
        let before = (seen, nodes);
        if REMOVING_STEPS.contains(&typed.name()) {
            self.context.record_witnesses().await;
        }
        let result = match self.resolve_roles(&mut typed).await {
            Ok(()) => self.run_step(number, &typed).await,
            Err(reason) => StepResult::Withdrawn { reason },
        };
        match &result {
            StepResult::Done | StepResult::Failed { .. } => {
                self.recorder.push_pause(idle);
                self.record(&typed, &before, &result);
            }
            StepResult::NotRun { reason } | StepResult::Withdrawn { reason } => {
                let comment = format!("Not run: {}: {reason}", typed.text());
                self.recorder.push_comment(&comment);
            }
        }
        self.end_step(text, &result).await;
        Ok(result)
    }

    /// Returns the name that steps have for a node.
    async fn find(&self, selector: &NodeSelector) -> Result<String, String> {
        if !selector.is_role() {
            return Ok(selector.to_string());
        }
        let node = self.context.select(selector).await;
        let node = node.map_err(|error| error.reason().to_owned())?;
        self.context.note(format!("{selector} is {node}"));
        Ok(self.context.names.of(&node))
    }

    async fn add_client(&mut self, spec: &AppSpec) -> Result<Vec<String>, String> {
        let urls = self.context.add_client(spec).await?;
        let comment = format!(
            "The test added its client `{}` here. A replay has none of its traffic.",
            spec.name
        );
        self.recorder.push_comment(&comment);
        Ok(urls)
    }

    /// Replaces roles by the names of the nodes that have them now.
    async fn resolve_roles(&self, typed: &mut TypedStep) -> Result<(), String> {
        let mut nodes = BTreeMap::new();
        for role in typed.roles() {
            nodes.insert(role.clone(), self.find(&role).await?);
        }
        typed.replace_roles(|role| nodes.get(role).cloned());
        Ok(())
    }

    /// Runs a step. If it could not run and changed nothing, it is withdrawn.
    async fn run_step(&self, number: usize, typed: &TypedStep) -> StepResult {
        let step = match self.recorder.check_step(typed) {
            Ok(step) => step,
            Err(error) => {
                let reason = error.to_string();
                return StepResult::Withdrawn { reason };
            }
        };
        let states = || -> Vec<_> {
            let nodes = self.context.cluster().nodes();
            let state = |node: &Node<'_>| (node.name().to_owned(), node.state().ok());
            nodes.iter().map(state).collect()
        };
        let before = (states(), self.context.changes());
        let conclude = |result| {
            if let StepResult::NotRun { reason } = &result
                && before == (states(), self.context.changes())
            {
                let reason = reason.clone();
                return StepResult::Withdrawn { reason };
            }
            result
        };
        run_step(self.context, number, number, &step, conclude).await
    }

    /// Records a step, and before it where the streams were.
    fn record(&mut self, step: &TypedStep, before: &(Observation, Nodes), result: &StepResult) {
        let (seen, nodes) = before;
        self.placement
            .record(self.context, &mut self.recorder, step, seen, nodes);
        if let StepResult::Failed { reason } = result {
            let comment = format!("Failed, and a drill ends here if it fails again: {reason}");
            self.recorder.push_comment(&comment);
        }
        self.recorder.push(step);
    }

    async fn end_step(&mut self, text: &str, result: &StepResult) {
        // The next status request has to show the effect.
        let (seen, ()) = tokio::join!(self.context.poll(), self.context.record_witnesses());
        self.placement.observe(&seen);
        self.idle_since = Instant::now();
        let access = access(self.context);
        let has_run = matches!(result, StepResult::Done | StepResult::Failed { .. });
        // The step may have changed the configuration of a stream.
        let scenario = self.recorder.scenario().ok();
        let specs = scenario.map_or_else(Vec::new, |scenario| scenario.setup.streams);
        self.channels.state.send_modify(|state| {
            if let Some(last) = state.steps.last_mut() {
                last.result = Some(result.clone());
            }
            if has_run && state.planned.first().is_some_and(|next| next == text) {
                state.planned.remove(0);
            }
            state.access = Some(access);
            for stream in &mut state.streams {
                if let Some(spec) = specs.iter().find(|spec| spec.name == stream.name) {
                    stream.evicts_messages = spec.retention.removes_messages();
                    stream.replicas = spec.replicas;
                }
            }
        });
        self.save();
    }

    /// Writes the recorded scenario to the artifacts, where it survives a crash.
    fn save(&self) {
        if let Err(error) = self.context.artifacts.write_scenario(&self.recorder.text()) {
            self.context.note(error.to_string());
        }
        self.channels.state.send_modify(|state| {
            state.recorder.clone_from(&self.recorder);
            state.idle_since = Some(self.idle_since);
        });
    }
}

fn access(context: &DrillContext<'_>) -> LabAccess {
    let cluster = context.cluster();
    let (user, system) = (cluster.credentials(), cluster.system_credentials());
    LabAccess {
        urls: cluster.client_urls(),
        user: user.user.clone(),
        password: user.password.clone(),
        system_user: system.user.clone(),
        system_password: system.password.clone(),
    }
}

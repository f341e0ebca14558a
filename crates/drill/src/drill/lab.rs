//! A lab: a drill whose steps a user sends one by one. They are recorded as a scenario that reproduces the lab, and
//! checked at the end like any drill.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::LocalBoxFuture;
use lifeboat_harness::Node;
use serde_json::Value;

use super::lab_access::{LabAccess, LabClients, admit_guests};
use super::lab_channels::{LabChannels, LabCommand, LabState, LabStream, StepEnd, StepStatus};
use super::placement::{Nodes, PlacementRecorder};
use super::run::{DrillError, run};
use super::script::Script;
use super::stage::OnHang;
use super::step_sequence::{heal_network, run_step};
use crate::checker::Run;
use crate::environment::{DrillContext, DrillSettings, Guests, ProgressListener, Publisher};
use crate::history::{Event, Observation, StepResult};
use crate::scenario::{ScenarioRecorder, Source, TypedStep};
use lifeboat_model::internal::count;
use lifeboat_spec::internal::{AppSpec, Diagnostic, NodeSelector, StreamSpec};

/// The steps after which nothing shows what a stream had.
const REMOVING_STEPS: [&str; 3] = ["purge", "delete_messages", "delete_stream"];

/// What a lab starts with.
#[derive(Debug)]
pub struct LabPlan {
    pub recorder: ScenarioRecorder,
    /// The steps of the initial scenario.
    pub planned: Vec<String>,
    pub clients: LabClients,
}

/// Runs a lab until it receives [`LabCommand::End`] or all senders are dropped, then checks its history.
///
/// # Errors
/// If the run could not be recorded.
pub async fn run_lab(
    plan: LabPlan,
    settings: &DrillSettings,
    listener: Arc<dyn ProgressListener>,
    channels: LabChannels,
) -> Result<Run, DrillError> {
    let source = plan.recorder.source()?;
    source.check_for_lab()?;
    let mut script = Commands(Some((plan, channels)));
    run(&source, settings, listener, OnHang::Continue, &mut script).await
}

/// The parts of a lab until it starts.
struct Commands(Option<(LabPlan, LabChannels)>);

impl Script for Commands {
    fn run<'a>(&'a mut self, context: &'a DrillContext<'_>) -> LocalBoxFuture<'a, Option<Source>> {
        Box::pin(async move {
            let (plan, channels) = self.0.take()?;
            match Lab::open(context, plan, channels).await {
                Ok(lab) => lab.run_commands().await,
                Err(reason) => {
                    context.record(Event::DrillAborted { reason });
                    None
                }
            }
        })
    }
}

struct Lab<'c, 'a> {
    context: &'c DrillContext<'a>,
    recorder: ScenarioRecorder,
    channels: LabChannels,
    guests: Option<Arc<Guests>>,
    placement: PlacementRecorder,
    idle_since: Instant,
}

impl<'c, 'a> Lab<'c, 'a> {
    async fn open(
        context: &'c DrillContext<'a>,
        plan: LabPlan,
        channels: LabChannels,
    ) -> Result<Self, String> {
        let guests = admit_guests(context, plan.clients).await?;
        let access = LabAccess::of(context, guests.as_deref()).await?;
        let stream = |publisher: &Publisher| {
            let name = publisher.stream();
            let spec = context.stream(name).ok();
            LabStream {
                name: name.to_owned(),
                subjects: spec.map_or_else(Vec::new, subjects_of),
                counters: Arc::clone(publisher.counters()),
                evicts_messages: spec.is_some_and(|spec| spec.retention.removes_messages()),
                replicas: spec.map_or(1, |spec| spec.replicas),
            }
        };
        channels.state.send_replace(LabState {
            access: Some(access),
            artifacts: context.artifacts.root().to_owned(),
            counters: Arc::clone(&context.recorder.counters),
            streams: context.publishers.iter().map(stream).collect(),
            recorder: plan.recorder.clone(),
            idle_since: Some(Instant::now()),
            planned: plan.planned,
            steps: Vec::new(),
        });
        Ok(Self {
            context,
            recorder: plan.recorder,
            channels,
            guests,
            placement: PlacementRecorder::default(),
            idle_since: Instant::now(),
        })
    }

    async fn run_commands(mut self) -> Option<Source> {
        let mut has_failed = false;
        while let Some(command) = self.channels.commands.recv().await {
            match command {
                LabCommand::End => break,
                LabCommand::Step { text, response } => {
                    let end = self.step(&text).await;
                    has_failed |= (end.as_ref())
                        .is_ok_and(|end| matches!(end.result, StepResult::Failed { .. }));
                    let _received = response.send(end);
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
                LabCommand::Report { report, recorded } => {
                    self.context.record_report(report);
                    let _received = recorded.send(());
                }
                LabCommand::FailTest => {
                    has_failed = true;
                    self.context.intent.lock().fail_test();
                }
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

    async fn step(&mut self, text: &str) -> Result<StepEnd, Diagnostic> {
        let mut typed = TypedStep::parse(text)?;
        self.recorder
            .set_client_streams(self.context.client_streams());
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
        let nodes = match result {
            StepResult::Done => self.nodes_of(&typed),
            StepResult::Failed { .. }
            | StepResult::NotRun { .. }
            | StepResult::Withdrawn { .. } => Vec::new(),
        };
        Ok(StepEnd { result, nodes })
    }

    /// See [`StepEnd::nodes`].
    fn nodes_of(&self, step: &TypedStep) -> Vec<String> {
        if step.name() != "add_node" {
            return step.nodes();
        }
        let newest = self.context.cluster().nodes().pop();
        Vec::from_iter(newest.map(|node| node.name().to_owned()))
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
        self.recorder.push_repeatable(step);
    }

    async fn end_step(&mut self, text: &str, result: &StepResult) {
        // The next status request has to show the effect.
        let (seen, ()) = tokio::join!(self.context.poll(), self.context.record_witnesses());
        self.placement.observe(&seen);
        self.context.outside.lock().end_backups();
        self.idle_since = Instant::now();
        let access = LabAccess::of(self.context, self.guests.as_deref()).await;
        let access = access.inspect_err(|reason| self.context.note(reason.clone()));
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
            if let Ok(access) = access {
                state.access = Some(access);
            }
            for stream in &mut state.streams {
                if let Some(spec) = specs.iter().find(|spec| spec.name == stream.name) {
                    stream.evicts_messages = spec.retention.removes_messages();
                    stream.replicas = spec.replicas;
                    stream.subjects = subjects_of(spec);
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

fn subjects_of(stream: &StreamSpec) -> Vec<String> {
    let subjects = stream.config.get("subjects").and_then(Value::as_array);
    let subjects = subjects.into_iter().flatten().filter_map(Value::as_str);
    subjects.map(str::to_owned).collect()
}

//! Receives the progress of a lab: passes it on to clients, and keeps what the status needs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{broadcast, watch};

use super::protocol::Response;
use super::status::{FaultStatus, LabStatus, StreamStatus};
use lifeboat_check::history::{Event, Observation, StepResult};
use lifeboat_drill::internal::drill::LabState;
use lifeboat_drill::internal::environment::{LoadCounters, ProgressListener, Throughput};

/// Slower clients miss events.
const MAX_QUEUED: usize = 1024;

#[derive(Debug)]
pub(super) struct LabEvents {
    pub(super) responses: broadcast::Sender<Response>,
    state: watch::Receiver<LabState>,
    summary: Mutex<Summary>,
}

/// What does not change while a lab runs.
#[derive(Debug, Clone)]
pub(super) struct LabInfo {
    pub(super) name: String,
    pub(super) server: String,
    pub(super) runtime: String,
    pub(super) config_home: std::path::PathBuf,
    pub(super) system_context: String,
}

#[derive(Debug, Default)]
struct Summary {
    seen: Observation,
    ready_at: Option<Instant>,
    /// The last fault, and one that is being injected.
    fault: Option<Fault>,
    starting_fault: Option<Fault>,
    throughput: Throughput,
    /// Acknowledged messages of each stream at the last poll.
    acknowledged: BTreeMap<String, u64>,
    missing: BTreeMap<String, u64>,
    with_deletions: BTreeSet<String>,
}

#[derive(Debug)]
struct Fault {
    what: String,
    node: String,
    at: Instant,
}

impl LabEvents {
    pub(super) fn new(state: watch::Receiver<LabState>) -> Self {
        Self {
            responses: broadcast::Sender::new(MAX_QUEUED),
            state,
            summary: Mutex::default(),
        }
    }

    pub(super) fn send(&self, response: Response) {
        // There may be no client.
        let _receivers = self.responses.send(response);
    }

    pub(super) fn has_observation(&self) -> bool {
        !self.summary.lock().seen.nodes.is_empty()
    }

    /// Samples the throughput of the workload. Has to be called regularly.
    pub(super) fn sample(&self) {
        let counters = self.state.borrow().counters.clone();
        self.summary
            .lock()
            .throughput
            .sample(Instant::now(), &counters);
    }

    /// The status, or nothing before the lab is ready.
    pub(super) fn status(&self, info: &LabInfo) -> Option<LabStatus> {
        let state = self.state.borrow().clone();
        let access = state.access?;
        let mut summary = self.summary.lock();
        let load = summary.throughput.sample(Instant::now(), &state.counters);
        let ready_at = summary.ready_at;
        let streams = state.streams.iter().map(|stream| StreamStatus {
            stream: stream.name.clone(),
            subjects: stream.subjects.clone(),
            replicas: stream.replicas,
            acknowledged: stream.counters.acknowledged.get(),
            missing: summary.missing.get(&stream.name).copied(),
        });
        Some(LabStatus {
            name: info.name.clone(),
            server: info.server.clone(),
            runtime: info.runtime.clone(),
            access,
            nats_config_home: info.config_home.clone(),
            nats_system_context: info.system_context.clone(),
            process: std::process::id(),
            artifacts: state.artifacts,
            up_seconds: ready_at.map_or(0.0, |at| at.elapsed().as_secs_f64()),
            seen: summary.seen.clone(),
            load,
            streams: streams.collect(),
            fault: summary.fault.as_ref().map(|fault| FaultStatus {
                what: fault.what.clone(),
                node: fault.node.clone(),
                seconds_ago: fault.at.elapsed().as_secs_f64(),
            }),
            steps: state.steps,
            planned: state.planned,
        })
    }

    /// Compares what each leader holds with the messages that were acknowledged at the poll before: the servers may
    /// not have counted later ones yet.
    fn observed(&self, seen: &Observation) {
        let streams = self.state.borrow().streams.clone();
        let mut summary = self.summary.lock();
        let before = std::mem::take(&mut summary.acknowledged);
        let missing = streams.iter().filter_map(|stream| {
            let leader = seen.stream(&stream.name)?.leader()?;
            let acknowledged = before.get(&stream.name)?;
            let is_known =
                !stream.evicts_messages && !summary.with_deletions.contains(&stream.name);
            let missing = acknowledged.saturating_sub(leader.messages);
            is_known.then(|| (stream.name.clone(), missing))
        });
        summary.missing = missing.collect();
        let streams = streams.iter();
        summary.acknowledged = streams
            .map(|stream| (stream.name.clone(), stream.counters.acknowledged.get()))
            .collect();
        summary.seen = seen.clone();
    }
}

impl ProgressListener for LabEvents {
    fn stage(&self, text: &str) {
        let text = text.to_owned();
        self.send(Response::Stage { text });
    }

    fn step_began(&self, _number: usize, _steps: usize, _text: &str) {}

    fn step_ended(&self, _number: usize, result: &StepResult, took: Duration) {
        self.send(Response::StepEnded {
            result: result.clone(),
            seconds: took.as_secs_f64(),
            nodes: Vec::new(),
        });
    }

    fn note(&self, text: &str) {
        let text = text.to_owned();
        self.send(Response::Note { text });
    }

    fn counters(&self, _counters: &Arc<LoadCounters>) {}

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the status needs only these events"
    )]
    fn event(&self, event: &Event) {
        match event {
            Event::ClusterObserved { seen } => self.observed(seen),
            Event::Ready => self.summary.lock().ready_at = Some(Instant::now()),
            Event::FaultStarted { fault, node } => {
                self.summary.lock().starting_fault = Some(Fault {
                    what: fault.clone(),
                    node: node.clone(),
                    at: Instant::now(),
                });
            }
            // A fault that could not be injected is not shown.
            Event::FaultInjected { .. } => {
                let mut summary = self.summary.lock();
                summary.fault = summary.starting_fault.take();
            }
            Event::StreamPurged { stream, .. } | Event::MessagesDeleted { stream, .. } => {
                self.summary.lock().with_deletions.insert(stream.clone());
            }
            _ => {}
        }
    }
}

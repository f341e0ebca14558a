//! The recorded histories, and what they state about each message and stream.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use lifeboat_check::checker::Rules;
use lifeboat_check::history::{
    DiskEvent, Event, LossScope, PubAck, PublishOutcome, TimedEvent, read_history,
};
use lifeboat_check::model::StreamSource;
use lifeboat_model::internal::Fingerprint;
use serde_json::Value;

use crate::properties::recorded::{self, files};

/// The history of a drill that passed. Positions in it are indexes of `events`.
pub(super) struct Sample {
    pub(super) name: String,
    pub(super) rules: Rules,
    pub(super) events: Vec<TimedEvent>,
    pub(super) streams: BTreeMap<String, Stream>,
    /// The messages of the workload by id.
    pub(super) publishes: BTreeMap<String, Publish>,
    /// From the first backup, disk copy or fault to the end of the last recovery, if the scenario expects a loss.
    pub(super) at_risk: Option<RangeInclusive<usize>>,
}

#[derive(Default)]
pub(super) struct Stream {
    /// The messages of each replica that was read.
    pub(super) replicas: BTreeMap<String, Vec<Fingerprint>>,
    pub(super) read_at_us: u64,
    /// Position, consumer and message of each delivery.
    pub(super) deliveries: Vec<(usize, String, Fingerprint)>,
    /// The sequences that steps purged or deleted.
    pub(super) removed: BTreeSet<u64>,
    /// Whether a deletion got no response.
    pub(super) has_unknown_deletions: bool,
    /// The position of the last event after which it may have stored its messages anew.
    pub(super) rebuilt: usize,
    /// Whether a mirror replaced it.
    pub(super) is_replaced: bool,
    /// Whether it received messages from a region that returned. They have other sequences and headers.
    pub(super) has_copies: bool,
}

pub(super) struct Publish {
    pub(super) stream: String,
    /// The message as it was sent, without sequence and time.
    pub(super) message: Fingerprint,
    pub(super) started: usize,
    pub(super) finished: usize,
    pub(super) ack: Option<PubAck>,
    pub(super) is_repeated: bool,
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/histories")
}

/// The committed histories, and those of the passed runs in the directory `LIFEBOAT_MUTATE_RUNS`.
pub(super) fn samples() -> impl Iterator<Item = Sample> {
    let committed = files(&directory().join("*.toml")).into_iter().map(|path| {
        Sample::new(
            path.file_stem().unwrap().as_ref(),
            &path,
            recorded::events(&path),
        )
    });
    let runs = std::env::var_os("LIFEBOAT_MUTATE_RUNS").into_iter();
    let results = runs.flat_map(move |runs| files(&Path::new(&runs).join("*/result.json")));
    committed.chain(results.filter_map(|path| {
        let record: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        let run = path.parent().unwrap();
        (record["report"]["result"] == "pass").then(|| {
            let events = read_history(&run.join("history.jsonl")).unwrap();
            Sample::new(run, &run.join("scenario.toml"), events)
        })
    }))
}

fn rules(path: &Path) -> Rules {
    Rules {
        // A mutation can change the measured times, about which this test knows nothing.
        recovery_time: None,
        write_outage: None,
        min_acknowledged: 1,
        ..recorded::rules(path)
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "each function reads some events"
)]
impl Sample {
    fn new(name: &Path, scenario: &Path, events: Vec<TimedEvent>) -> Self {
        let rules = rules(scenario);
        let names = rules.streams.keys();
        let mut sample = Self {
            name: name.display().to_string(),
            streams: names
                .map(|name| (name.clone(), Stream::default()))
                .collect(),
            rules,
            events: Vec::new(),
            publishes: BTreeMap::new(),
            at_risk: None,
        };
        let mut step = 0;
        for (at, timed) in events.iter().enumerate() {
            if matches!(timed.event, Event::StepStarted { .. }) {
                step = at;
            }
            sample.add_publish(at, &timed.event);
            sample.add_to_stream(at, timed);
            sample.add_recovery(step, at, &timed.event);
        }
        sample.events = events;
        sample
    }

    fn stream(&mut self, name: &str) -> &mut Stream {
        self.streams.get_mut(name).unwrap()
    }

    fn add_publish(&mut self, at: usize, event: &Event) {
        if let Event::PublishStarted {
            stream,
            id,
            subject,
            headers,
            payload,
        } = event
        {
            let publish = Publish {
                stream: stream.clone(),
                message: Fingerprint {
                    sequence: 0,
                    id: id.clone(),
                    subject: subject.clone(),
                    time_ns: 0,
                    headers: *headers,
                    payload: *payload,
                },
                started: at,
                finished: at,
                ack: None,
                is_repeated: self.publishes.contains_key(id),
            };
            self.publishes.insert(id.clone(), publish);
        } else if let Event::PublishFinished { id, outcome, .. } = event {
            let publish = self.publishes.get_mut(id).unwrap();
            publish.finished = at;
            if let PublishOutcome::Acknowledged(ack) = outcome {
                publish.ack = Some(ack.clone());
            }
        }
    }

    fn add_to_stream(&mut self, at: usize, timed: &TimedEvent) {
        match &timed.event {
            Event::MessageDelivered {
                stream,
                consumer,
                message,
                ..
            } => {
                let delivery = (at, consumer.clone(), message.clone());
                self.stream(stream).deliveries.push(delivery);
            }
            Event::ReplicaMessage {
                stream,
                node,
                message,
            } => {
                let replica = self.stream(stream).replicas.entry(node.clone());
                replica.or_default().push(message.clone());
            }
            Event::ReplicaRead { stream, node, .. } => {
                let stream = self.stream(stream);
                stream.replicas.entry(node.clone()).or_default();
                stream.read_at_us = timed.at_us;
            }
            Event::StreamPurged { stream, below } => self.stream(stream).removed.extend(1..*below),
            Event::MessagesDeleted { stream, sequences } => {
                self.stream(stream).removed.extend(sequences);
            }
            Event::DeletionTimedOut { stream, .. } => {
                self.stream(stream).has_unknown_deletions = true;
            }
            Event::MirrorPromoted { upstream, .. } => self.stream(upstream).is_replaced = true,
            Event::TailCopied { stream, .. } | Event::FailedBack { stream, .. } => {
                self.stream(stream).has_copies = true;
            }
            _ => {}
        }
    }

    fn add_recovery(&mut self, step: usize, at: usize, event: &Event) {
        let expects_loss = self.rules.lost != LossScope::Nothing;
        match event {
            Event::DeleteStarted { stream }
            | Event::RestoreFinished { stream, .. }
            | Event::FailedBack { stream, .. } => self.stream(stream).rebuilt = at,
            Event::FaultInjected { .. } | Event::DiskRollbackStarted { .. } => {
                for (name, stream) in &mut self.streams {
                    let source = &self.rules.streams[name].source;
                    if expects_loss || matches!(source, StreamSource::Sources(_)) {
                        stream.rebuilt = at;
                    }
                }
            }
            Event::BackupFinished { .. }
            | Event::DiskSnapshotStarted { .. }
            | Event::FaultStarted { .. } => {}
            Event::Disk {
                what: DiskEvent::Synced(_),
                ..
            } => self.at_risk = None,
            _ => return,
        }
        if expects_loss {
            let start = self.at_risk.as_ref().map_or(step, |risk| *risk.start());
            self.at_risk = Some(start..=at);
        }
    }

    /// Returns the publish of a message if it was sent once and acknowledged, and no expected loss can include it.
    pub(super) fn promise(&self, id: &str) -> Option<(&Publish, &PubAck)> {
        let publish = self.publishes.get(id).filter(|one| !one.is_repeated)?;
        let is_safe = self.at_risk.as_ref().is_none_or(|risk| {
            let is_earlier = publish.finished < *risk.start();
            (is_earlier && self.rules.lost != LossScope::BeforeFault)
                || publish.started > *risk.end()
        });
        Some((publish, publish.ack.as_ref().filter(|_| is_safe)?))
    }

    /// Whether any replica of a stream stores a message.
    pub(super) fn stores(&self, stream: &str, id: &str) -> bool {
        let mut messages = self.streams[stream].replicas.values().flatten();
        messages.any(|message| message.id == id)
    }
}

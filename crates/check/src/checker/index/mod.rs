//! An index of a history: its events, grouped by stream and by what the checkers look up.

mod account;
mod apps;
mod clients;
mod events;
mod final_state;
mod foreign;
mod outside;
mod points;
mod power;
mod removals;
mod service;
mod settings;
mod stream;
mod timeline;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

pub(crate) use account::AccountIndex;
pub(crate) use clients::{Condition, ReturnedJob};
pub use events::Replica;
pub(crate) use events::{
    AckedMessage, Client, Config, EventNumber, Key, Recovered, Restore, RestoreEvidence,
    SentMessage, UnknownPublish,
};
pub(crate) use outside::LAG_US;
pub(crate) use service::{Attempt, ServiceIndex, WorkReport};
pub(crate) use settings::CreatedConsumer;
pub use stream::StreamIndex;
pub(crate) use timeline::{Listing, Occasion, Report, Response};

use crate::checker::finding::Part;
use crate::history::{ClusterState, CommandRecord, Event, Observation, StepResult, TimedEvent};
use apps::AppIndex;
use events::{Backup, Delivery, FinalPosition};
use lifeboat_model::internal::ConsumerPosition;
use power::PowerIndex;

/// The index of a whole history.
#[derive(Debug, Default)]
pub struct HistoryIndex<'a> {
    pub(crate) events: &'a [TimedEvent],
    pub streams: BTreeMap<&'a str, StreamIndex<'a>>,
    pub(crate) faults: Vec<Fault>,
    pub(crate) step_starts: Vec<EventNumber>,
    /// The commands of steps, each after the event of its end.
    pub(crate) commands: Vec<(EventNumber, &'a CommandRecord)>,
    is_step_running: bool,
    /// Whether the drill was aborted, or a step could not run.
    is_aborted: bool,
    /// What the nodes reported. It never proves that a message is stored.
    pub(crate) observations: BTreeMap<EventNumber, &'a Observation>,
    /// The consumers that had a leader, each after the name of its stream.
    pub(crate) observed_consumers: BTreeMap<EventNumber, &'a [(String, String)]>,
    /// When the drill started, in nanoseconds since 1970.
    started_ns: Option<i64>,
    /// Disk snapshots by name, each with the events that started and finished it.
    pub(crate) snapshots: BTreeMap<&'a str, (EventNumber, Option<EventNumber>)>,
    /// The event that started the last disk rollback, and the name of its snapshot.
    pub(crate) rollback: Option<(EventNumber, &'a str)>,
    /// Time at which a step last found a stream recovered after a fault.
    pub(crate) recovered_at_us: Option<u64>,
    /// Start and end of the workload.
    pub(crate) workload_us: Option<(u64, Option<u64>)>,
    /// The streams of the account that the scenario does not declare.
    pub(crate) undeclared: &'a [String],
    /// The streams whose consumers were not listed. `None` stands for the list of the streams.
    pub(crate) unlisted: Vec<Option<&'a str>>,
    /// The undeclared streams that have vanished.
    pub(crate) undeclared_gone: Vec<&'a str>,
    pub(crate) unused_accounts: Vec<&'a str>,
    /// The most messages that the recovery may destroy.
    pub(crate) max_destroyed: Option<u64>,
    pub(crate) allows_repeats: bool,
    pub(crate) allows_unhealthy: bool,
    /// See [`crate::history::AccountFact::EvidenceRequired`].
    pub(crate) requires_evidence: bool,
    /// Whether the drill has waited in vain for the members of a group to agree on their leader.
    pub(crate) has_lasting_disagreement: bool,
    pub(crate) final_cluster: Option<&'a ClusterState>,
    /// In the order in which they first ran. Histories before format 5 have none.
    pub server_versions: Vec<String>,
    /// The mirrors and consumers that got too little time to catch up.
    pub(crate) not_awaited: Vec<Part>,
    /// Set if everything has to be checked but these streams.
    pub(crate) must_check_except: Option<&'a [String]>,
    /// What the drill does not judge.
    pub(crate) out_of_scope: Vec<&'a str>,
    /// Why the messages of a stream are not judged, by its name.
    pub(crate) obstacles: BTreeMap<&'a str, &'a str>,
    /// The ids of the messages with which the streams start.
    pub(crate) initial_ids: BTreeSet<&'a str>,
    pub(crate) apps: AppIndex<'a>,
    pub(crate) service: ServiceIndex<'a>,
    pub(crate) power: PowerIndex<'a>,
}

/// A fault that was injected.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fault {
    pub(crate) start_event: EventNumber,
    pub(crate) start_us: u64,
    /// The end of the step that injected the fault.
    pub(crate) end_event: Option<EventNumber>,
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "each function handles some events, and passes the others on"
)]
impl<'a> HistoryIndex<'a> {
    pub fn new(events: &'a [TimedEvent]) -> Self {
        let mut index = Self {
            events,
            ..Self::default()
        };
        for (number, timed) in events.iter().enumerate() {
            index.add(number, timed.at_us, &timed.event);
        }
        index
    }

    /// Whether a step could not run or did not finish, or the drill was aborted.
    pub(crate) fn has_ended_early(&self) -> bool {
        self.is_aborted || self.is_step_running
    }

    /// Whether the drill was aborted before it had a stream, an application or a step.
    pub(crate) fn has_never_begun(&self) -> bool {
        self.is_aborted
            && self.step_starts.is_empty()
            && self.streams.is_empty()
            && self.apps.events.is_empty()
    }

    /// Returns the start of the first step after an event, or the end of the history.
    pub(crate) fn next_step_after(&self, event: EventNumber) -> EventNumber {
        let next = self.step_starts.partition_point(|start| *start <= event);
        self.step_starts
            .get(next)
            .copied()
            .unwrap_or(EventNumber::MAX)
    }

    /// Converts a time of the history to nanoseconds since 1970.
    pub(crate) fn wall_time_ns(&self, at_us: u64) -> Option<i64> {
        (self.started_ns?).checked_add(i64::try_from(at_us).ok()?.checked_mul(1000)?)
    }

    /// Returns the events of the snapshot of the last disk rollback, if that was completed, and the start of the rollback.
    pub(crate) fn last_rollback(&self) -> Option<(Range<EventNumber>, EventNumber)> {
        let (start, snapshot) = self.rollback?;
        let (from, to) = self.snapshots.get(snapshot).copied()?;
        Some((from..to?, start))
    }

    fn add(&mut self, number: EventNumber, at_us: u64, event: &'a Event) {
        match event {
            Event::DrillStarted { at, .. } => self.started_ns = parse_time_ns(at),
            Event::ClusterObserved { seen } => {
                self.observations.insert(number, seen);
            }
            Event::WorkloadStarted => self.workload_us = Some((at_us, None)),
            Event::WorkloadStopped => {
                if let Some((_, end)) = &mut self.workload_us {
                    *end = Some(at_us);
                }
            }
            Event::FaultStarted { .. } => self.faults.push(Fault {
                start_event: number,
                start_us: at_us,
                end_event: None,
            }),
            Event::DrillAborted { .. } => self.is_aborted = true,
            Event::StepStarted { .. } => {
                self.step_starts.push(number);
                self.is_step_running = true;
            }
            Event::StepFinished { result, .. } => {
                self.is_step_running = false;
                self.is_aborted |= matches!(result, StepResult::NotRun { .. });
                // A withdrawn step changed nothing, so it injected no fault.
                if matches!(result, StepResult::Withdrawn { .. }) {
                    self.faults.retain(|fault| fault.end_event.is_some());
                }
                if let Some(fault) = self.faults.last_mut() {
                    fault.end_event.get_or_insert(number);
                }
            }
            // Before the first fault there is nothing to recover from.
            Event::Recovered { .. } if !self.faults.is_empty() => {
                self.recovered_at_us = Some(at_us);
            }
            Event::DiskSnapshotStarted { copy, .. } => {
                self.snapshots.insert(copy, (number, None));
            }
            Event::DiskSnapshotFinished { copy } => {
                if let Some((_, end)) = self.snapshots.get_mut(copy.as_str()) {
                    *end = Some(number);
                }
            }
            Event::DiskRollbackStarted { copy, .. } => self.rollback = Some((number, copy)),
            Event::Disk { nodes, what } => self.power.add(self.events, number, nodes, *what),
            Event::Client { stream, what } => {
                let events = self.events;
                self.stream(stream).add_client_event(events, number, what);
            }
            Event::App { app, what } => self.add_app_event(number, app, what),
            Event::Account { fact } => self.add_account_fact(number, fact),
            other => self.add_message_event(number, at_us, other),
        }
    }

    /// Adds events of messages and consumers.
    fn add_message_event(&mut self, number: EventNumber, at_us: u64, event: &'a Event) {
        match event {
            Event::PublishStarted {
                stream,
                id,
                subject,
                headers,
                payload,
            } => {
                let sent = SentMessage {
                    subject,
                    headers: *headers,
                    payload: *payload,
                    event: number,
                    at_us,
                };
                self.stream(stream).sent.insert(id, sent);
            }
            Event::PublishFinished {
                stream,
                id,
                region,
                outcome,
            } => {
                let stream = self.stream(stream);
                if let Some(region) = region {
                    stream.add_regional_publish(region, at_us, id, outcome);
                }
                stream.add_publish(number, at_us, id, outcome);
            }
            Event::MessageDelivered {
                stream,
                consumer,
                message,
                attempt,
            } => self.stream(stream).deliveries.push(Delivery {
                consumer,
                attempt: *attempt,
                message,
                event: number,
            }),
            Event::MessageAcked {
                stream,
                consumer,
                id,
                outcome,
            } => (self.stream(stream).acks).push((number, consumer, id, *outcome)),
            Event::ConsumerPosition {
                stream,
                position,
                undelivered,
                last_sequence,
            } => {
                let position = FinalPosition {
                    position,
                    undelivered: *undelivered,
                    last_sequence: last_sequence.unwrap_or(u64::MAX),
                };
                let positions = &mut self.stream(stream).positions;
                positions.insert(&position.position.name, position);
            }
            other => self.add_stream_event(number, at_us, other),
        }
    }

    /// Adds backups, restores and deletions.
    fn add_stream_event(&mut self, number: EventNumber, at_us: u64, event: &'a Event) {
        match event {
            Event::BackupFinished {
                stream,
                backup,
                last_sequence,
                consumers,
                ..
            } => {
                let event = Backup {
                    event: number,
                    complete_before: None,
                    is_point: false,
                    end: Some(number),
                    last_sequence: *last_sequence,
                    consumers,
                };
                self.stream(stream).backups.insert(backup, event);
            }
            Event::DeleteStarted { stream } => self.stream(stream).delete_events.push(number),
            Event::RestoreStarted { stream, backup } => {
                let restore = Restore {
                    start: number,
                    end: None,
                    backup,
                    outside: None,
                };
                self.stream(stream).restores.push(restore);
            }
            Event::RestoreFinished { stream, .. } => {
                if let Some(restore) = self.stream(stream).restores.last_mut() {
                    restore.end = Some(number);
                }
            }
            Event::Outside { stream, operation } => self.add_outside(number, stream, operation),
            Event::StreamPurged { stream, below } => {
                self.stream(stream).purges.push((number, *below));
            }
            Event::MessagesDeleted { stream, sequences } => {
                self.stream(stream).deletions.push((number, sequences));
            }
            Event::DeletionTimedOut {
                stream,
                first,
                last,
            } => {
                let deletions = &mut self.stream(stream).uncertain_deletions;
                deletions.push((number, *first..=*last));
            }
            other => self.add_mirror_event(number, at_us, other),
        }
    }

    /// Adds promotions of mirrors, and what follows from them.
    fn add_mirror_event(&mut self, number: EventNumber, at_us: u64, event: &'a Event) {
        match event {
            Event::MirrorPromoted {
                stream,
                upstream,
                last_sequence,
            } => {
                let mirror = self.stream(stream);
                mirror.promotion = Some(*last_sequence);
                let copied_after = mirror.copied_after.unwrap_or(*last_sequence);
                mirror.copied_after = Some(copied_after.min(*last_sequence));
                mirror.has_tail = false;
                self.stream(upstream).successor = Some(stream);
            }
            Event::FailedBack { stream, mirror, .. } => {
                let mirror = self.stream(mirror);
                mirror.promotion = None;
                let copied_after = mirror.copied_after;
                let stream = self.stream(stream);
                stream.successor = None;
                stream.failed_back = Some(number);
                stream.copied_after = copied_after;
            }
            Event::TailCopied { stream, .. } => self.stream(stream).has_tail = true,
            Event::ConsumerRecreated {
                stream,
                consumer,
                after,
            } => {
                let position = ConsumerPosition::after(consumer, *after);
                let recreated = &mut self.stream(stream).recreated_consumers;
                recreated.push((number, position));
            }
            other => self.add_final_state(at_us, other),
        }
    }

    pub(crate) fn stream(&mut self, name: &'a str) -> &mut StreamIndex<'a> {
        let stream = self.streams.entry(name).or_default();
        stream.name = name;
        stream
    }
}

fn parse_time_ns(text: &str) -> Option<i64> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    time.unix_timestamp_nanos().try_into().ok()
}

//! An index of a history: its events, grouped by stream and by what the checkers look up.

use std::collections::{BTreeMap, BTreeSet};

use super::app_index::AppIndex;
use super::power::PowerIndex;
pub(crate) use super::stream_events::{
    AckedMessage, Backup, Delivery, EventNumber, FinalPosition, Promotion, Replica, ReplicaState,
    Restore, SentMessage,
};
pub(crate) use super::stream_index::StreamIndex;
use crate::history::{AccountFact, AckOutcome, Event, Observation, StepResult, TimedEvent};
use lifeboat_archive::model::ConsumerPosition;

/// The index of a whole history.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct HistoryIndex<'a> {
    pub(crate) events: &'a [TimedEvent],
    pub streams: BTreeMap<&'a str, StreamIndex<'a>>,
    pub(crate) faults: Vec<Fault>,
    /// What the nodes reported. It only dates a recovery.
    pub(super) observations: BTreeMap<EventNumber, &'a Observation>,
    /// Disk snapshots by name, each with the events that started and finished it.
    pub(crate) snapshots: BTreeMap<&'a str, (EventNumber, Option<EventNumber>)>,
    /// The event that started the last disk rollback, and the name of its snapshot.
    pub(crate) rollback: Option<(EventNumber, &'a str)>,
    /// Time at which a step last found a stream recovered after a fault.
    pub(crate) recovered_at_us: Option<u64>,
    /// Start and end of the workload.
    pub(crate) workload_us: Option<(u64, Option<u64>)>,
    /// The streams of the account that the scenario does not declare.
    pub(super) undeclared: &'a [String],
    /// The most messages that the recovery may destroy.
    pub(super) max_destroyed: Option<u64>,
    /// What the drill does not judge.
    pub(super) out_of_scope: Vec<&'a str>,
    /// The ids of the messages with which the streams start.
    pub(super) initial_ids: BTreeSet<&'a str>,
    pub(super) apps: AppIndex<'a>,
    pub(super) power: PowerIndex<'a>,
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
        (index.streams.values_mut()).for_each(StreamIndex::measure_outside_restore);
        index
    }

    fn add(&mut self, number: EventNumber, at_us: u64, event: &'a Event) {
        match event {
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
            Event::StepFinished { result, .. } => {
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
            Event::App { app, what } => self.apps.add(number, at_us, app, what),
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
                ..
            } => self.stream(stream).deliveries.push(Delivery {
                consumer,
                message,
                event: number,
            }),
            Event::MessageAcked {
                stream,
                consumer,
                id,
                outcome,
            } => {
                let stream = self.stream(stream);
                let key = (consumer.as_str(), id.as_str());
                match outcome {
                    AckOutcome::Confirmed => stream.acks.entry(key).or_default().push(number),
                    AckOutcome::Unknown => {
                        stream.unconfirmed_acks.insert(key);
                    }
                }
            }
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
                    last_sequence: *last_sequence,
                    consumers,
                };
                self.stream(stream).backups.insert(backup, event);
            }
            Event::DeleteStarted { stream } => self.stream(stream).delete_event = Some(number),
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
                mirror.promotion = Some(Promotion {
                    last_sequence: *last_sequence,
                });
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

    /// Adds the final state of streams and replicas.
    fn add_final_state(&mut self, at_us: u64, event: &'a Event) {
        match event {
            Event::StreamBounds {
                stream,
                first_sequence,
                last_sequence,
                bytes,
            } => {
                let stream = self.stream(stream);
                stream.bounds = Some((*first_sequence, *last_sequence));
                stream.bytes = *bytes;
            }
            Event::NewestInFirstCluster { stream, id } => {
                self.stream(stream).newest_in_first_cluster = Some(id);
            }
            Event::ObjectPut { stream, .. } | Event::ObjectsRead { stream, .. } => {
                if let Some(stream) = self.streams.get_mut(stream.as_str()) {
                    stream.has_object_steps = true;
                }
            }
            Event::StreamMissing { stream } => self.stream(stream).is_missing = true,
            Event::ReplicaMessage {
                stream,
                node,
                message,
            } => self.replica(stream, node).messages.push(message),
            Event::ReplicaRead {
                stream,
                node,
                messages,
                defects,
            } => {
                let replica = self.replica(stream, node);
                replica.is_complete = replica.messages.len() as u64 == *messages;
                replica.defects = defects;
                replica.read_at_us = at_us;
            }
            Event::ReplicaUnreadable {
                stream,
                node,
                reason,
            } => self.replica(stream, node).unreadable = Some(reason),
            Event::ReplicaReported {
                stream,
                node,
                messages,
                first_sequence,
                last_sequence,
            } => {
                self.replica(stream, node).reported = Some(ReplicaState {
                    messages: *messages,
                    first: *first_sequence,
                    last: *last_sequence,
                });
            }
            _ => {}
        }
    }

    fn add_account_fact(&mut self, number: EventNumber, fact: &'a AccountFact) {
        match fact {
            AccountFact::Intended(stream) => {
                self.stream(&stream.name).account.intended = Some(stream);
            }
            AccountFact::Stream { stream, found } => {
                self.stream(stream).account.found = Some(found);
            }
            AccountFact::Consumer {
                stream,
                consumer,
                found,
            } => {
                let consumers = &mut self.stream(stream).account.consumers;
                consumers.insert(consumer, found);
            }
            AccountFact::Probed {
                stream,
                consumer,
                outcome,
            } => {
                let probes = &mut self.stream(stream).account.probes;
                probes.push((number, consumer.as_deref(), outcome));
            }
            AccountFact::Undeclared { streams } => self.undeclared = streams,
            AccountFact::MaxDestroyed { messages } => self.max_destroyed = Some(*messages),
            AccountFact::OutOfScope { text } => self.out_of_scope.push(text),
            AccountFact::StreamCreated { stream, .. }
            | AccountFact::ConsumerCreated { stream, .. }
            | AccountFact::InitialConsumer { stream, .. }
            | AccountFact::DeliveryGap { stream, .. } => {
                self.stream(stream).settings.add(number, fact);
            }
            AccountFact::InitialMessage {
                stream, message, ..
            } => {
                self.initial_ids.insert(&message.id);
                self.stream(stream).settings.add(number, fact);
            }
        }
    }

    pub(super) fn stream(&mut self, name: &'a str) -> &mut StreamIndex<'a> {
        let stream = self.streams.entry(name).or_default();
        stream.name = name;
        stream
    }

    fn replica(&mut self, stream: &'a str, node: &'a str) -> &mut Replica<'a> {
        self.stream(stream).replicas.entry(node).or_default()
    }
}

//! Finds the acknowledged messages of applications that no replica stores.
//!
//! They usually have no id. A stored message is theirs if it has the acknowledged sequence, the payload and the subject.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::app_index::{AppMessage, AppStream, Identity};
use crate::checker::expectation::ExpectedState;
use crate::checker::index::{AckedMessage, EventNumber, HistoryIndex};
use crate::checker::message_loss::{Absence, has_outlived_ttl};
use crate::checker::stream_check::StreamCheck;
use crate::checker::{Rules, StreamRules};
use crate::history::{ConsumerRules, Presence};
use crate::model::{StreamSource, matches as matches_subject};
use lifeboat_archive::model::{Digest, Fingerprint, Retention, RetentionPolicy};

#[derive(Default)]
pub(super) struct Losses<'a> {
    /// By stream, in the order of the acknowledgements.
    pub(super) lost: Vec<Lost<'a>>,
    pub(super) removed: u64,
    pub(super) evicted: u64,
    /// The streams of which no replica was read.
    pub(super) unread: Vec<&'a str>,
}

pub(super) struct Lost<'a> {
    pub(super) stream: &'a str,
    pub(super) message: AppMessage<'a>,
    pub(super) sent_event: EventNumber,
    /// Its position among the acknowledged messages of its application in this stream.
    pub(super) position: usize,
    /// Whether the scenario expects or allows the loss.
    pub(super) is_allowed: bool,
}

impl<'a> Losses<'a> {
    pub(super) fn find(rules: &Rules, index: &HistoryIndex<'a>) -> Self {
        let (mut losses, mut rules) = (Self::default(), rules.clone());
        let streams = index.apps.streams.iter();
        for (name, apps) in streams.filter(|(_, apps)| !apps.acknowledged.is_empty()) {
            let undeclared = || StreamRules {
                replicas: 1,
                consumers: Vec::new(),
                retention: apps.config.map(Retention::from_config).unwrap_or_default(),
                source: StreamSource::Publishers,
            };
            let entry = rules.streams.entry((*name).to_owned());
            entry.or_insert_with(undeclared);
            match StreamCheck::new(&rules, index, name).filter(|one| !one.stream.is_unread()) {
                Some(check) => losses.add_stream(name, apps, &LossCheck::new(check, apps)),
                None => losses.unread.push(name),
            }
        }
        losses
    }

    fn add_stream(&mut self, stream: &'a str, apps: &AppStream<'a>, check: &LossCheck<'_>) {
        let mut counts: BTreeMap<_, usize> = BTreeMap::new();
        let mut absent = check.absent().into_iter().peekable();
        for (order, message) in apps.acknowledged.iter().copied().enumerate() {
            let position = counts.entry(message.app).or_default();
            *position += 1;
            if absent.next_if_eq(&order).is_none() {
                continue;
            }
            match check.absence_of(&message) {
                Absence::Deleted => self.removed += 1,
                Absence::Evicted => self.evicted += 1,
                Absence::Lost { is_allowed } => self.lost.push(Lost {
                    stream,
                    message,
                    sent_event: check.as_acked(&message).sent_event,
                    position: *position,
                    is_allowed,
                }),
            }
        }
    }

    pub(super) fn of(&self, app: &str) -> impl Iterator<Item = &Lost<'a>> {
        self.lost.iter().filter(move |one| one.message.app == app)
    }
}

struct LossCheck<'a> {
    check: StreamCheck<'a>,
    apps: &'a AppStream<'a>,
    /// The consumers of the workload that received a message, by its sequence and payload. They acknowledge all.
    workload_deliveries: BTreeMap<(u64, Digest), BTreeSet<&'a str>>,
    /// The consumers that keep messages in an interest stream: since when, and their filters.
    interest: BTreeMap<&'a str, (EventNumber, Vec<String>)>,
}

impl<'a> LossCheck<'a> {
    fn new(check: StreamCheck<'a>, apps: &'a AppStream<'a>) -> Self {
        let mut own = Self {
            check,
            apps,
            workload_deliveries: BTreeMap::new(),
            interest: BTreeMap::new(),
        };
        let retention = &own.check.stream_rules.retention;
        if retention.policy != RetentionPolicy::Limits {
            own.add_consumers();
        }
        for message in (apps.acknowledged.iter()).filter(|_| retention.per_subject.is_some()) {
            if own.check.expected_state(&own.as_acked(message)) != ExpectedState::Lost {
                let sequences = own.check.subjects.entry(&message.publish.subject);
                sequences.or_default().insert(message.ack.sequence);
            }
        }
        own
    }

    fn add_consumers(&mut self) {
        let stream = self.check.stream;
        let mut first_deliveries = BTreeMap::new();
        for delivery in &stream.deliveries {
            let key = (delivery.message.sequence, delivery.message.payload);
            let consumers = self.workload_deliveries.entry(key).or_default();
            consumers.insert(delivery.consumer);
            (first_deliveries.entry(delivery.consumer)).or_insert(delivery.event);
        }
        let declared = stream
            .account
            .intended
            .iter()
            .flat_map(|one| &one.consumers);
        for consumer in declared.filter(|one| one.presence == Presence::Present) {
            // A step can create a consumer of the workload later.
            let since = first_deliveries.get(consumer.name.as_str()).copied();
            let filters = ConsumerRules::from_config(&consumer.config).filters;
            (self.interest).insert(&consumer.name, (since.unwrap_or_default(), filters));
        }
        for (name, consumer) in &self.apps.consumers {
            if consumer.was_deleted {
                self.interest.remove(name);
            } else if let Some(rules) = consumer.rules.filter(|rules| !rules.is_ephemeral) {
                let interest = (consumer.first_event, rules.filters.clone());
                self.interest.entry(name).or_insert(interest);
            }
        }
    }

    /// Returns a message in the form for which the rules of the workload decide.
    fn as_acked(&self, message: &AppMessage<'a>) -> AckedMessage<'a> {
        let events = self.check.index.events;
        // The original of a duplicate was sent at an unknown time.
        let sent_at_us = match message.publish.is_duplicate {
            true => 0,
            false => message.publish.sent_at_us,
        };
        let earlier = events[..message.event].partition_point(|event| event.at_us < sent_at_us);
        AckedMessage {
            id: "",
            ack: message.ack,
            sequence: message.ack.sequence,
            sent_event: earlier.saturating_sub(1),
            sent_at_us,
            acked_event: message.event,
            acked_at_us: events[message.event].at_us,
        }
    }

    /// Returns the positions of the acknowledged messages that no replica stores.
    fn absent(&self) -> Vec<usize> {
        let (stream, messages) = (self.check.stream, &self.apps.acknowledged);
        let successor = stream.successor;
        let successor = successor.and_then(|name| self.check.index.streams.get(name));
        let holders = std::iter::once(stream).chain(successor);
        let replicas = holders.flat_map(|one| one.complete_replicas().into_values());
        let stored = replicas.flat_map(|replica| &replica.messages);
        let stored: BTreeMap<_, _> = stored
            .map(|one| ((one.sequence, one.payload, one.subject.as_str()), *one))
            .collect();
        let mut by_sequence: BTreeMap<u64, Vec<&Fingerprint>> = BTreeMap::new();
        for message in stored.into_values() {
            let same = by_sequence.entry(message.sequence).or_default();
            same.push(message);
        }
        let originals = messages.iter().filter(|one| !one.publish.is_duplicate);
        let originals: BTreeSet<_> = originals
            .filter_map(|one| Some((one.ack.sequence, one.publish.id.as_deref()?)))
            .collect();
        let (mut absent, mut found_ids) = (Vec::new(), BTreeSet::new());
        // After a restore, an equal message can get the sequence of a lost one. The stored one is the newest.
        for (order, message) in messages.iter().enumerate().rev() {
            let id = (message.publish.id.as_deref()).map(|id| (message.ack.sequence, id));
            let is_repeated = id.is_some_and(|id| originals.contains(&id) || !found_ids.insert(id));
            if message.publish.is_duplicate && is_repeated {
                continue;
            }
            let candidates = by_sequence.entry(message.ack.sequence).or_default();
            match candidates.iter().position(|one| self.is_same(message, one)) {
                Some(position) => drop(candidates.remove(position)),
                None => absent.push(order),
            }
        }
        absent.reverse();
        if stream.has_tail || stream.copied_after.is_some() || successor.is_some() {
            remove_copies(&mut absent, messages, by_sequence.into_values().flatten());
        }
        absent
    }

    fn is_same(&self, message: &AppMessage<'_>, stored: &Fingerprint) -> bool {
        let publish = message.publish;
        if publish.is_duplicate {
            return publish.id.as_ref() == Some(&stored.id);
        }
        // Servers and streams can map subjects, so another one counts unless an application publishes to it.
        let may_be_mapped = !(self.check.index.apps.subjects).contains(stored.subject.as_str());
        publish.payload == stored.payload
            && publish.id.as_ref().is_none_or(|id| *id == stored.id)
            && (publish.subject == stored.subject || may_be_mapped)
    }

    fn absence_of(&self, message: &AppMessage<'a>) -> Absence {
        let acked = self.as_acked(message);
        let identity = Identity {
            sequence: acked.sequence,
            subject: &message.publish.subject,
            payload: message.publish.payload,
            sent_event: acked.sent_event,
        };
        match self.check.absence_if(&acked, || {
            self.check.exceeds_limits(&acked)
                || self.exceeds_subject_limit(identity)
                || self.has_outlived_ttl(message)
                || self.is_consumed(identity)
        }) {
            Absence::Lost { is_allowed: false } if self.apps.may_have_removed(identity) => {
                Absence::Deleted
            }
            absence @ (Absence::Deleted | Absence::Evicted | Absence::Lost { .. }) => absence,
        }
    }

    fn exceeds_subject_limit(&self, message: Identity<'_>) -> bool {
        let limit = self.check.stream_rules.retention.per_subject;
        let limit = limit.and_then(|limit| usize::try_from(limit).ok());
        let sequences = self.check.subjects.get(message.subject);
        limit.zip(sequences).is_some_and(|(limit, sequences)| {
            let newer = sequences.range(message.sequence.saturating_add(1)..);
            newer.take(limit).count() == limit
        })
    }

    fn has_outlived_ttl(&self, message: &AppMessage<'_>) -> bool {
        let age_us = (self.check.read_at_us()).saturating_sub(message.publish.sent_at_us);
        has_outlived_ttl(message.publish.ttl.as_deref(), age_us)
    }

    fn is_consumed(&self, message: Identity<'_>) -> bool {
        let of_workload = (self.workload_deliveries).get(&(message.sequence, message.payload));
        let mut done: BTreeSet<_> = self.apps.consumers_done_with(message).collect();
        done.extend(of_workload.into_iter().flatten());
        match self.check.stream_rules.retention.policy {
            RetentionPolicy::Limits => false,
            RetentionPolicy::WorkQueue => !done.is_empty(),
            RetentionPolicy::Interest => self.interest.iter().all(|(name, (since, filters))| {
                let matches = |filter: &String| matches_subject(filter, message.subject);
                let is_wanted = filters.is_empty() || filters.iter().any(matches);
                !is_wanted || *since > message.sent_event || done.contains(name)
            }),
        }
    }
}

/// Removes the messages that were copied to another sequence when a mirror or standby replaced their stream.
fn remove_copies<'a>(
    absent: &mut Vec<usize>,
    messages: &[AppMessage<'_>],
    unclaimed: impl Iterator<Item = &'a Fingerprint>,
) {
    let mut copies: BTreeMap<_, u64> = BTreeMap::new();
    for copy in unclaimed {
        *copies.entry((&copy.subject, copy.payload)).or_default() += 1;
    }
    absent.retain(|order| {
        let publish = messages[*order].publish;
        let left = copies.get_mut(&(&publish.subject, publish.payload));
        let left = left.filter(|left| **left > 0);
        left.map(|left| *left -= 1).is_none()
    });
}

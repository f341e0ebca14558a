//! What applications did with each stream, as the index of a history keeps it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::stream_events::EventNumber;
use crate::history::{
    AppConsumer, AppDelivery, AppEvent, AppPublish, AppRemoval, ConsumerRules, PubAck,
    PublishOutcome,
};
use crate::model::matches as matches_subject;
use lifeboat_archive::model::{Digest, Fingerprint};

/// The events of all applications.
#[derive(Debug, Default)]
pub(super) struct AppIndex<'a> {
    /// The events of each application, with their times.
    pub(super) events: BTreeMap<&'a str, Vec<(u64, &'a AppEvent)>>,
    pub(super) streams: BTreeMap<&'a str, AppStream<'a>>,
    /// The subjects of all their publishes, whatever the outcome.
    pub(super) subjects: BTreeSet<&'a str>,
}

#[derive(Debug, Default)]
pub(super) struct AppStream<'a> {
    /// In the order of the acknowledgements.
    pub(super) acknowledged: Vec<AppMessage<'a>>,
    pub(super) consumers: BTreeMap<&'a str, ConsumerIndex<'a>>,
    /// The configuration, if the scenario does not declare the stream.
    pub(super) config: Option<&'a Map<String, Value>>,
    deliveries: BTreeMap<u64, Vec<(EventNumber, &'a AppDelivery)>>,
    /// Removals for one subject without wildcards. Buckets have many of them.
    subject_removals: BTreeMap<&'a str, Vec<(EventNumber, &'a AppRemoval)>>,
    /// Removals of one sequence, with the last event.
    sequence_removals: BTreeMap<u64, EventNumber>,
    other_removals: Vec<(EventNumber, &'a AppRemoval)>,
}

/// An acknowledged publish.
#[derive(Debug, Clone, Copy)]
pub(super) struct AppMessage<'a> {
    pub(super) app: &'a str,
    pub(super) publish: &'a AppPublish,
    pub(super) ack: &'a PubAck,
    pub(super) event: EventNumber,
}

#[derive(Debug, Default)]
pub(super) struct ConsumerIndex<'a> {
    pub(super) first_event: EventNumber,
    pub(super) rules: Option<&'a ConsumerRules>,
    pub(super) was_deleted: bool,
    has_delivered: bool,
    /// The last final acknowledgement of each sequence.
    acks: BTreeMap<u64, EventNumber>,
}

/// What identifies a message of any client in the events of applications.
#[derive(Debug, Clone, Copy)]
pub(super) struct Identity<'a> {
    pub(super) sequence: u64,
    pub(super) subject: &'a str,
    pub(super) payload: Digest,
    pub(super) sent_event: EventNumber,
}

impl<'a> AppIndex<'a> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events concern no stream"
    )]
    pub(super) fn add(&mut self, event: EventNumber, at_us: u64, app: &'a str, what: &'a AppEvent) {
        self.events.entry(app).or_default().push((at_us, what));
        match what {
            AppEvent::Published(publish) => {
                self.subjects.insert(&publish.subject);
                if let PublishOutcome::Acknowledged(ack) = &publish.outcome
                    && let Some(stream) = &ack.stream
                {
                    self.stream(stream).acknowledged.push(AppMessage {
                        app,
                        publish,
                        ack,
                        event,
                    });
                }
            }
            AppEvent::Delivered(delivery) => {
                self.consumer(event, &delivery.consumer).has_delivered = true;
                let deliveries = &mut self.stream(&delivery.consumer.stream).deliveries;
                let of_sequence = deliveries.entry(delivery.sequence).or_default();
                of_sequence.push((event, delivery));
            }
            AppEvent::Acked(ack) if ack.is_final => {
                let consumer = self.consumer(event, &ack.consumer);
                consumer.acks.insert(ack.sequence, event);
            }
            AppEvent::Removed(removal) => self.stream(&removal.stream).add_removal(event, removal),
            AppEvent::ConsumerFound(name, rules) => self.consumer(event, name).rules = Some(rules),
            AppEvent::ConsumerDeleted(name) => self.consumer(event, name).was_deleted = true,
            AppEvent::StreamFound { stream, config } => self.stream(stream).config = Some(config),
            _ => {}
        }
    }

    fn stream(&mut self, name: &'a str) -> &mut AppStream<'a> {
        self.streams.entry(name).or_default()
    }

    fn consumer(&mut self, event: EventNumber, name: &'a AppConsumer) -> &mut ConsumerIndex<'a> {
        let entry = self.stream(&name.stream).consumers.entry(&name.name);
        entry.or_insert_with(|| ConsumerIndex {
            first_event: event,
            ..ConsumerIndex::default()
        })
    }

    /// The number of messages of applications that a stream has acknowledged.
    pub(super) fn acknowledged(&self, stream: &str) -> u64 {
        let stream = self.streams.get(stream);
        stream.map_or(0, |stream| stream.acknowledged.len() as u64)
    }
}

impl<'a> AppStream<'a> {
    fn add_removal(&mut self, event: EventNumber, removal: &'a AppRemoval) {
        match &removal.filter {
            None if removal.first == removal.last => {
                self.sequence_removals.insert(removal.first, event);
            }
            Some(subject) if !subject.contains(['*', '>']) => {
                let removals = self.subject_removals.entry(subject).or_default();
                removals.push((event, removal));
            }
            Some(_) | None => self.other_removals.push((event, removal)),
        }
    }

    /// Whether a consumer has delivered messages to an application.
    pub(super) fn has_delivered(&self, consumer: &str) -> bool {
        let consumer = self.consumers.get(consumer);
        consumer.is_some_and(|consumer| consumer.has_delivered)
    }

    /// The lowest sequence that a consumer has delivered to an application.
    pub(super) fn first_delivered(&self, consumer: &str) -> Option<u64> {
        let mut all = self.deliveries.values().flatten();
        let (_, first) = all.find(|(_, delivery)| delivery.consumer.name == consumer)?;
        Some(first.sequence)
    }

    /// Whether a consumer has delivered a stored message to an application.
    pub(super) fn was_delivered(&self, consumer: &str, message: &Fingerprint) -> bool {
        let mut all = self.deliveries.get(&message.sequence).into_iter().flatten();
        all.any(|(_, one)| {
            one.consumer.name == consumer && one.payload.is_none_or(|own| own == message.payload)
        })
    }

    /// Whether an application may have purged or deleted a message.
    pub(super) fn may_have_removed(&self, message: Identity<'_>) -> bool {
        let deletion = self.sequence_removals.get(&message.sequence);
        let of_subject = self.subject_removals.get(message.subject).into_iter();
        let mut removals = of_subject.flatten().chain(&self.other_removals).rev();
        deletion.is_some_and(|event| message.sent_event < *event)
            || removals.any(|(event, removal)| {
                let filter = removal.filter.as_deref();
                message.sent_event < *event
                    && (removal.first..=removal.last).contains(&message.sequence)
                    && filter.is_none_or(|filter| matches_subject(filter, message.subject))
            })
    }

    /// Returns the consumers that an application has released from a message.
    pub(super) fn consumers_done_with(
        &self,
        message: Identity<'_>,
    ) -> impl Iterator<Item = &'a str> {
        let deliveries = self.deliveries.get(&message.sequence).into_iter().flatten();
        deliveries.filter_map(move |(event, delivery)| {
            let name = delivery.consumer.name.as_str();
            let consumer = self.consumers.get(name)?;
            let is_acked = consumer.acks.get(&message.sequence) > Some(event);
            let needs_no_ack = consumer.rules.map_or(consumer.acks.is_empty(), |rules| {
                !rules.acks_each || rules.max_deliver.is_some_and(|max| delivery.attempt >= max)
            });
            let is_same = message.sent_event < *event
                && delivery.payload.is_none_or(|one| one == message.payload);
            (is_same && (is_acked || needs_no_ack)).then_some(name)
        })
    }
}

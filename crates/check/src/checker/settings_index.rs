//! What a history states about the settings of a stream and its consumers. It states nothing about a plain stream.

use std::collections::BTreeMap;

use super::stream_events::EventNumber;
use crate::history::AccountFact;
use crate::model::{ConsumerRules, Routing};
use lifeboat_archive::model::{ConsumerPosition, Fingerprint};

#[derive(Debug, Default)]
pub(crate) struct SettingsIndex<'a> {
    /// When the stream was first created.
    pub(super) created: Option<EventNumber>,
    pub(super) routing: Routing,
    pub(super) payload_bytes: Option<u64>,
    pub(super) consumers: BTreeMap<&'a str, CreatedConsumer<'a>>,
    /// The gaps in the consumer sequences that each consumer received.
    pub(super) gaps: BTreeMap<&'a str, Vec<Gap>>,
    /// Whether its messages cannot be checked.
    pub(super) is_unjudged: bool,
    /// The messages of the backup with which it starts, in the order of their sequences.
    pub(super) initial: Vec<InitialMessage<'a>>,
    /// The positions of the consumers in that backup.
    pub(super) initial_positions: BTreeMap<&'a str, &'a ConsumerPosition>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct InitialMessage<'a> {
    pub(super) event: EventNumber,
    pub(super) message: &'a Fingerprint,
    /// Its age at that event.
    pub(super) age_us: u64,
    pub(super) ttl: Option<&'a str>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct CreatedConsumer<'a> {
    /// When it was first created.
    pub(super) event: EventNumber,
    pub(super) rules: ConsumerRules<'a>,
    /// It does not have to deliver the messages up to this sequence.
    pub(super) starts_after: u64,
    pub(super) is_external: bool,
}

/// Two consumer sequences that arrived one after the other. After the last delivery, `next` is not set.
#[derive(Debug, Clone, Copy)]
pub(super) struct Gap {
    pub(super) event: EventNumber,
    pub(super) last: u64,
    pub(super) next: Option<u64>,
}

impl<'a> SettingsIndex<'a> {
    pub(super) fn add(&mut self, event: EventNumber, fact: &'a AccountFact) {
        if let AccountFact::StreamCreated {
            config,
            is_judged,
            payload_bytes,
            ..
        } = fact
        {
            self.created.get_or_insert(event);
            self.payload_bytes = Some(*payload_bytes);
            (self.routing, self.is_unjudged) = (Routing::of(config), !is_judged);
        } else if let AccountFact::ConsumerCreated {
            consumer,
            config,
            starts_after,
            is_external,
            ..
        } = fact
        {
            let earlier = self.consumers.get(consumer.as_str());
            let created = CreatedConsumer {
                event: earlier.map_or(event, |earlier| earlier.event),
                rules: ConsumerRules(config),
                starts_after: *starts_after,
                is_external: *is_external,
            };
            self.consumers.insert(consumer, created);
        } else if let AccountFact::DeliveryGap {
            consumer,
            last,
            next,
            ..
        } = fact
        {
            let (last, next) = (*last, *next);
            (self.gaps.entry(consumer).or_default()).push(Gap { event, last, next });
        } else if let AccountFact::InitialMessage {
            message,
            age_us,
            ttl,
            ..
        } = fact
        {
            let (age_us, ttl) = (*age_us, ttl.as_deref());
            self.initial.push(InitialMessage {
                event,
                message,
                age_us,
                ttl,
            });
        } else if let AccountFact::InitialConsumer { position, .. } = fact {
            self.initial_positions.insert(&position.name, position);
        }
    }

    /// Whether a message is from the backup with which the stream starts.
    pub(super) fn is_initial(&self, message: &Fingerprint) -> bool {
        let found =
            (self.initial).binary_search_by_key(&message.sequence, |one| one.message.sequence);
        found.is_ok_and(|found| self.initial[found].message.time_ns == message.time_ns)
    }

    /// Whether a consumer has to deliver a stored message.
    pub(super) fn is_due(&self, consumer: &str, message: &Fingerprint) -> bool {
        let restored = self.initial_positions.get(consumer);
        let restored = restored.map(|position| position.delivered.stream);
        self.consumers.get(consumer).is_none_or(|consumer| {
            message.sequence > restored.unwrap_or(consumer.starts_after)
                && consumer.rules.matches(&message.subject)
                && !consumer.rules.skips_time(message.time_ns)
        })
    }

    /// Whether a consumer delivers messages as they are stored.
    pub(super) fn has_payloads(&self, consumer: &str) -> bool {
        (self.consumers.get(consumer)).is_none_or(|one| one.rules.has_payloads())
    }
}

//! What a history states about the settings of a stream and its consumers. It states nothing about a plain stream.

use std::collections::BTreeMap;

use super::stream_events::EventNumber;
use crate::history::AccountFact;
use crate::model::{ConsumerRules, Routing};
use lifeboat_archive::model::Fingerprint;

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
        }
    }

    /// Whether a consumer has to deliver a stored message.
    pub(super) fn is_due(&self, consumer: &str, message: &Fingerprint) -> bool {
        self.consumers.get(consumer).is_none_or(|consumer| {
            message.sequence > consumer.starts_after
                && consumer.rules.matches(&message.subject)
                && !consumer.rules.skips_time(message.time_ns)
        })
    }

    /// Whether a consumer delivers messages as they are stored.
    pub(super) fn has_payloads(&self, consumer: &str) -> bool {
        (self.consumers.get(consumer)).is_none_or(|one| one.rules.has_payloads())
    }
}

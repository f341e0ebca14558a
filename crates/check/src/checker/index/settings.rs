//! What a history states about the settings of a stream and its consumers. It states nothing about a plain stream.
//!
//! `model::routing` and `model::consumer_rules` interpret these settings, for the workload and the checkers alike.

use std::collections::{BTreeMap, BTreeSet};

use super::events::EventNumber;
use crate::history::AccountFact;
use crate::model::{ConsumerRules, Routing};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{ConsumerPosition, Fingerprint};

#[derive(Debug, Default)]
pub(crate) struct SettingsIndex<'a> {
    /// When the stream was first created.
    pub(crate) created: Option<EventNumber>,
    pub(crate) routing: Routing,
    pub(crate) payload_bytes: Option<u64>,
    pub(crate) consumers: BTreeMap<&'a str, CreatedConsumer<'a>>,
    /// The settings that steps have replaced, by consumer.
    pub(crate) former: BTreeMap<&'a str, Vec<FormerSettings<'a>>>,
    /// The consumers that steps have deleted, at least for a while.
    pub(crate) deleted: BTreeSet<&'a str>,
    /// The gaps in the consumer sequences that each consumer received.
    pub(crate) gaps: BTreeMap<&'a str, Vec<Gap>>,
    /// Whether its messages cannot be checked.
    pub(crate) is_unjudged: bool,
    /// The sequences and times of the messages of the backup with which it starts.
    pub(crate) initial: BTreeSet<(u64, i64)>,
    /// The number of the streams that it sources, also in other accounts.
    pub(crate) upstreams: usize,
    /// The positions of the consumers in that backup.
    pub(crate) initial_positions: BTreeMap<&'a str, &'a ConsumerPosition>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct CreatedConsumer<'a> {
    /// When it was first created, or created again after a step had deleted it.
    pub(crate) event: EventNumber,
    pub(crate) rules: ConsumerRules<'a>,
    /// It does not have to deliver the messages up to this sequence.
    pub(crate) starts_after: u64,
    pub(crate) is_external: bool,
}

/// Settings that a consumer no longer has. Suppose a step changes the filter from `a` to `b` while the stream ends at sequence
/// 50. Up to 50, the consumer may deliver both subjects and owes neither. After 50, it has to deliver exactly `b`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FormerSettings<'a> {
    rules: ConsumerRules<'a>,
    reach: Reach,
}

#[derive(Debug, Clone, Copy)]
enum Reach {
    /// They were updated, and can apply to the messages up to this sequence.
    Sequence(u64),
    /// They belong to an earlier life, and can apply to the deliveries before this event.
    Event(EventNumber),
}

/// Two consumer sequences that arrived one after the other. After the last delivery, `next` is not set.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gap {
    pub(crate) event: EventNumber,
    pub(crate) last: u64,
    pub(crate) next: Option<u64>,
}

impl<'a> SettingsIndex<'a> {
    pub(crate) fn add(&mut self, event: EventNumber, fact: &'a AccountFact) {
        if let AccountFact::StreamCreated {
            config,
            is_judged,
            payload_bytes,
            ..
        } = fact
        {
            self.created.get_or_insert(event);
            let sources = StreamConfig::of(config).sources().iter();
            let names = sources.map(|one| (one["name"].as_str(), one["external"].to_string()));
            self.upstreams = names.collect::<BTreeSet<_>>().len();
            self.payload_bytes = Some(*payload_bytes);
            self.is_unjudged = !is_judged;
        } else if let AccountFact::ConsumerCreated {
            consumer,
            config,
            starts_after,
            is_external,
            ..
        } = fact
        {
            let created = CreatedConsumer {
                event,
                rules: ConsumerRules(config),
                starts_after: *starts_after,
                is_external: *is_external,
            };
            self.add_consumer(consumer, created);
        } else if let AccountFact::ConsumerUpdated {
            consumer,
            config,
            last_sequence,
            ..
        } = fact
        {
            let reach = Reach::Sequence(last_sequence.unwrap_or(u64::MAX));
            self.replace_rules(consumer, ConsumerRules(config), reach);
        } else if let AccountFact::ConsumerDeleted { consumer, .. } = fact {
            self.deleted.insert(consumer);
        } else if let AccountFact::DeliveryGap {
            consumer,
            last,
            next,
            ..
        } = fact
        {
            let (last, next) = (*last, *next);
            (self.gaps.entry(consumer).or_default()).push(Gap { event, last, next });
        } else if let AccountFact::InitialConsumer { position, .. } = fact {
            self.initial_positions.insert(&position.name, position);
        }
    }

    fn add_consumer(&mut self, name: &'a str, mut created: CreatedConsumer<'a>) {
        let reach = Reach::Event(created.event);
        self.replace_rules(name, created.rules, reach);
        for former in self.former.get_mut(name).into_iter().flatten() {
            former.reach = reach;
        }
        if let Some(earlier) = self.consumers.get(name)
            && !self.deleted.contains(name)
        {
            created.event = earlier.event;
        }
        self.consumers.insert(name, created);
    }

    fn replace_rules(&mut self, name: &'a str, rules: ConsumerRules<'a>, reach: Reach) {
        if let Some(consumer) = self.consumers.get_mut(name) {
            let rules = std::mem::replace(&mut consumer.rules, rules);
            self.former
                .entry(name)
                .or_default()
                .push(FormerSettings { rules, reach });
        }
    }

    /// The settings by which a consumer can have judged a sequence, from an event on.
    pub(crate) fn rules_for(
        &self,
        consumer: &str,
        sequence: u64,
        event: EventNumber,
    ) -> impl Iterator<Item = ConsumerRules<'a>> {
        let former = self.former.get(consumer).into_iter().flatten();
        let former = former.filter(move |former| match former.reach {
            Reach::Sequence(last) => sequence <= last,
            Reach::Event(end) => event < end,
        });
        let current = self.consumers.get(consumer).map(|created| created.rules);
        former.map(|former| former.rules).chain(current)
    }

    /// Whether all filters select a message that the last life of a consumer can have applied to it.
    pub(crate) fn always_matches(&self, consumer: &str, sequence: u64, subject: &str) -> bool {
        self.rules_for(consumer, sequence, EventNumber::MAX)
            .all(|rules| rules.matches(subject))
    }

    /// Whether a message is from the backup with which the stream starts.
    pub(crate) fn is_initial(&self, message: &Fingerprint) -> bool {
        self.initial.contains(&(message.sequence, message.time_ns))
    }

    /// Whether a consumer has to deliver a stored message.
    pub(crate) fn is_due(&self, consumer: &str, message: &Fingerprint) -> bool {
        self.selects(
            consumer,
            message.sequence,
            &message.subject,
            message.time_ns,
        )
    }

    /// The same for any message.
    pub(crate) fn selects(
        &self,
        consumer: &str,
        sequence: u64,
        subject: &str,
        time_ns: i64,
    ) -> bool {
        let restored = self.initial_positions.get(consumer);
        let restored = restored.map(|position| position.delivered.stream);
        self.consumers.get(consumer).is_none_or(|created| {
            sequence > restored.unwrap_or(created.starts_after)
                && self.always_matches(consumer, sequence, subject)
                && !created.rules.skips_time(time_ns)
        })
    }

    /// Whether a consumer delivers messages as they are stored.
    pub(crate) fn has_payloads(&self, consumer: &str) -> bool {
        (self.consumers.get(consumer)).is_none_or(|one| one.rules.has_payloads())
    }
}

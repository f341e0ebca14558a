//! Extends the fate of a message to its last acknowledgement: what each worker has done with it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::consumers::{Consumer, Delivery};
use super::journeys::{Entry, Journey};
use super::reason::{Fate, Reason};
use super::stream::StreamCheck;
use crate::checker::index::{Config, EventNumber, Key};
use crate::model::ConsumerRules;

/// A durable consumer of the applications, or all their ephemeral consumers of a stream that have the same filters.
pub(crate) struct Worker<'a> {
    pub(crate) check: StreamCheck<'a>,
    /// Oldest first, and never empty.
    consumers: Vec<&'a Consumer<'a>>,
    /// The highest sequence that the server has delivered or skipped.
    position: u64,
    /// The messages that it received more than once.
    repeated: BTreeSet<Key<'a>>,
    /// Those of them whose earlier delivery the server did not count.
    restarted: BTreeSet<Key<'a>>,
}

/// What a worker has done with a message. With several entries, the first of these variants counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    Acknowledged(EventNumber),
    Unacknowledged,
    Undelivered,
    Terminated,
    /// The consumer has made all deliveries that its settings allow.
    Exhausted,
    /// The consumer has moved on without a delivery.
    Skipped,
    /// The limits of the stream have removed the message first.
    Discarded,
}

impl<'a> StreamCheck<'a> {
    pub(crate) fn workers(&self) -> Vec<Worker<'a>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for consumer in self
            .state
            .consumers
            .values()
            .filter(|consumer| self.is_of_service(consumer))
        {
            let name = (!consumer.is_ephemeral()).then_some(consumer.name);
            let selection = consumer
                .rules()
                .map(|rules| (&rules.filters, &rules.ack_policy));
            groups.entry((name, selection)).or_default().push(consumer);
        }
        groups
            .into_values()
            .map(|consumers| Worker::new(*self, consumers))
            .collect()
    }

    fn is_of_service(&self, consumer: &Consumer<'_>) -> bool {
        let is_requested = consumer.rules().is_some_and(|rules| rules.is_requested);
        let is_used = consumer.app.is_some() && (is_requested || !consumer.deliveries.is_empty());
        let is_assigned = self.index.service.expected.is_some()
            && !self.index.service.has_orders
            && consumer
                .declared
                .is_some_and(|declared| declared.is_external);
        (is_used || is_assigned)
            && !consumer.is_of_workload
            && !self.stream.account.is_consumer_deleted(consumer.name)
    }
}

impl<'a> Worker<'a> {
    fn new(check: StreamCheck<'a>, mut consumers: Vec<&'a Consumer<'a>>) -> Self {
        consumers.sort_by_key(|consumer| consumer.since);
        let mut position = 0;
        let mut repeated = BTreeSet::new();
        let mut restarted = BTreeSet::new();
        let mut previous: BTreeMap<_, &Delivery<'_>> = BTreeMap::new();
        for consumer in &consumers {
            position = position
                .max(consumer.last_dropped)
                .max(consumer.floor.unwrap_or(0));
            for delivery in &consumer.deliveries {
                position = position.max(delivery.sequence);
                let Some(earlier) = previous.insert(delivery.key, delivery) else {
                    continue;
                };
                repeated.insert(delivery.key);
                // Ephemeral consumers that run side by side are meant to deliver the same messages.
                let is_successor = !consumer.is_ephemeral() || earlier.event < consumer.since;
                if delivery.attempt <= earlier.attempt
                    && is_successor
                    && !check.is_replayed(consumer, earlier.event, delivery)
                {
                    restarted.insert(delivery.key);
                }
            }
        }
        Self {
            check,
            consumers,
            position,
            repeated,
            restarted,
        }
    }

    /// Its first consumer.
    pub(crate) fn consumer(&self) -> &'a Consumer<'a> {
        self.consumers[0]
    }

    /// The configuration of a durable consumer.
    pub(crate) fn config(&self) -> Option<&'a Config> {
        let consumer = self.consumer();
        let requested = || consumer.rules()?.config.as_ref();
        consumer
            .found
            .or_else(requested)
            .or(consumer.declared.map(|declared| declared.rules.0))
    }

    pub(crate) fn ack_wait(&self) -> Duration {
        ConsumerRules(self.config().unwrap_or(&Config::new())).ack_wait()
    }

    pub(crate) fn first_backoff(&self) -> Option<Duration> {
        ConsumerRules(self.config()?).first_backoff()
    }

    /// Whether its last delivery of a message was not the server's first one.
    pub(crate) fn has_been_redelivered(&self, journey: &Journey<'a>) -> bool {
        let mut deliveries = journey
            .entries
            .iter()
            .filter_map(|entry| self.consumer().received.get(&entry.key));
        deliveries.any(|delivery| delivery.attempt > 1)
    }

    /// Whether a message was stored twice, or delivered twice.
    pub(crate) fn has_seen_twice(&self, journey: &Journey<'a>) -> bool {
        journey.entries.len() > 1 || self.has_received_again(journey)
    }

    pub(crate) fn has_acknowledged(&self) -> bool {
        self.consumers
            .iter()
            .any(|consumer| !consumer.acks.is_empty())
    }

    pub(crate) fn needs_acks(&self) -> bool {
        self.consumer()
            .rules()
            .is_none_or(|rules| rules.ack_policy != "none")
    }

    /// Whether it may only look at the stream, like a watcher, or a test that reads its results.
    pub(crate) fn may_be_observer(&self) -> bool {
        self.consumer().is_ephemeral() && !(self.needs_acks() && self.has_acknowledged())
    }

    /// Whether the servers have reported that its consumer no longer exists.
    pub(crate) fn is_gone(&self) -> bool {
        let missing = self
            .check
            .index
            .service
            .stall
            .map_or(&[][..], |stall| stall.missing);
        self.consumers.iter().any(|consumer| {
            consumer.is_missing
                || missing
                    .iter()
                    .any(|gone| gone.stream == self.check.stream.name && gone.name == consumer.name)
        })
    }

    pub(crate) fn has_received_again(&self, journey: &Journey<'a>) -> bool {
        journey
            .entries
            .iter()
            .any(|entry| self.repeated.contains(&entry.key))
    }

    /// Whether it has received a message again, as if for the first time.
    pub(crate) fn has_restarted_before(&self, journey: &Journey<'a>) -> bool {
        journey
            .entries
            .iter()
            .any(|entry| self.restarted.contains(&entry.key))
    }

    /// Returns nothing if the message is not meant for this worker, or is lost.
    pub(crate) fn work(&self, journey: &Journey<'a>) -> Option<Work> {
        let entries = journey.entries.iter();
        entries
            .filter_map(|entry| self.work_on(entry, journey.sent_at_us()))
            .min()
    }

    fn work_on(&self, entry: &Entry<'a>, sent_at_us: u64) -> Option<Work> {
        let consumers = || self.consumers.iter();
        if consumers().any(|consumer| consumer.terminated.contains(&entry.sequence)) {
            return Some(Work::Terminated);
        }
        if let Some((event, _)) =
            consumers().find_map(|consumer| consumer.acks.get(&entry.key)?.first())
        {
            return Some(match self.ignores_repeat(entry) {
                true => Work::Unacknowledged,
                false => Work::Acknowledged(*event),
            });
        }
        let delivery = consumers()
            .rev()
            .find_map(|consumer| consumer.received.get(&entry.key));
        if self.is_withdrawn(entry) || (delivery.is_none() && !self.selects(entry, sent_at_us)) {
            return None;
        }
        let is_passed = entry.sequence <= self.position;
        let missed: u64 = consumers().map(|consumer| consumer.missed).sum();
        let attempts = delivery
            .map_or(0, |delivery| delivery.attempt)
            .saturating_add(missed);
        let is_exhausted = self
            .consumer()
            .attempts()
            .is_some_and(|limit| limit <= attempts);
        let is_below_floor = Some(entry.sequence) <= self.consumer().floor;
        Some(match delivery {
            _ if entry.fate.is_some_and(Fate::is_discarded) => Work::Discarded,
            Some(_) if !self.has_acknowledged() => Work::Unacknowledged,
            _ if is_passed && is_exhausted => Work::Exhausted,
            Some(_) => Work::Unacknowledged,
            None if is_below_floor || (is_passed && self.consumers.len() > 1) => Work::Skipped,
            None => Work::Undelivered,
        })
    }

    /// Whether the acknowledgement of an entry was lost, and the worker has stalled without acknowledging the repeat.
    fn ignores_repeat(&self, entry: &Entry<'a>) -> bool {
        let consumer = self.consumer();
        let last_ack = consumer.acks.get(&entry.key).and_then(|acks| acks.last());
        let last_delivery = consumer.received.get(&entry.key);
        self.check.index.service.stall.is_some()
            && consumer.floor < Some(entry.sequence)
            && last_ack
                .zip(last_delivery)
                .is_some_and(|((acked, _), delivery)| *acked < delivery.event)
    }

    /// Whether a client has asked to leave an entry out. A lost entry has a finding of its own.
    pub(crate) fn is_withdrawn(&self, entry: &Entry<'a>) -> bool {
        matches!(
            entry.fate,
            Some(Fate::Lost(_) | Fate::Removed(Reason::Deleted))
        ) || self
            .consumers
            .iter()
            .any(|consumer| consumer.is_reset_past(entry.sequence))
    }

    fn selects(&self, entry: &Entry<'a>, sent_at_us: u64) -> bool {
        let consumer = self.consumer();
        let is_newer = self.check.index.events[consumer.since].at_us <= sent_at_us;
        let initial = self
            .check
            .stream
            .settings
            .initial_positions
            .get(consumer.name);
        let is_after_start = match consumer.rules().and_then(|rules| rules.starts_after) {
            Some(skipped) => {
                skipped < entry.sequence
                    && (is_newer || self.check.state.stored.contains(&entry.key))
            }
            None => is_newer,
        };
        is_after_start
            && consumer.matches(entry.subject)
            && initial.is_none_or(|position| position.must_deliver(entry.sequence))
    }
}

//! The model of a consumer: what it has to deliver, what its clients received and acknowledged, and where restores put it.
//!
//! A gap in the consumer sequences distinguishes a delivery that did not arrive from a message that the server skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::checker::index::{
    AckedMessage, Client, Config, CreatedConsumer, EventNumber, Key, StreamIndex,
};
use crate::history::{AppReset, ConsumerRules};
use crate::model::matches;
use lifeboat_model::internal::ConsumerPosition;

/// A delivery to any client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delivery<'a> {
    pub(crate) key: Key<'a>,
    pub(crate) event: EventNumber,
    pub(crate) sequence: u64,
    pub(crate) attempt: u64,
    /// The id of a message of the workload, or else its subject.
    pub(crate) name: &'a str,
    pub(crate) subject: &'a str,
    /// When the stream stored the message.
    pub(crate) time_ns: Option<i64>,
}

impl fmt::Display for Delivery<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at sequence {}", self.name, self.sequence)
    }
}

/// How well a client knows that the consumer is done with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Certainty {
    Confirmed,
    /// It did not wait for a confirmation of this attempt, or needs no acknowledgement.
    Sent(u64),
    Unknown,
}

/// The restore of a consumer.
#[derive(Debug)]
pub(crate) struct ConsumerRestore {
    pub(crate) start: EventNumber,
    /// The old consumer can accept acknowledgements until then.
    pub(crate) end: EventNumber,
    /// The position in the backup.
    pub(crate) position: ConsumerPosition,
    /// If another program made the backup: it has the acknowledgements before this event, so the position is a lower bound.
    pub(crate) saved: Option<EventNumber>,
}

/// A consumer as its clients see it. A durable one that an application deletes and creates again counts as one, and so do the
/// ephemeral ones by which a library continues a watcher.
#[derive(Debug, Default)]
pub(crate) struct Consumer<'a> {
    pub(crate) name: &'a str,
    /// Its settings, if the scenario states them.
    pub(crate) declared: Option<CreatedConsumer<'a>>,
    pub(crate) is_of_workload: bool,
    /// The application that used it last.
    pub(crate) app: Option<&'a str>,
    /// The settings with which it was first seen, and those that an application requested later.
    pub(super) rules: Vec<ConsumerRules>,
    /// The configurations that applications gave it since one last deleted it.
    pub(crate) requests: Vec<(EventNumber, &'a Config)>,
    /// Its final configuration, if an application has created or read it.
    pub(crate) found: Option<&'a Config>,
    /// Whether it is missing at the end, although an application has created or read it.
    pub(crate) is_missing: bool,
    /// When it was created, or first seen.
    pub(crate) since: EventNumber,
    /// When an application deleted it.
    pub(crate) deleted: Vec<EventNumber>,
    /// When an application last created it again after such a deletion.
    pub(crate) recreated: Option<EventNumber>,
    pub(crate) deliveries: Vec<Delivery<'a>>,
    /// The last delivery of each message.
    pub(crate) received: BTreeMap<Key<'a>, Delivery<'a>>,
    pub(crate) acks: BTreeMap<Key<'a>, Vec<(EventNumber, Certainty)>>,
    /// The deliveries that the server made and no client received. A message that the server skips is none of them.
    pub(crate) missed: u64,
    /// The messages that were removed because all their deliveries were missed, by the events of their acknowledgements.
    pub(crate) dropped: Vec<EventNumber>,
    pub(crate) restores: Vec<ConsumerRestore>,
    pub(crate) resets: Vec<&'a AppReset>,
    /// The sequences that applications have terminated.
    pub(super) terminated: BTreeSet<u64>,
    /// The highest sequence whose delivery a fault has dropped.
    pub(super) last_dropped: u64,
    /// Its ack floor when the applications had shown that they work.
    pub(crate) floor: Option<u64>,
    /// The deliveries to applications that wait for an acknowledgement, by sequence.
    pub(super) open: BTreeMap<u64, Delivery<'a>>,
    /// The consumer sequences that applications received since the consumer last counted from an earlier one.
    pub(super) numbers: BTreeSet<u64>,
}

impl<'a> Consumer<'a> {
    pub(crate) fn rules(&self) -> Option<&ConsumerRules> {
        self.rules.first()
    }

    pub(crate) fn is_ephemeral(&self) -> bool {
        self.declared.is_none() && self.rules().is_some_and(|rules| rules.is_ephemeral)
    }

    /// Whether it is a watcher that began after another one had ended, and reads the same subjects from their start. It then
    /// delivers what the other one has skipped.
    pub(crate) fn replaces(&self, earlier: &Self) -> bool {
        let Some((rules, earlier_rules)) = self.rules().zip(earlier.rules()) else {
            return false;
        };
        let starts_over =
            rules.starts_after == Some(0) || (rules.is_selective && earlier_rules.is_selective);
        self.is_ephemeral()
            && earlier.is_ephemeral()
            && starts_over
            && self.app == earlier.app
            && rules.filters == earlier_rules.filters
            && !self.deliveries.is_empty()
            && earlier
                .deliveries
                .last()
                .is_some_and(|last| last.event < self.since)
    }

    /// Whether it existed before an event, and delivered a message after it.
    pub(crate) fn has_continued_after(&self, event: EventNumber) -> bool {
        self.since < event
            && self
                .deliveries
                .last()
                .is_some_and(|last| event < last.event)
    }

    /// Whether an application has moved it past a sequence.
    pub(crate) fn is_reset_past(&self, sequence: u64) -> bool {
        self.resets.iter().any(|reset| sequence < reset.sequence)
    }

    /// Whether only clients without a record can have read it.
    pub(crate) fn is_unrecorded(&self) -> bool {
        self.declared.is_some_and(|own| own.is_external) && self.deliveries.is_empty()
    }

    pub(crate) fn matches(&self, subject: &str) -> bool {
        self.rules.iter().all(|rules| selects(rules, subject))
    }

    /// Whether any filter that it can have had at an event selects a message. Unknown filters select everything.
    pub(crate) fn may_match(
        &self,
        stream: &StreamIndex<'_>,
        subject: &str,
        sequence: u64,
        event: EventNumber,
    ) -> bool {
        let mut of_steps = stream.settings.rules_for(self.name, sequence, event);
        self.rules.is_empty()
            || of_steps.any(|rules| rules.matches(subject))
            || self.rules.iter().any(|rules| selects(rules, subject))
    }

    /// Whether it has to deliver a message that was sent at an event. If it starts with the last message of each subject, and
    /// nothing has recorded where that is, only newer ones are known to be due.
    pub(crate) fn wants(&self, subject: &str, sent: impl FnOnce() -> Option<EventNumber>) -> bool {
        let is_selective =
            self.declared.is_none() && self.rules().is_some_and(|own| own.is_selective);
        self.matches(subject) && (!is_selective || sent() > self.recreated.or(Some(self.since)))
    }

    /// After how many deliveries that did not arrive it gives up a message.
    pub(crate) fn attempts(&self) -> Option<u64> {
        match self.rules() {
            Some(rules) if rules.acks_each => rules.max_deliver,
            None if self.is_of_workload || !self.acks.is_empty() => None,
            Some(_) | None => Some(1),
        }
    }

    /// Whether it needs a message no longer, because of what its clients did or missed.
    pub(crate) fn is_done_with(&self, key: Key<'a>) -> bool {
        let last = self.received.get(&key).zip(self.attempts());
        self.acks.contains_key(&key)
            || last.is_some_and(|(last, most)| last.attempt.saturating_add(self.missed) >= most)
    }

    /// Whether a server confirmed an acknowledgement after an event. A client buffers one during an outage, so it can reach a
    /// restored consumer, which then rightly does not deliver the message again.
    pub(crate) fn is_acked_after(&self, key: Key<'a>, start: EventNumber) -> bool {
        let mut acks = self.acks.get(&key).into_iter().flatten();
        acks.any(|(event, certainty)| start < *event && *certainty == Certainty::Confirmed)
    }

    /// Whether it existed at an event of a message. The declared consumers are as old as the initial messages.
    pub(crate) fn existed_at(&self, message: &AckedMessage<'_>, event: EventNumber) -> bool {
        match message.client {
            Client::Initial { .. } => self.declared.is_some(),
            Client::Workload | Client::App(..) => self.since <= event,
        }
    }

    /// Whether an interest stream has to keep a message for it.
    pub(crate) fn keeps(&self, message: &AckedMessage<'_>, sequence: Option<u64>) -> bool {
        let starts_after = self.declared.map_or(0, |own| own.starts_after);
        self.existed_at(message, message.sent_event)
            && (message.is_initial() || sequence.is_none_or(|own| own > starts_after))
            && self.deleted.is_empty()
            && !self.is_ephemeral()
    }

    pub(super) fn acknowledge(&mut self, key: Key<'a>, event: EventNumber, certainty: Certainty) {
        self.acks.entry(key).or_default().push((event, certainty));
    }

    /// `is_acked` is true if the client acknowledges the message without a record of its own.
    pub(super) fn deliver(&mut self, delivery: Delivery<'a>, is_acked: bool) {
        self.deliveries.push(delivery);
        self.received.insert(delivery.key, delivery);
        if is_acked || self.rules().is_some_and(|rules| rules.ack_policy == "none") {
            self.acknowledge(
                delivery.key,
                delivery.event,
                Certainty::Sent(delivery.attempt),
            );
        }
    }

    /// Adds an acknowledgement of an application. With the policy `all`, it includes the earlier messages.
    pub(super) fn add_app_ack(&mut self, sequence: u64, event: EventNumber) {
        let includes_all = self.rules().is_some_and(|rules| rules.ack_policy == "all");
        let first = if includes_all { 0 } else { sequence };
        let done: Vec<_> = self
            .open
            .extract_if(first..=sequence, |_, _| true)
            .collect();
        for (_, delivery) in done {
            self.acknowledge(delivery.key, event, Certainty::Sent(delivery.attempt));
        }
    }

    /// Counts the gaps between the consumer sequences so far, which can arrive in any order.
    pub(super) fn count_gaps(&mut self) {
        let numbers = std::mem::take(&mut self.numbers);
        if let Some((first, last)) = numbers.first().zip(numbers.last()) {
            self.missed = self
                .missed
                .saturating_add(last - first - (numbers.len() as u64 - 1));
        }
    }

    /// Returns the sequence up to which its clients had acknowledged all deliveries between two events.
    fn ack_floor(&self, from: EventNumber, to: EventNumber) -> u64 {
        let (mut highest, mut open) = (0, u64::MAX);
        for delivery in self
            .deliveries
            .iter()
            .filter(|one| (from..to).contains(&one.event))
        {
            let mut acks = self.acks.get(&delivery.key).into_iter().flatten();
            match acks.any(|(event, how)| {
                (delivery.event..to).contains(event) && *how != Certainty::Unknown
            }) {
                true => highest = delivery.sequence.max(highest),
                false => open = delivery.sequence.min(open),
            }
        }
        highest.min(open.saturating_sub(1))
    }

    /// Finds its restores: from backups that contain it, and at saved positions.
    pub(super) fn find_restores(&mut self, stream: &StreamIndex<'_>) {
        let restores = stream.restores.iter().filter_map(|restore| {
            let (start, position) = match &restore.outside {
                Some(outside) => {
                    // An earlier restore has numbered the messages again.
                    let (to, starts) =
                        (outside.saved?, stream.restores.iter().map(|one| one.start));
                    let floor =
                        self.ack_floor(starts.filter(|start| *start < to).max().unwrap_or(0), to);
                    (
                        outside.deliveries_from,
                        ConsumerPosition::after(self.name, floor),
                    )
                }
                None => {
                    let mut saved = stream.backups.get(restore.backup)?.consumers.iter();
                    (
                        restore.start,
                        saved.find(|one| one.name == self.name)?.clone(),
                    )
                }
            };
            Some(ConsumerRestore {
                start,
                end: restore.end.unwrap_or(restore.start),
                position,
                saved: restore.outside.as_ref().and_then(|own| own.saved),
            })
        });
        let recreated = stream.recreated_consumers.iter();
        let recreated = recreated.filter(|(_, position)| position.name == self.name);
        let recreated = recreated.map(|(event, position)| ConsumerRestore {
            start: *event,
            end: *event,
            position: position.clone(),
            saved: None,
        });
        let mut all: Vec<_> = restores.chain(recreated).collect();
        all.sort_by_key(|restore| restore.start);
        self.restores = all;
    }

    /// Counts the gaps that the workload has recorded.
    pub(super) fn count_recorded_gaps(&mut self, stream: &StreamIndex<'_>) {
        let end = stream.positions.get(self.name);
        let end = end.map_or(0, |end| end.position.delivered.consumer.saturating_add(1));
        let initial = stream.settings.initial_positions.get(self.name);
        let initial = initial.map_or(0, |position| position.delivered.consumer);
        let mut previous = 0;
        for gap in stream.settings.gaps.get(self.name).into_iter().flatten() {
            let next = gap.next.unwrap_or(end);
            // A restored consumer continues to count from its saved position.
            let restore =
                (self.restores.iter()).rfind(|one| (previous..gap.event).contains(&one.start));
            let last = match restore {
                Some(restore) if next <= gap.last => match restore.saved {
                    // The backup of another program has at least the deliveries before it.
                    Some(saved) => (self.deliveries.partition_point(|one| one.event < saved)
                        as u64)
                        .saturating_add(initial),
                    None => restore.position.delivered.consumer,
                },
                Some(_) | None => gap.last.max(initial),
            };
            self.missed = self
                .missed
                .saturating_add(next.saturating_sub(last).saturating_sub(1));
            previous = gap.event;
        }
    }
}

fn selects(rules: &ConsumerRules, subject: &str) -> bool {
    rules.filters.is_empty() || rules.filters.iter().any(|filter| matches(filter, subject))
}

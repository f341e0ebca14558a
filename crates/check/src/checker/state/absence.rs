//! Gives the reason for each acknowledged message that a stream does not store.
//!
//! A reason needs evidence from a life that had the message. What a later life does without it explains nothing. The evidence
//! also has to be older than any moment at which the message was known to be gone (`moments`). Without a reason, the message
//! is lost.
//!
//! For example, a key in a bucket with a history of 1 gets the value `a` at sequence 100 before the backup, `b` at 200
//! after the backup, and `c` after the restore. Only `c` is stored at the end. `b` does not explain the absence of `a`,
//! because a restore that loses `b` has to bring `a` back. If `c` has a sequence above 100, the bucket was restored and
//! `c` replaced `a`. If `c` has sequence 1, the bucket came back empty and `a` is lost. With a longer history, `b` can
//! explain the absence of an older value, but only if the key has a newer value.
//!
//! A full stream with `discard = "new"` rejects new messages, so its limit explains no absence.

use std::collections::BTreeMap;

use super::consumers::Consumer;
use super::lives::ExpectedState;
use super::moments::{END, Moment};
use super::reason::Reason;
use super::stream::{Model, StreamCheck, StreamState, Successor};
use crate::checker::index::{AckedMessage, EventNumber, HistoryIndex, Key};
use crate::checker::rules::Rules;
use crate::history::Lookup;
use lifeboat_archive::model::RetentionPolicy;

impl<'a> Model<'a> {
    /// Replays a history.
    pub fn new(rules: &'a Rules, index: &'a HistoryIndex<'a>) -> Self {
        let mut model = Self::unexplained(rules, index);
        // Each part needs the previous ones.
        model.fill(
            |check| check.dropped_deliveries(),
            |state, dropped| {
                for (consumer, dropped) in state.consumers.values_mut().zip(dropped) {
                    consumer.dropped = dropped;
                }
            },
        );
        let inventories = |check: StreamCheck<'_>| check.last_inventories();
        model.fill(inventories, |state, all| state.inventories = all);
        model.fill(
            |check| check.successors(),
            |state, all| state.successors = all,
        );
        model.fill(
            |check| check.explain_all(),
            |state, all| state.absences = all,
        );
        model
    }

    fn fill<T>(
        &mut self,
        compute: impl Fn(StreamCheck<'_>) -> T,
        set: impl Fn(&mut StreamState<'a>, T),
    ) {
        let parts: Vec<_> = self.streams().map(compute).collect();
        for (state, part) in self.streams.values_mut().zip(parts) {
            set(state, part);
        }
    }
}

impl<'a> StreamCheck<'a> {
    fn explain_all(&self) -> Vec<(usize, Reason)> {
        let all = self.stream.acknowledged.iter().enumerate();
        let is_read = !self.stream.is_unread();
        let absent = all.filter(|(_, message)| is_read && !self.is_kept(message.key));
        absent
            .map(|(order, one)| (order, self.explain(one)))
            .collect()
    }

    /// Returns why the stream does not store a message.
    pub(crate) fn explain(&self, message: &AckedMessage<'a>) -> Reason {
        match self.expected_state(message) {
            ExpectedState::Deleted if self.is_lost_before_deletion(message) => Reason::Lost,
            ExpectedState::Deleted => Reason::Deleted,
            ExpectedState::Lost => Reason::ExpectedLoss,
            ExpectedState::Stored => self.removal_of(message).unwrap_or(Reason::Lost),
            ExpectedState::Any => match self.removal_of(message) {
                Some(Reason::Replaced | Reason::Evicted)
                    if self.state.lives.is_left_out(message) =>
                {
                    Reason::ExpectedLoss
                }
                reason => reason.unwrap_or(Reason::ExpectedLoss),
            },
        }
    }

    /// Returns why the settings of the stream, or a request of unknown effect, allow a replica to remove a message.
    pub(crate) fn removal_of(&self, message: &AckedMessage<'a>) -> Option<Reason> {
        let restart = self.state.lives.restart_after(message);
        let reason = self.removal_by(message, restart.map_or_else(|| self.end(), Moment::from))?;
        (self.inventory_without(message)).map_or(Some(reason), |own| self.removal_by(message, own))
    }

    /// The same at a moment.
    pub(super) fn removal_by(
        &self,
        message: &AckedMessage<'a>,
        moment: Moment<'_>,
    ) -> Option<Reason> {
        let subject = self.stream.subject_of(message);
        if self.is_evicted(message, moment) {
            Some(Reason::Evicted)
        } else if self.is_replaced(message, &subject, moment) {
            Some(Reason::Replaced)
        } else {
            self.removal_at(message, (Some(message.sequence), &subject), moment)
        }
    }

    /// The reasons that do not depend on other messages, for one that has this sequence and subject here.
    pub(crate) fn removal_at(
        &self,
        message: &AckedMessage<'a>,
        place: (Option<u64>, &str),
        moment: Moment<'_>,
    ) -> Option<Reason> {
        let at_us = self.index.events.get(moment.until).map(|timed| timed.at_us);
        if self.is_consumed(message, place) {
            Some(Reason::Consumed)
        } else if self.is_expired(message, at_us.unwrap_or_else(|| self.read_at_us())) {
            Some(Reason::Expired)
        } else {
            self.is_removed(message, place, moment)
                .then_some(Reason::Deleted)
        }
    }

    /// Whether the message had reached the maximum age, or its own end, at this time.
    pub(crate) fn is_expired(&self, message: &AckedMessage<'_>, at_us: u64) -> bool {
        let limit_us = self
            .stream_rules
            .retention
            .age_ns
            .map(|age_ns| age_ns / 1000);
        let mut limits = limit_us.into_iter().chain(self.index.lifetime_us(message));
        limits.any(|limit_us| message.age_us(at_us) >= limit_us)
    }

    /// Whether the limits of the stream evict the message. It must be below the first sequence of the stream. If the number
    /// of messages is limited, that many newer messages must exist.
    pub(super) fn is_evicted(&self, message: &AckedMessage<'_>, moment: Moment<'_>) -> bool {
        let (retention, Some((first, last))) = (&self.stream_rules.retention, moment.bounds) else {
            return false;
        };
        let has_successors = |limit: u64| message.sequence.saturating_add(limit) <= last;
        let is_full = || {
            self.has_reached_size() && moment.inventory.is_none_or(|own| self.is_full(own, last))
        };
        message.sequence < first && (retention.messages.is_some_and(has_successors) || is_full())
    }

    /// Whether the stream had as many newer messages of its subject as it keeps.
    fn is_replaced(&self, message: &AckedMessage<'_>, subject: &str, moment: Moment<'_>) -> bool {
        let limit = self.stream_rules.retention.per_subject;
        let Some((limit, all)) = limit.zip(self.state.successors.get(subject)) else {
            return false;
        };
        let others = usize::try_from(limit.saturating_sub(1)).unwrap_or(usize::MAX);
        let newer = all.range(message.sequence.saturating_add(1)..);
        if let Some((inventory, (_, last))) = moment.inventory.zip(moment.bounds) {
            let assigned = inventory.last_sequence;
            let count = match &inventory.subjects {
                // It includes the messages of unrecorded clients.
                Some(subjects) => subjects.get(subject).copied().unwrap_or(0),
                None => all
                    .range(..=assigned)
                    .filter(|(own, _)| !inventory.lacks(**own))
                    .count() as u64,
            };
            let mut newer = newer.take_while(|(sequence, _)| **sequence <= last);
            return count >= limit
                || newer.clone().nth(others).is_some()
                    && (count > 0
                        || newer.any(|(sequence, own)| own.is_firm && *sequence <= assigned));
        }
        let mut newer = newer
            .map(|(_, own)| own)
            .filter(|own| moment.until == END || own.due < moment.until);
        newer.clone().nth(others).is_some() && newer.any(|own| own.is_firm)
    }

    /// Returns the messages that can replace others.
    fn successors(&self) -> BTreeMap<String, BTreeMap<u64, Successor>> {
        let (stream, mut all) = (self.stream, BTreeMap::<_, BTreeMap<_, _>>::new());
        if self.stream_rules.retention.per_subject.is_none() {
            return all;
        }
        let mut add = |subject: &str, sequence, due: EventNumber, is_firm| {
            let known = all.entry(subject.to_owned()).or_default().entry(sequence);
            let known = known.or_insert(Successor { due, is_firm });
            (known.due, known.is_firm) = (due.min(known.due), is_firm || known.is_firm);
        };
        for message in self.stored() {
            add(&message.subject, message.sequence, END, true);
        }
        for message in &stream.acknowledged {
            let subject = stream.subject_of(message);
            let place = (Some(message.sequence), &*subject);
            let is_removed = || {
                self.deletion_of(message).is_some()
                    || self.removal_at(message, place, self.end()).is_some()
            };
            match self.state.lives.state(message) {
                ExpectedState::Stored => add(&subject, message.sequence, message.acked_event, true),
                ExpectedState::Any => add(&subject, message.sequence, END, is_removed()),
                ExpectedState::Lost | ExpectedState::Deleted => {}
            }
        }
        // A step may have deleted a message that no server had confirmed. It is newer than those that were sent before it.
        let unknown = stream.unknown.iter().filter(|_| stream.has_deletions());
        let unknown = unknown.filter(|id| !self.state.stored.contains(&Key::Id(id)));
        for sent in unknown.filter_map(|id| stream.sent.get(id)) {
            let earlier = (stream.acknowledged.iter()).filter(|one| one.sent_event < sent.event);
            let after = earlier.map(|one| one.sequence).max().unwrap_or(0);
            let known = all.entry(sent.subject.to_owned()).or_default();
            let free = (after.saturating_add(1)..u64::MAX).find(|one| !known.contains_key(one));
            known.extend(free.map(|sequence| {
                (
                    sequence,
                    Successor {
                        due: END,
                        is_firm: true,
                    },
                )
            }));
        }
        all
    }

    /// Whether the retention policy allows the stream to delete a message, because consumers have completed it.
    fn is_consumed(
        &self,
        message: &AckedMessage<'a>,
        (sequence, subject): (Option<u64>, &str),
    ) -> bool {
        let is_initial = message.is_initial();
        let is_done = |consumer: &Consumer<'a>| {
            let initial = self.stream.settings.initial_positions.get(consumer.name);
            consumer.is_done_with(message.key)
                || consumer.dropped.binary_search(&message.acked_event).is_ok()
                || (is_initial && initial.is_some_and(|own| !own.must_deliver(message.sequence)))
                || (consumer.is_unrecorded() && self.has_passed(consumer.name, sequence))
        };
        let mut matching = self
            .state
            .consumers
            .values()
            .filter(|one| one.matches(subject));
        match self.stream_rules.retention.policy {
            RetentionPolicy::Limits => false,
            // The consumers of mirrors and sources are not recorded.
            RetentionPolicy::WorkQueue => {
                let is_copied = is_initial || self.state.consumers.is_empty();
                (self.stream.settings.is_unjudged && is_copied) || matching.any(is_done)
            }
            RetentionPolicy::Interest => matching
                .filter(|one| {
                    one.keeps(message, sequence)
                        && !self.stream.account.is_consumer_deleted(one.name)
                })
                .all(is_done),
        }
    }

    /// Whether the final state of a consumer allows that clients have received a message without a record.
    fn has_passed(&self, consumer: &str, sequence: Option<u64>) -> bool {
        let stream = self.stream;
        let Some(Lookup::Exists(state)) = stream.account.consumers.get(consumer) else {
            return true;
        };
        let initial = stream.settings.initial_positions.get(consumer);
        let initial = initial.map_or(0, |position| position.delivered.consumer);
        // A consumer that was created again counts from 0.
        let is_original =
            !self.state.lives.is_renumbered(0, END) && stream.outside_deletion.is_none();
        let is_unused = is_original && state.deliveries == Some(initial);
        !is_unused && sequence.is_none_or(|own| own <= state.delivered)
    }

    /// Returns for each consumer the messages that it gave up because its deliveries did not arrive, if it missed enough.
    fn dropped_deliveries(&self) -> Vec<Vec<EventNumber>> {
        let dropped = |consumer: &Consumer<'a>| {
            let is_queue = self.stream_rules.retention.policy != RetentionPolicy::Limits;
            let attempts = consumer
                .attempts()
                .filter(|_| is_queue && consumer.missed > 0)?;
            let mut dropped = Vec::new();
            for origin in self.upstreams().chain([*self]) {
                let absent = origin.stream.acknowledged.iter().filter(|one| {
                    !self.state.stored.contains(&one.key)
                        && !consumer.received.contains_key(&one.key)
                        && consumer.existed_at(one, one.acked_event)
                        && (self.subjects_here(origin.stream, one).iter())
                            .any(|own| consumer.matches(own))
                        && self.expected_state(one) == ExpectedState::Stored
                });
                dropped.extend(absent.map(|message| message.acked_event));
            }
            dropped.sort_unstable();
            ((dropped.len() as u64).saturating_mul(attempts) <= consumer.missed).then_some(dropped)
        };
        let consumers = self.state.consumers.values();
        consumers
            .map(|one| dropped(one).unwrap_or_default())
            .collect()
    }
}

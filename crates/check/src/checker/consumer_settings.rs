//! What the settings of consumers allow: deliveries that are not repeated, and messages that count as consumed.

use std::collections::{BTreeMap, BTreeSet};

use super::expectation::ExpectedState;
use super::finding::{CheckReport, FindingKind};
use super::index::AckedMessage;
use super::settings_index::CreatedConsumer;
use super::stream_check::{StreamCheck, name_of};
use crate::history::Lookup;
use lifeboat_archive::model::{Fingerprint, RetentionPolicy, count};

impl<'a> StreamCheck<'a> {
    /// Counts the deliveries that the server made and the client did not receive. A message that the server skips leaves no
    /// gap in the consumer sequences.
    pub(super) fn missed_deliveries(&self, consumer: &str) -> u64 {
        let end = self.stream.positions.get(consumer);
        let end = end.map_or(0, |end| end.position.delivered.consumer.saturating_add(1));
        let restores = self.restores_of(consumer);
        let initial = self.stream.settings.initial_positions.get(consumer);
        let initial = initial.map_or(0, |position| position.delivered.consumer);
        let (mut missed, mut previous) = (0_u64, 0);
        for gap in self
            .stream
            .settings
            .gaps
            .get(consumer)
            .into_iter()
            .flatten()
        {
            let next = gap.next.unwrap_or(end);
            // A restored consumer continues to count from its saved position.
            let mut restores = restores.iter();
            let restore = restores.rfind(|one| (previous..gap.event).contains(&one.start));
            let last = match restore {
                Some(restore) if next <= gap.last => restore.position.delivered.consumer,
                Some(_) | None => gap.last.max(initial),
            };
            missed = missed.saturating_add(next.saturating_sub(last).saturating_sub(1));
            previous = gap.event;
        }
        missed
    }

    /// Returns the setting that explains why a consumer has not received these messages.
    pub(super) fn excuse_for(&self, consumer: &str, messages: &[&Fingerprint]) -> Option<String> {
        let rules = self.stream.settings.consumers.get(consumer)?.rules;
        let (missed, missing) = (self.missed_deliveries(consumer), messages.len() as u64);
        if let Some((attempts, setting)) = rules.gives_up_after()
            && missing.saturating_mul(attempts) <= missed
        {
            return Some(format!("they are not delivered again, because {setting}"));
        }
        let floor = self
            .stream
            .positions
            .get(consumer)?
            .position
            .ack_floor
            .stream;
        let are_pending = messages.iter().all(|message| message.sequence > floor);
        (rules.redelivers_late() && are_pending && missing <= missed)
            .then(|| String::from("the drill did not wait until ack_wait had passed"))
    }

    /// Returns the messages that consumers may have completed without acknowledging them, by consumer and id.
    pub(super) fn consumed_without_ack(&self) -> BTreeSet<(&'a str, &'a str)> {
        let (stream, mut consumed) = (self.stream, BTreeSet::new());
        for (&name, consumer) in &stream.settings.consumers {
            let Some((attempts, _)) = consumer.rules.gives_up_after() else {
                continue;
            };
            let deliveries = stream.deliveries.iter().filter(|one| one.consumer == name);
            let received: BTreeSet<_> = deliveries.map(|one| one.message.id.as_str()).collect();
            let stored = stream.stored_ids();
            let upstreams = self.stream_rules.source.upstreams().iter();
            let upstreams = upstreams.filter_map(|name| self.index.streams.get(name.as_str()));
            let mut dropped = Vec::new();
            for origin in upstreams.chain([stream]) {
                let absent = origin.acknowledged.iter().filter(|message| {
                    let sent = origin.sent.get(message.id);
                    let subjects = sent.map(|sent| self.subjects_here(origin.name, sent.subject));
                    !stored.contains(message.id)
                        && !received.contains(message.id)
                        && message.acked_event > consumer.event
                        && (subjects.iter().flatten()).any(|one| consumer.rules.matches(one))
                        && self.expected_state(message) == ExpectedState::Stored
                });
                dropped.extend(absent.map(|message| message.id));
            }
            if (dropped.len() as u64).saturating_mul(attempts) > self.missed_deliveries(name) {
                dropped.clear();
            }
            consumed.extend(received.into_iter().chain(dropped).map(|id| (name, id)));
        }
        consumed
    }

    /// Returns the subjects under which the stream can store a message of itself or of an upstream.
    pub(super) fn subjects_here(&self, origin: &str, subject: &str) -> Vec<String> {
        match origin == self.stream.name {
            true => vec![subject.to_owned()],
            false => self.stream.settings.routing.copied(origin, subject),
        }
    }

    /// Whether the retention policy allows the stream to delete a message, because consumers acknowledged it or may have done
    /// so.
    pub(super) fn is_consumed(&self, message: &AckedMessage<'_>, subject: &str) -> bool {
        let stream = self.stream;
        let may_be_acked = |consumer: &str| {
            let key = (consumer, message.id);
            stream.acks.contains_key(&key)
                || stream.unconfirmed_acks.contains(&key)
                || self.consumed_without_ack.contains(&key)
        };
        // A stream with sources has its own sequences.
        let sequence = Some(message.sequence).filter(|_| !self.is_sourced());
        let is_done = |(name, consumer): (&&str, &CreatedConsumer<'_>)| match consumer.is_external {
            true => self.may_have_delivered(name, sequence),
            false => may_be_acked(name),
        };
        let created = stream.settings.consumers.iter();
        let matching = created.filter(|(_, consumer)| consumer.rules.matches(subject));
        let plain = self.stream_rules.consumers.iter();
        let mut plain = plain.filter(|name| !stream.settings.consumers.contains_key(name.as_str()));
        match self.stream_rules.retention.policy {
            RetentionPolicy::Limits => false,
            RetentionPolicy::Interest => {
                let mut interested = matching.filter(|(name, consumer)| {
                    consumer.event < message.sent_event
                        && sequence.is_none_or(|own| own > consumer.starts_after)
                        && !stream.account.is_consumer_deleted(name)
                });
                plain.all(|name| may_be_acked(name)) && interested.all(is_done)
            }
            RetentionPolicy::WorkQueue => {
                // The history has the acknowledgements of an application.
                let apps = self.index.apps.streams.get(stream.name);
                let mut unrecorded = matching.filter(|(name, consumer)| {
                    !(consumer.is_external && apps.is_some_and(|one| one.has_delivered(name)))
                });
                plain.any(|name| may_be_acked(name)) || unrecorded.any(is_done)
            }
        }
    }

    /// Whether the final state of a consumer allows that clients have received a message without a record.
    pub(super) fn may_have_delivered(&self, consumer: &str, sequence: Option<u64>) -> bool {
        let stream = self.stream;
        let Some(Lookup::Exists(state)) = stream.account.consumers.get(consumer) else {
            return true;
        };
        let initial = stream.settings.initial_positions.get(consumer);
        let initial = initial.map_or(0, |position| position.delivered.consumer);
        // A consumer that was created again counts from 0.
        let is_original =
            stream.restores.is_empty() && stream.delete_event.or(stream.outside_deletion).is_none();
        let is_unused = is_original && state.deliveries == Some(initial);
        !is_unused && sequence.is_none_or(|own| own <= state.delivered)
    }

    /// Checks the idle consumers whose backlog is only a part of the stream.
    pub(super) fn check_partial_backlogs(&self, report: &mut CheckReport) {
        let (stream, settings) = (self.stream, &self.stream.settings);
        let intended = stream
            .account
            .intended
            .iter()
            .flat_map(|one| &one.consumers);
        for name in intended
            .filter(|one| one.is_idle)
            .map(|one| one.name.as_str())
        {
            let is_partial = settings.initial_positions.contains_key(name)
                || (settings.consumers.get(name)).is_some_and(|one| !one.rules.delivers_all());
            let (true, Some(Lookup::Exists(state))) =
                (is_partial, stream.account.consumers.get(name))
            else {
                continue;
            };
            let stored = self.replicas.values().flat_map(|replica| &replica.messages);
            let due = stored
                .filter(|one| one.sequence <= state.last_sequence && settings.is_due(name, one));
            let due: BTreeMap<_, _> = due.map(|one| (one.sequence, name_of(one))).collect();
            if let Some((first, id)) = due.first_key_value()
                && *first <= state.delivered
                && state.backlog < due.len() as u64
            {
                let text = format!(
                    "consumer {name} of {}: it has no client, but its backlog is {} of its {} (it has passed {id} at \
                     sequence {first})",
                    stream.name,
                    state.backlog,
                    count(due.len() as u64, "message")
                );
                report.fail(FindingKind::Position, text);
            }
        }
    }
}

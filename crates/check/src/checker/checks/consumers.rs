//! Checks the consumers, whichever client reads them: each delivers every stored message that its settings select, and none
//! again that was acknowledged. Those of the workload end at the last sequence of the stream.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::replicas::name_of;
use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{AckedMessage, EventNumber, Key};
use crate::checker::state::{Consumer, Repeat, StreamCheck};
use crate::history::{Lookup, LossScope};
use lifeboat_model::internal::{Fingerprint, count};

impl<'a> StreamCheck<'a> {
    pub(super) fn check_consumer(&self, consumer: &Consumer<'a>, out: &mut Subject<'_>) {
        self.check_requested(consumer, out);
        self.check_repeats(consumer, out);
        self.check_filters(consumer, out);
        self.check_initial_position(consumer, out);
        if self.stream.account.is_consumer_gone(consumer.name) {
            return;
        }
        // Only a watcher that has continued after a restore can have skipped something by no fault of the server.
        let mut restores = self.stream.restores.iter();
        let may_be_replaced = restores.any(|restore| consumer.has_continued_after(restore.start));
        let mut others = self.state.consumers.values();
        if !(may_be_replaced && others.any(|other| other.replaces(consumer))) {
            self.check_undelivered(consumer, out);
        }
        self.check_dropped_between_lives(consumer, out);
        if consumer.is_of_workload {
            self.check_last_messages(consumer, out);
            self.check_position(consumer.name, out);
        }
    }

    fn report_repeats(&self, text: &str, out: &mut Subject<'_>) {
        match self.index.allows_repeats {
            true => out.mention(FindingKind::Redelivered, text),
            false => out.fail(FindingKind::Redelivered, text),
        }
    }

    /// Checks that no message was delivered again after the consumer had its acknowledgement. A restore, a disk rollback or a
    /// power failure can undo acknowledgements, and the repeats that follow are correct.
    fn check_repeats(&self, consumer: &Consumer<'a>, out: &mut Subject<'_>) {
        let all = self.repeats(consumer);
        let confirmed = all
            .iter()
            .filter(|(_, cause)| *cause != Repeat::Unconfirmed);
        out.report.metrics.redelivered += confirmed.count() as u64;
        let mut repeats = all
            .iter()
            .filter(|(_, cause)| *cause == Repeat::Unexplained);
        if let Some((first, _)) = repeats.next() {
            let all = count(repeats.count() as u64 + 1, "message");
            let text = format!("it received {all} again that it had acknowledged ({first})");
            self.report_repeats(&text, out);
        }
    }

    /// Checks that a consumer did not go back to a stored message that it had acknowledged before the initial backup.
    fn check_initial_position(&self, consumer: &Consumer<'a>, out: &mut Subject<'_>) {
        let stream = self.stream;
        let Some(position) = stream.settings.initial_positions.get(consumer.name) else {
            return;
        };
        let floor = position.ack_floor.stream;
        let is_initial = |key| stream.recorded(key).is_some_and(AckedMessage::is_initial);
        let has_repeated =
            (consumer.deliveries.iter()).any(|one| one.sequence <= floor && is_initial(one.key));
        let has_returned = matches!(stream.account.consumers.get(consumer.name),
            Some(Lookup::Exists(state)) if state.delivered < floor && state.first_sequence <= floor);
        if (has_repeated || has_returned) && self.rules.lost != LossScope::BeforeFault {
            let text = format!(
                "it had acknowledged the backup's messages up to sequence {floor}, and starts before that again"
            );
            self.report_repeats(&text, out);
        }
    }

    /// Returns the sequences that a consumer has passed. The workload reads to the end of the stream, and applications stop
    /// anywhere.
    fn passed(&self, consumer: &Consumer<'a>) -> Option<RangeInclusive<u64>> {
        if consumer.is_of_workload {
            // Later messages were stored after the consumer had ended.
            let end = self.stream.positions.get(consumer.name);
            return Some(0..=end.map_or(u64::MAX, |end| end.last_sequence));
        }
        let is_recorded = !self.index.apps.has_gaps;
        let first = consumer
            .deliveries
            .first()
            .filter(|_| is_recorded)?
            .sequence;
        let start = match consumer.rules().and_then(|rules| rules.starts_after) {
            _ if consumer.declared.is_some() => 0,
            Some(after) if !consumer.is_ephemeral() => after.saturating_add(1),
            Some(_) | None => first,
        };
        let stored =
            (consumer.deliveries.iter()).filter(|one| self.state.stored.contains(&one.key));
        let newest = stored.map(|one| one.sequence).max().unwrap_or(0);
        // A delivery that did not arrive stays above the ack floor until it is repeated.
        let end = match consumer.floor {
            Some(floor) if consumer.attempts().is_none() => floor,
            floor => newest.max(floor.unwrap_or(0)),
        };
        (start <= end).then_some(start..=end)
    }

    /// Checks that the consumer delivered the stored messages that it has passed. After a restore, it must also deliver those
    /// again that were not acknowledged in the backup.
    fn check_undelivered(&self, consumer: &Consumer<'a>, out: &mut Subject<'_>) {
        let Some(passed) = self.passed(consumer) else {
            return;
        };
        self.check_skipped_before_removal(consumer, *passed.start(), out);
        let restore = consumer
            .restores
            .last()
            .filter(|_| !consumer.is_ephemeral());
        let is_due = |message: &&'a Fingerprint| {
            self.stream.settings.is_due(consumer.name, message)
                && !consumer.is_reset_past(message.sequence)
                && consumer.wants(&message.subject, || self.sent_event(message))
        };
        let is_undelivered = |message: &&'a Fingerprint| {
            let key = self.delivered_key(consumer, message);
            consumer.received.get(&key).is_none_or(|last| {
                restore.is_some_and(|restore| {
                    restore.position.must_deliver(message.sequence)
                        && last.event < restore.start
                        && !consumer.is_acked_after(key, restore.start)
                        && !(restore.saved.is_some() && consumer.is_done_with(key))
                })
            })
        };
        let stored = self
            .state
            .by_sequence
            .range(passed)
            .map(|(_, message)| *message);
        let undelivered: Vec<_> = stored.filter(is_undelivered).filter(is_due).collect();
        let Some(first) = undelivered.first() else {
            let starts_later = consumer
                .declared
                .is_some_and(|one| one.rules.deliver_policy() != "all");
            if consumer.deliveries.is_empty() && starts_later {
                out.mention(FindingKind::OutOfScope, "no message came after its start");
            }
            return;
        };
        let messages = count(undelivered.len() as u64, "stored message");
        let is_received = (consumer.received).contains_key(&self.delivered_key(consumer, first));
        let what = match consumer.is_of_workload {
            _ if is_received && self.stream.restores.is_empty() => format!(
                "it did not deliver {messages} after it was created again ({}",
                first.subject
            ),
            _ if is_received => format!(
                "it did not deliver {messages} again that the backup had without an acknowledgement ({}",
                first.subject
            ),
            true => format!("it never received {messages} ({}", name_of(first)),
            false => format!(
                "it has passed {messages} that no application received ({}",
                first.subject
            ),
        };
        let text = format!("{what} at sequence {})", first.sequence);
        match self.missed_because(consumer, &undelivered) {
            Some(setting) => {
                let text = format!("{text}; the deliveries did not arrive, and {setting}");
                out.mention(FindingKind::MissedDelivery, &text);
            }
            None => out.fail(FindingKind::Undelivered, &text),
        }
    }

    /// Returns the key of a stored message. If replicas differ in one of another client, that of the delivered version.
    fn delivered_key(&self, consumer: &Consumer<'a>, message: &'a Fingerprint) -> Key<'a> {
        let own = self.key_of(message);
        let versions = self.replicas.values().filter_map(|replica| {
            let found =
                (replica.messages).binary_search_by_key(&message.sequence, |one| one.sequence);
            Some(self.key_of(replica.messages[found.ok()?]))
        });
        let mut versions = versions.take_while(|_| matches!(own, Key::Foreign(..)));
        (versions.find(|key| consumer.received.contains_key(key))).unwrap_or(own)
    }

    /// When a recorded client sent a stored message.
    fn sent_event(&self, message: &'a Fingerprint) -> Option<EventNumber> {
        let of_workload = self
            .stream
            .sent
            .get(message.id.as_str())
            .map(|sent| sent.event);
        of_workload.or_else(|| Some(self.stream.recorded(self.key_of(message))?.sent_event))
    }

    /// Returns why deliveries that did not arrive were not repeated, if enough of them explain these messages.
    fn missed_because(&self, consumer: &Consumer<'_>, messages: &[&Fingerprint]) -> Option<String> {
        let missing = messages.len() as u64;
        let are_pending = match self.stream.positions.get(consumer.name) {
            Some(end) => {
                consumer
                    .declared
                    .is_some_and(|own| own.rules.redelivers_late())
                    && messages
                        .iter()
                        .all(|one| one.sequence > end.position.ack_floor.stream)
            }
            None => {
                !consumer.is_of_workload
                    && consumer.floor.is_none()
                    && consumer.attempts() != Some(1)
            }
        };
        // The missed deliveries of other messages can add up to `max_deliver`, although a pending one has attempts left.
        let has_attempts_left = are_pending && consumer.attempts() != Some(1);
        if let Some((attempts, rules)) = consumer.attempts().zip(consumer.rules())
            && !has_attempts_left
            && missing.saturating_mul(attempts) <= consumer.missed
        {
            return Some(match rules.acks_each {
                true => format!("they are not delivered again, because max_deliver is {attempts}"),
                false => format!(
                    "they are not delivered again, because ack_policy is {}",
                    rules.ack_policy
                ),
            });
        }
        (are_pending && missing <= consumer.missed)
            .then(|| String::from("the drill did not wait until ack_wait had passed"))
    }

    /// Checks the final position. At the end of a drill, consumers have acknowledged all messages, so no stored message
    /// must be above the ack floor. The floor can stay below the last sequence of the stream if messages expired.
    fn check_position(&self, consumer: &str, out: &mut Subject<'_>) {
        let stream = self.stream;
        let Some(end) = stream.positions.get(consumer) else {
            return out.not_checked("its final position is unknown");
        };
        // If the last messages can have been deleted, only the leader knows the last sequence.
        let has_deletions =
            self.stream_rules.retention.removes_messages() || stream.has_deletions();
        let reported = stream.bounds.filter(|_| has_deletions);
        let reported = reported.map(|(_, last)| last);
        let last_stored = self.state.by_sequence.keys().next_back().copied();
        let last = last_stored.max(reported);
        let Some(last) = last.filter(|last| *last > 0) else {
            if self.needs_messages() {
                out.not_checked(
                    "its position was not checked, because no replica stores a message",
                );
            }
            return;
        };
        let (delivered, ack_floor) = (end.position.delivered.stream, end.position.ack_floor.stream);
        let rules = stream.settings.consumers.get(consumer).map(|one| one.rules);
        let is_incomplete = match rules {
            None => last_stored.is_some_and(|last| last.min(end.last_sequence) > ack_floor),
            Some(rules) => {
                // Its ack floor stays below a message that it does not deliver again in time.
                let can_miss = rules.gives_up_after().is_some() || rules.redelivers_late();
                let reached = if can_miss { delivered } else { ack_floor };
                stream.stored().any(|one| {
                    reached < one.sequence
                        && one.sequence <= end.last_sequence
                        && stream.settings.is_due(consumer, one)
                })
            }
        };
        let position = delivered.max(ack_floor);
        if position > last.max(rules.map_or(0, |rules| rules.skipped_sequences())) {
            let text = format!(
                "its position is {position}, but the last sequence of the stream is {last}"
            );
            out.fail(FindingKind::Position, &text);
        } else if end.undelivered > 0 || is_incomplete {
            let text = format!(
                "it ended with {} and its ack floor at {ack_floor}, expected {last}",
                count(end.undelivered, "undelivered message")
            );
            out.fail(FindingKind::Position, &text);
        }
    }

    /// Checks the idle consumers whose backlog is only a part of the stream.
    pub(super) fn check_partial_backlogs(&self, out: &mut Subject<'_>) {
        let (stream, settings) = (self.stream, &self.stream.settings);
        let idle = (stream.account.intended_consumers()).filter(|one| one.is_idle);
        for name in idle.map(|one| one.name.as_str()) {
            let is_partial = settings.initial_positions.contains_key(name)
                || (settings.consumers.get(name)).is_some_and(|one| !one.rules.delivers_all());
            let (true, Some(Lookup::Exists(state))) =
                (is_partial, stream.account.consumers.get(name))
            else {
                continue;
            };
            let stored = self.stored();
            let due = stored
                .filter(|one| one.sequence <= state.last_sequence && settings.is_due(name, one));
            let due: BTreeMap<_, _> = due.map(|one| (one.sequence, name_of(one))).collect();
            if let Some((first, id)) = due.first_key_value()
                && *first <= state.delivered
                && state.backlog < due.len() as u64
            {
                let (backlog, all) = (state.backlog, count(due.len() as u64, "message"));
                let text = format!(
                    "it has no client, but its backlog is {backlog} of its {all} (it has passed {id} at sequence {first})"
                );
                out.consumer(name).fail(FindingKind::Position, &text);
            }
        }
    }
}

//! Which messages of a work queue or an interest stream its consumers have completed.

use super::consumers::Consumer;
use super::lives::ExpectedState;
use super::moments::END;
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber};
use crate::history::Lookup;
use lifeboat_model::internal::RetentionPolicy;

impl<'a> StreamCheck<'a> {
    /// Whether the retention policy allows the stream to delete a message, because consumers have completed it.
    pub(super) fn is_consumed(
        &self,
        message: &AckedMessage<'a>,
        sequence: Option<u64>,
        subject: &str,
    ) -> bool {
        let is_initial = message.is_initial();
        let is_done = |consumer: &Consumer<'a>| {
            let initial = self.stream.settings.initial_positions.get(consumer.name);
            consumer.is_done_with(message.key)
                || sequence.is_some_and(|sequence| consumer.is_reset_past(sequence))
                || consumer.dropped.binary_search(&message.acked_event).is_ok()
                || (is_initial && initial.is_some_and(|own| !own.must_deliver(message.sequence)))
                || (consumer.is_unrecorded() && self.has_passed(consumer.name, sequence))
        };
        let stream = self.stream;
        let consumers = self.state.consumers.values();
        // The sequence of a sourced message is unknown, so all former filters count.
        let position = sequence.unwrap_or(0);
        match self.stream_rules.retention.policy {
            RetentionPolicy::Limits => false,
            RetentionPolicy::WorkQueue => {
                let mut workers = consumers
                    .filter(|consumer| consumer.may_match(stream, subject, position, 0))
                    .peekable();
                let may_be_copied = is_initial || self.state.consumers.is_empty();
                (stream.settings.is_unjudged && may_be_copied)
                    || (workers.peek().is_none() && self.is_taken_by_copy(message))
                    || workers.any(is_done)
            }
            RetentionPolicy::Interest => consumers
                .filter(|consumer| {
                    consumer.matches(subject)
                        && stream
                            .settings
                            .always_matches(consumer.name, position, subject)
                        && consumer.keeps(message, sequence)
                        && !stream.account.is_consumer_deleted(consumer.name)
                })
                .all(is_done),
        }
    }

    /// When a step last created a consumer that an earlier step had deleted, or else 0.
    pub(crate) fn start_of_last_life(&self, consumer: &Consumer<'_>) -> EventNumber {
        match self.stream.settings.deleted.contains(consumer.name) {
            true => consumer.since,
            false => 0,
        }
    }

    /// Whether a mirror or a source has taken a job. Their consumers are not recorded, so the copy has to show it.
    fn is_taken_by_copy(&self, message: &AckedMessage<'a>) -> bool {
        self.downstreams().any(|copy| {
            let may_remove =
                copy.stream_rules.retention.removes_messages() || copy.stream.has_deletions();
            !copy.subjects_here(self.stream, message).is_empty()
                && (may_remove || copy.state.stored.contains(&message.key))
        })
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
    pub(super) fn dropped_deliveries(&self) -> Vec<Vec<EventNumber>> {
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

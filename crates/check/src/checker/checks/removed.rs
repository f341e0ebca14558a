//! Checks the messages that a stream has rightly removed by the end: consumers had to get them before that.

use std::collections::BTreeSet;

use super::message_loss::describe;
use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{AckedMessage, Client};
use crate::checker::state::{Consumer, END, ExpectedState, Fate, Reason, StreamCheck};
use lifeboat_model::internal::RetentionPolicy;

impl<'a> StreamCheck<'a> {
    /// Checks that an application lost no backlog by deleting its consumer. An interest stream then removes the messages.
    pub(super) fn check_dropped_between_lives(
        &self,
        consumer: &Consumer<'a>,
        out: &mut Subject<'_>,
    ) {
        let is_judged = self.stream_rules.retention.policy == RetentionPolicy::Interest
            && !consumer.is_ephemeral()
            && !self.index.apps.has_gaps;
        let Some(recreated) = consumer.recreated.filter(|_| is_judged) else {
            return;
        };
        let consumed = self.messages_with(|fate| fate == Fate::Removed(Reason::Consumed));
        let dropped = Vec::from_iter(consumed.filter(|message| {
            (consumer.since..recreated).contains(&message.sent_event)
                && consumer.matches(&self.stream.subject_of(message))
                && !consumer.received.contains_key(&message.key)
                && self.expected_state(message) == ExpectedState::Stored
        }));
        if dropped.len() as u64 > consumer.missed {
            let messages = describe("message", &dropped);
            out.fail(
                FindingKind::Undelivered,
                &format!("the stream dropped {messages} that no application received"),
            );
        }
    }

    /// Checks that a consumer passed no message, from a sequence on, that the stream still had at that time.
    pub(super) fn check_skipped_before_removal(
        &self,
        consumer: &Consumer<'a>,
        first: u64,
        out: &mut Subject<'_>,
    ) {
        let (stream, lives) = (self.stream, &self.state.lives);
        // Earlier releases did not always record the deliveries that did not arrive.
        if consumer.is_of_workload && !stream.settings.gaps.contains_key(consumer.name) {
            return;
        }
        let is_due = |one: &AckedMessage<'a>| {
            let subject = stream.subject_of(one);
            let time_ns = match one.client {
                Client::Initial { message, .. } => message.time_ns,
                Client::Workload | Client::App(..) => {
                    self.index.wall_time_ns(one.sent_at_us).unwrap_or(0)
                }
            };
            one.sequence >= first
                && one.has_new_sequence()
                && !consumer.received.contains_key(&one.key)
                && consumer.wants(&subject, || Some(one.sent_event))
                && (stream.settings).selects(consumer.name, one.sequence, &subject, time_ns)
                && lives.state(one) == ExpectedState::Stored
        };
        let removed = self
            .fates()
            .filter(|(message, fate)| fate.is_discarded() && is_due(message));
        let mut removed: Vec<_> = removed.map(|(message, _)| message).collect();
        // A script can take deliveries too, so those that did not arrive after its restore excuse nothing.
        let by_script = (consumer.restores.iter()).find(|one| one.saved.is_some());
        if removed.len() as u64 <= consumer.missed && by_script.is_none() {
            return;
        }
        // The deliveries that went further than all before them. A client can record a batch of an earlier life late, so only
        // messages of the last one count.
        let own =
            (stream.acknowledged.iter()).filter(|one| !lives.is_renumbered(one.sent_event, END));
        let own: Option<BTreeSet<_>> = lives
            .is_renumbered(0, END)
            .then(|| own.map(|one| one.key).collect());
        let (mut furthest, mut advances) = (0, Vec::new());
        let began = self.start_of_last_life(consumer);
        for one in (consumer.deliveries.iter())
            .filter(|delivery| began <= delivery.event)
            .filter(|one| own.as_ref().is_none_or(|own| own.contains(&one.key)))
        {
            advances.extend((one.sequence > furthest).then_some((one.sequence, one.event)));
            furthest = furthest.max(one.sequence);
        }
        let may_be_removed = self.earliest_removals();
        let passed_at = |one: &AckedMessage<'a>| {
            let next = advances.partition_point(|(own, _)| *own <= one.sequence);
            advances.get(next).map(|(_, event)| *event)
        };
        removed.retain(|one| {
            passed_at(one).is_some_and(|at| one.sent_event < at && !may_be_removed(one, at))
        });
        let is_backlog = |one: &&AckedMessage<'a>| {
            by_script
                .is_some_and(|own| one.sent_event < own.end && passed_at(one) > Some(own.start))
        };
        let text = || {
            let all = describe("message", &removed);
            format!("it has passed {all} that no client received, before the stream removed them")
        };
        if removed.len() as u64 > consumer.missed {
            out.fail(FindingKind::Undelivered, &text());
        } else if removed.iter().any(is_backlog) {
            out.not_checked(&(text() + "; a script took them, or their deliveries got lost"));
        }
    }
}

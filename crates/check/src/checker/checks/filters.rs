//! Checks which messages a consumer selects: none outside its filters, and the right ones to start with.

use std::collections::BTreeMap;

use super::message_loss::describe;
use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::AckedMessage;
use crate::checker::state::{Consumer, Fate, StreamCheck};

impl<'a> StreamCheck<'a> {
    pub(super) fn check_filters(&self, consumer: &Consumer<'a>, out: &mut Subject<'_>) {
        let deliveries = consumer.deliveries.iter();
        let outside = Vec::from_iter(deliveries.filter(|delivery| {
            !consumer.may_match(
                self.stream,
                delivery.subject,
                delivery.sequence,
                delivery.event,
            )
        }));
        out.fail_for(
            FindingKind::Unexpected,
            &outside,
            "message",
            |messages, first| {
                format!(
                    "it delivered {messages} outside its filters ({} at sequence {})",
                    first.subject, first.sequence
                )
            },
        );
    }

    /// Checks that a consumer with the policy `last` or `last_per_subject` began with those messages.
    pub(super) fn check_last_messages(&self, consumer: &Consumer<'a>, out: &mut Subject<'_>) {
        let mut skipped = self.last_messages_at_creation(consumer);
        skipped.retain(|message| {
            self.fate(message) == Fate::Stored && !consumer.received.contains_key(&message.key)
        });
        if skipped.len() as u64 > consumer.missed {
            let messages = describe("message", &skipped);
            out.fail(
                FindingKind::Undelivered,
                &format!("it never received {messages} with which it had to start"),
            );
        }
    }

    /// Returns nothing unless the history shows all messages that the stream had.
    fn last_messages_at_creation(&self, consumer: &Consumer<'a>) -> Vec<&'a AckedMessage<'a>> {
        let stream = self.stream;
        let is_known = stream.unknown.is_empty()
            && self.state.foreign == 0
            && self.upstreams().next().is_none()
            && !self.can_undo(0)
            && !stream.settings.former.contains_key(consumer.name);
        let created = consumer
            .declared
            .filter(|created| is_known && created.rules.deliver_policy().starts_with("last"));
        let Some(created) = created else {
            return Vec::new();
        };
        let is_per_subject = created.rules.deliver_policy() == "last_per_subject";
        let mut earlier = Vec::from_iter(stream.of_workload().filter(|message| {
            message.sequence <= created.starts_after
                && created.rules.matches(message.subject)
                && self
                    .deletion_of(message)
                    .is_none_or(|deletion| created.event < deletion)
        }));
        earlier.sort_by_key(|message| message.sequence);
        let mut last = BTreeMap::new();
        for message in earlier {
            last.insert(is_per_subject.then_some(message.subject), message);
        }
        last.into_values().collect()
    }
}

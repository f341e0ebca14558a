//! The moments at which a message is known to be gone. Its reason has to be older, so later writes and limits hide no loss.

use std::collections::BTreeMap;

use super::lives::{ExpectedState, Restart, Write};
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber};
use crate::history::Inventory;

pub(crate) const END: EventNumber = EventNumber::MAX;

/// What is known of a stream at a moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment<'a> {
    /// What clients did from this event on came later.
    pub(super) until: EventNumber,
    /// The stream can have evicted the messages before the first of these sequences, for those up to the second.
    pub(super) bounds: Option<(u64, u64)>,
    /// What its leader reported.
    pub(super) inventory: Option<&'a Inventory>,
    /// Whether requests can have had their effect before they were recorded.
    pub(super) has_open_requests: bool,
}

impl From<Restart> for Moment<'_> {
    fn from(restart: Restart) -> Self {
        Self {
            until: restart.event,
            bounds: Some((restart.highest, restart.highest)),
            inventory: None,
            has_open_requests: false,
        }
    }
}

impl<'a> StreamCheck<'a> {
    pub(crate) fn end(&self) -> Moment<'a> {
        Moment {
            until: END,
            bounds: self.bounds(),
            inventory: None,
            has_open_requests: false,
        }
    }

    /// Whether the scenario allows nothing to undo a change.
    pub(crate) fn must_keep(&self, change: EventNumber) -> bool {
        self.state.lives.state_at(Write::at(change), END) == ExpectedState::Stored
    }

    /// Whether an event belongs to the last life.
    pub(super) fn is_in_last_life(&self, event: EventNumber) -> bool {
        !self.state.lives.is_renumbered(event, END) && self.must_keep(event)
    }

    /// Returns the positions of the inventories that show the last life, and the highest sequence that it can have begun with.
    pub(super) fn last_inventories(&self) -> (Vec<usize>, u64) {
        let stream = self.stream;
        let all = stream.inventories.iter().enumerate();
        let last = all.filter(|(_, (events, _))| self.is_in_last_life(events.start));
        // While a backup runs, the stream evicts messages for newer ones that the backup can lack.
        let saved = stream.restores.last().and_then(|restore| {
            let end = stream.restored_backup().and_then(|backup| backup.end);
            let sent = stream.acknowledged.iter();
            let sent = sent.filter(|one| one.sent_event < end.unwrap_or(restore.start));
            sent.map(|one| one.sequence).max()
        });
        (
            last.map(|(position, _)| position).collect(),
            saved.unwrap_or(0),
        )
    }

    /// Returns the moment of the first inventory that lacks a message.
    pub(super) fn inventory_without(&self, message: &AckedMessage<'_>) -> Option<Moment<'a>> {
        let (stream, (positions, saved)) = (self.stream, &self.state.inventories);
        let is_in_place = message.has_new_sequence()
            && !stream.has_tail
            && !stream.is_after_promotion(message.sequence);
        let mut all = positions
            .iter()
            .map(|position| &stream.inventories[*position]);
        // A new leader can be behind for a moment, so an earlier end counts only if the sequence was assigned again.
        let is_reused = self.state.lives.restart_after(message).is_some();
        let (events, inventory) = all.find(|(events, inventory)| {
            let is_cut_off = is_reused && inventory.last_sequence < message.sequence;
            is_in_place
                && message.acked_event < events.start
                && (is_cut_off || inventory.lacks(message.sequence))
        })?;
        let first = inventory
            .ranges
            .first()
            .map_or(u64::MAX, |(first, _)| *first);
        Some(Moment {
            until: events.end,
            bounds: Some((first, inventory.last_sequence.max(*saved))),
            inventory: Some(inventory),
            has_open_requests: true,
        })
    }

    /// Returns a function that decides whether the stream can have removed a message of its last life until an event.
    pub(crate) fn earliest_removals(
        &self,
    ) -> impl Fn(&AckedMessage<'a>, EventNumber) -> bool + use<'a> {
        let (check, stream) = (*self, self.stream);
        let sent = (stream.acknowledged.iter())
            .filter(|one| !self.state.lives.is_renumbered(one.sent_event, END));
        let mut sent: Vec<_> = sent.map(|one| (one.sent_event, one.sequence)).collect();
        sent.sort_unstable();
        let mut highest = 0;
        for (_, sequence) in &mut sent {
            highest = highest.max(*sequence);
            *sequence = highest;
        }
        let end = self
            .bounds()
            .map_or(u64::MAX, |(_, last)| last)
            .max(highest);
        let may_be_replaced = self.earliest_replacements();
        move |message, event| {
            // A message that is sent later gets a higher sequence than those of unrecorded clients so far.
            let next = sent.get(sent.partition_point(|(own, _)| *own <= event));
            let last = next.map_or(end, |(_, own)| *own);
            let moment = Moment {
                until: event,
                bounds: Some((u64::MAX, last)),
                inventory: None,
                has_open_requests: true,
            };
            let subject = stream.subject_of(message);
            check.is_evicted(message, moment)
                || may_be_replaced(&subject, message.sequence, last)
                || check.may_be_purged(message, event)
                || (check.removal_at(message, (Some(message.sequence), &subject), moment)).is_some()
        }
    }

    /// Returns a function that decides whether the messages up to `last` can have replaced that at `sequence`.
    /// Each sequence that no other subject is known to have can be a successor.
    fn earliest_replacements(&self) -> impl Fn(&str, u64, u64) -> bool + use<> {
        let limit = self.stream_rules.retention.per_subject;
        let (mut all, mut subjects) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (subject, sequences) in &self.state.successors {
            let acknowledged = sequences.iter().filter(|(_, own)| own.due != END);
            let own = subjects.entry(subject.clone()).or_default();
            own.extend(acknowledged.map(|(sequence, _)| *sequence));
            all.extend_from_slice(own);
        }
        all.sort_unstable();
        all.dedup();
        move |subject, sequence, last| {
            let between = |all: &Vec<u64>| {
                let up_to = |end| all.partition_point(|own| *own <= end) as u64;
                up_to(last).saturating_sub(up_to(sequence))
            };
            let unknown = last.saturating_sub(sequence) - between(&all);
            limit.is_some_and(|limit| unknown + subjects.get(subject).map_or(0, between) >= limit)
        }
    }
}

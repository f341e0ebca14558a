//! The moments at which a message is known to be gone. Its reason has to be older, so later writes and limits hide no loss.

use super::lives::{ExpectedState, Restart, Write};
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber};
use crate::history::Inventory;

pub(super) const END: EventNumber = EventNumber::MAX;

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

    /// Returns the positions of the inventories that show the last life, and the highest sequence that it can have begun with.
    pub(super) fn last_inventories(&self) -> (Vec<usize>, u64) {
        let (stream, lives) = (self.stream, &self.state.lives);
        let last = stream
            .inventories
            .iter()
            .enumerate()
            .filter(|(_, (events, _))| {
                !lives.is_renumbered(events.start, END)
                    && lives.state_at(Write::at(events.start), END) == ExpectedState::Stored
            });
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
        let (events, inventory) = all.find(|(events, inventory)| {
            is_in_place && message.acked_event < events.start && inventory.lacks(message.sequence)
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

    /// Returns for each event a moment that allows all that the stream can have removed until then.
    pub(crate) fn moments(&self) -> impl Fn(EventNumber) -> Moment<'a> + use<'a> {
        let sent = self.stream.acknowledged.iter();
        let mut sent: Vec<_> = sent.map(|one| (one.sent_event, one.sequence)).collect();
        sent.sort_unstable();
        let mut highest = 0;
        for (_, sequence) in &mut sent {
            highest = highest.max(*sequence);
            *sequence = highest;
        }
        let last = self.bounds().map_or(u64::MAX, |(_, last)| last);
        move |event| {
            // A message that is sent later gets a higher sequence than those of unrecorded clients so far.
            let next = sent.get(sent.partition_point(|(own, _)| *own <= event));
            Moment {
                until: event,
                bounds: Some((u64::MAX, next.map_or(last.max(highest), |(_, own)| *own))),
                inventory: None,
                has_open_requests: true,
            }
        }
    }
}

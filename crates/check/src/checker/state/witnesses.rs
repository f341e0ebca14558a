//! Finds the messages that a stream had lost before a purge, a deletion or a limit would have removed them anyway.
//!
//! If the servers did not find the stream, or a replicated stream lacked only its end, the result is inconclusive: a
//! new leader can report either for a moment.

use super::lives::{ExpectedState, Write};
use super::moments::{END, Moment};
use super::reason::Reason;
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber};

/// A message that is absent for a reason, and that a stream lacked before there was one.
pub(crate) struct EarlyAbsence<'a> {
    pub(crate) message: &'a AckedMessage<'a>,
    pub(crate) reason: Reason,
    /// Otherwise, the response can have come from a new leader that was still behind.
    pub(crate) is_certain: bool,
}

impl<'a> StreamCheck<'a> {
    pub(crate) fn early_absences(&self) -> Vec<EarlyAbsence<'a>> {
        let stream = self.stream;
        // Without its configuration, any limit can have removed a message.
        if stream.witnesses.is_empty()
            || stream.config().is_none()
            || stream.outside_deletion.is_some()
            || stream.has_tail
        {
            return Vec::new();
        }
        let removed = self.absences().filter(|(_, one, reason)| {
            !reason.is_loss()
                && one.has_new_sequence()
                && !stream.is_after_promotion(one.sequence)
                && self.state.lives.state(one) == ExpectedState::Stored
        });
        let early = removed.filter_map(|(_, message, reason)| {
            Some(EarlyAbsence {
                is_certain: self.was_absent_early(message)?,
                message,
                reason,
            })
        });
        early.collect()
    }

    /// Asks the last witness from a time at which nothing had removed a message. If that lacks it, returns whether it is certain.
    fn was_absent_early(&self, message: &AckedMessage<'a>) -> Option<bool> {
        let (stream, lives) = (self.stream, &self.state.lives);
        let mut witnesses = stream.witnesses.iter().rev();
        let (events, inventory) = witnesses.find(|(events, inventory)| {
            let first = inventory.and_then(|one| one.ranges.first());
            let moment = Moment {
                until: events.end,
                bounds: inventory
                    .map(|one| (first.map_or(u64::MAX, |(own, _)| *own), one.last_sequence)),
                inventory: *inventory,
                has_open_requests: true,
            };
            message.acked_event < events.start
                && lives.numbering_at(Write::of(message), events.end) == ExpectedState::Stored
                && !self.may_be_purged_before(message, events.end)
                && self.removal_by(message, moment).is_none()
        })?;
        // A restore, or the return of a disk, can have brought it back.
        let mut restores = stream.restores.iter();
        if restores.any(|one| one.end.is_none_or(|end| events.start < end))
            || (self.index.rollback).is_some_and(|(event, _)| events.start < event)
        {
            return None;
        }
        match inventory {
            Some(one) if message.sequence <= one.last_sequence => {
                one.lacks(message.sequence).then_some(true)
            }
            Some(_) if self.stream_rules.replicas == 1 => Some(true),
            Some(_) if self.reaches_later(message, events.end) => None,
            Some(_) | None => Some(false),
        }
    }

    /// Whether the stream had the sequence of a message after an event, without assigning it again. A response with an
    /// earlier end then came from a deposed leader.
    fn reaches_later(&self, message: &AckedMessage<'a>, event: EventNumber) -> bool {
        let lives = &self.state.lives;
        let later = (self.stream.witnesses.iter()).filter(|(events, _)| event < events.end);
        let ends = later.filter_map(|(events, one)| Some((events.end, (*one)?.last_sequence)));
        let mut ends = ends.chain(self.bounds().map(|(_, last)| (END, last)));
        let restart = lives.restart_after(message);
        ends.any(|(at, last)| {
            message.sequence <= last
                && !lives.is_renumbered(event, at)
                && restart.is_none_or(|one| at < one.event)
        })
    }
}

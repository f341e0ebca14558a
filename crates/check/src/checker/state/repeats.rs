//! Finds the messages that a consumer delivered again after it had their acknowledgement, and why.
//!
//! Applications rarely wait for the confirmation of an acknowledgement, so it can get lost without a defect. An
//! unconfirmed acknowledgement at second 20 counts as received only if the repeat comes at second 22 or later, the
//! server did not count the repeat as a further attempt, and no fault began between seconds 10 and 22.

use super::consumers::{Certainty, Consumer, ConsumerRestore, Delivery};
use super::lives::{ExpectedState, Write};
use super::stream::StreamCheck;
use crate::checker::index::{EventNumber, LAG_US};

/// How long a former leader can still deliver messages after a fault, and forget them then.
const UNSETTLED_US: u64 = 10_000_000;

/// Why a delivery was repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// A restore, a reset, a disk rollback or a power failure has undone the acknowledgement.
    Undone,
    /// It was acknowledged before the backup of another program, which need not have that. An older message was open, and the
    /// backup can have only the ack floor.
    Unclear,
    /// The same, because a fault can have swallowed the acknowledgement.
    Unconfirmed,
    Unexplained,
}

impl<'a> StreamCheck<'a> {
    pub(crate) fn repeats(&self, consumer: &Consumer<'a>) -> Vec<(Delivery<'a>, Repeat)> {
        let deliveries = (consumer.deliveries.iter()).filter(|_| !consumer.is_ephemeral());
        deliveries
            .filter_map(|delivery| Some((*delivery, self.repeat(consumer, delivery)?)))
            .collect()
    }

    /// Returns nothing unless a delivery repeats a message that its client had completed.
    fn repeat(&self, consumer: &Consumer<'a>, delivery: &Delivery<'a>) -> Option<Repeat> {
        let acks = consumer.acks.get(&delivery.key)?.iter();
        let earlier = acks.filter(|(event, _)| *event < delivery.event);
        // A new consumer repeats a message whether or not the old one had got the acknowledgement.
        let completed = earlier.clone().rfind(|(event, certainty)| {
            self.has_arrived(*event, *certainty, delivery)
                || self.is_deleted_between(consumer, *event, delivery.event)
        });
        let Some(&(acked, _)) = completed else {
            let &(sent, certainty) = earlier.clone().next_back()?;
            let is_saved = |restore: &ConsumerRestore| {
                Some(sent) < restore.saved && restore.start < delivery.event
            };
            let is_unclear = matches!(certainty, Certainty::Sent(attempt) if delivery.attempt <= attempt)
                && consumer.deleted.is_empty()
                && consumer.restores.last().is_some_and(is_saved);
            return is_unclear.then_some(Repeat::Unconfirmed);
        };
        let mut restores = consumer.restores.iter().filter(|restore| {
            acked < restore.end
                && restore.start < delivery.event
                && restore.position.must_deliver(delivery.sequence)
        });
        // Each life of such a consumer is meant to begin with the current values.
        let is_requested = consumer.rules().is_some_and(|rules| rules.is_selective)
            && self.is_deleted_between(consumer, acked, delivery.event);
        Some(
            if is_requested
                || self.is_replayed(consumer, acked, delivery)
                || self.state.lives.is_rolled_back(acked, delivery.event)
            {
                Repeat::Undone
            } else if restores.clone().next().is_none() {
                Repeat::Unexplained
            } else if restores.all(|restore| Some(acked) < restore.saved) {
                Repeat::Unclear
            } else {
                Repeat::Undone
            },
        )
    }

    /// Whether an application has reset a consumer, so that it repeats a delivery. A worker can acknowledge its last messages
    /// after the reset.
    pub(super) fn is_replayed(
        &self,
        consumer: &Consumer<'a>,
        ack: EventNumber,
        later: &Delivery<'_>,
    ) -> bool {
        let [acked_us, later_us] = [ack, later.event].map(|event| self.index.events[event].at_us);
        let between = acked_us.saturating_sub(LAG_US)..=later_us;
        let mut resets = consumer.resets.iter();
        resets.any(|reset| reset.sequence <= later.sequence && between.contains(&reset.sent_at_us))
    }

    /// Whether an application deleted a consumer between two events, and no restore has undone that.
    fn is_deleted_between(
        &self,
        consumer: &Consumer<'a>,
        from: EventNumber,
        to: EventNumber,
    ) -> bool {
        consumer.deleted.iter().any(|deletion| {
            (from..to).contains(deletion)
                && self.state.lives.state_at(Write::at(*deletion), to) == ExpectedState::Stored
        })
    }

    /// Whether the server had an acknowledgement before a later delivery. Without a confirmation, the attempts show that: after
    /// a lost one they increase. Around a fault, a server can also forget the delivery.
    fn has_arrived(&self, ack: EventNumber, certainty: Certainty, later: &Delivery<'_>) -> bool {
        let Certainty::Sent(attempt) = certainty else {
            return certainty == Certainty::Confirmed;
        };
        let [acked_us, later_us] = [ack, later.event].map(|event| self.index.events[event].at_us);
        let unsettled = acked_us.saturating_sub(UNSETTLED_US)..acked_us.saturating_add(LAG_US);
        later.attempt <= attempt
            && later_us >= unsettled.end
            && !(self.index.faults.iter()).any(|fault| unsettled.contains(&fault.start_us))
    }
}

//! Finds out whether the messages that a stream removes anyway can hide a loss.
//!
//! An inventory normally shows such a loss. The stream is listed as not checked if it gave no inventory after a
//! command, accepted messages for over 2 s before the inventory, or has over 100,000 deleted messages between its first
//! and last message. The same applies if a script purged messages or restored files, and clients can have written the
//! same keys again before the inventory.

use super::lives::ExpectedState;
use super::reason::{Fate, Reason};
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber, LAG_US, RestoreEvidence};

impl StreamCheck<'_> {
    /// Returns why the messages that the stream has removed may have been lost before.
    pub(crate) fn inventory_gap(&self) -> Option<&'static str> {
        if self.stream.is_missing || self.has_unexpected_loss() {
            return None;
        }
        let removed = self.messages_with(Fate::is_discarded);
        let oldest = removed.map(|message| message.sent_event).min()?;
        let stream = self.stream;
        let matters = |event: &EventNumber| oldest < *event && self.is_in_last_life(*event);
        let mut listings = stream.timeline.listings();
        if self.removals_by_scripts().iter().any(matters) {
            Some("a script purged or deleted messages, and clients may have replaced them at once")
        } else if stream
            .timeline
            .timeouts()
            .any(|end| matters(&end) && self.is_listed_late(end))
        {
            Some("it did not list its messages in time after a script")
        } else if self.is_overwritten_after_restore() {
            Some("clients may have replaced the restored ones before it listed them")
        } else if listings
            .any(|listing| matters(&listing.requested) && !listing.inventory.is_exact())
        {
            Some("it could not list all of its deleted messages")
        } else {
            None
        }
    }

    /// Whether the first inventory after a restore of files proves neither the end of the backup, nor any message of it. The
    /// servers start before the drill can ask them, and clients then send at once what they have buffered.
    fn is_overwritten_after_restore(&self) -> bool {
        let stream = self.stream;
        let restore =
            (stream.restores.last()).filter(|one| one.evidence() != RestoreEvidence::Announced);
        let Some((restore, backup)) = restore.zip(stream.restored_backup()) else {
            return false;
        };
        let is_removed = self.fates().any(|(message, fate)| {
            matches!(fate, Fate::Removed(Reason::Evicted | Reason::Replaced))
                && message.acked_event < backup.event
                && message.sequence == backup.last_sequence
        });
        let Some(listing) = self.first_current_listing().filter(|_| is_removed) else {
            return false;
        };
        let inventory = listing.inventory;
        let all = || stream.acknowledged.iter();
        let last = all().rfind(|one| one.acked_event < restore.start);
        let last_event = last.map_or(0, |one| one.acked_event);
        let listed_us = self.index.events[listing.received].at_us;
        let unknown = (stream.unknown_publishes.iter())
            .chain(&self.index.apps.unknown_publishes)
            .filter(|one| last_event < one.ended_event && one.sent_at_us <= listed_us);
        let newer = all().filter(|one| {
            restore.start <= one.acked_event && one.sequence <= inventory.last_sequence
        });
        let is_early = |one: &AckedMessage<'_>| restore.end.is_none_or(|end| one.sent_event < end);
        let (unknown, has_early) = (unknown.count(), newer.clone().any(is_early));
        let restored = (inventory.last_sequence).saturating_sub((unknown + newer.count()) as u64);
        let has_old = (inventory.ranges.first()).is_some_and(|(first, _)| *first <= restored);
        (unknown > 0 || has_early) && !(has_old && backup.last_sequence <= restored)
    }

    /// Whether the stream has lost its sequences at a time when it had removed all of its messages anyway.
    pub(crate) fn has_restarted_without_loss(&self) -> bool {
        let (stream, lives) = (self.stream, &self.state.lives);
        stream.delete_events.is_empty()
            && !self.has_unexpected_loss()
            && self.fates().any(|(message, fate)| {
                matches!(fate, Fate::Removed(Reason::Consumed | Reason::Expired))
                    && lives.state(message) == ExpectedState::Stored
                    && lives.restart_after(message).is_some()
            })
    }

    /// Returns the removals during commands for which no request of an application is near.
    pub(crate) fn removals_by_scripts(&self) -> Vec<EventNumber> {
        let at_us = |event: EventNumber| self.index.events[event].at_us;
        let mut of_apps: Vec<_> = self.stream.removals.requests().map(at_us).collect();
        of_apps.sort_unstable();
        let mut of_apps = of_apps.into_iter().peekable();
        let mut all = self.stream.outside_removals.clone();
        all.retain(|event| {
            let own = at_us(*event);
            while of_apps
                .next_if(|app| app.saturating_add(LAG_US) < own)
                .is_some()
            {}
            of_apps.next_if(|app| app.abs_diff(own) <= LAG_US).is_none()
        });
        all
    }

    /// Whether the next inventory after an event is missing, or the stream had accepted messages long before it.
    fn is_listed_late(&self, event: EventNumber) -> bool {
        let mut listings = self.stream.timeline.listings();
        let Some(listing) = listings.find(|listing| event < listing.received) else {
            return true;
        };
        let first = (self.stream.acknowledged.iter()).find(|one| event < one.acked_event);
        first.is_some_and(|one| {
            one.acked_at_us.saturating_add(LAG_US) < self.index.events[listing.received].at_us
        })
    }
}

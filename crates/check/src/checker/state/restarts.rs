//! Finds out whether a command that only restarted servers, as far as the drill saw, has restored their files.

use std::collections::BTreeSet;

use super::reason::Fate;
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber, Restore, RestoreEvidence};
use crate::history::Inventory;

fn lists(inventory: &Inventory, message: &AckedMessage<'_>) -> bool {
    message.sequence <= inventory.last_sequence && !inventory.lacks(message.sequence)
}

impl StreamCheck<'_> {
    /// Returns its first restore whose command has changed no stream.
    pub(crate) fn find_idle_restore(&self) -> Option<&Restore<'_>> {
        let mut restores = self.stream.restores.iter();
        restores.find(|restore| match restore.evidence() {
            RestoreEvidence::Announced | RestoreEvidence::Files | RestoreEvidence::Omitted => false,
            RestoreEvidence::Restart => {
                let mut streams = self.model.streams();
                !streams.any(|one| one.was_gone_until(restore) || one.is_changed_by(restore))
            }
            RestoreEvidence::Nothing => true,
        })
    }

    /// Whether nothing but a restore can have brought it back after an event: no earlier one follows that.
    fn is_first_after(&self, restore: &Restore<'_>, event: EventNumber) -> bool {
        let mut earlier = (self.stream.restores.iter()).filter(|one| one.start < restore.start);
        earlier.all(|one| one.end.unwrap_or(one.start) < event)
    }

    /// Whether it was on no server after the backup of a restore, and was not seen again before that began.
    fn was_gone_until(&self, restore: &Restore<'_>) -> bool {
        let (stream, end) = (self.stream, restore.end.unwrap_or(restore.start));
        let gone = stream.timeline.absences().rfind(|event| *event <= end);
        gone.zip(stream.backups.get(restore.backup))
            .is_some_and(|(gone, backup)| {
                let mut listings = stream.timeline.listings();
                backup.event < gone
                    && self.is_first_after(restore, gone)
                    && !listings.any(|listing| {
                        gone < listing.requested && listing.received <= restore.start
                    })
            })
    }

    /// Whether a message came back with a restore, or the stream went back to just its backup. A disaster loses messages too.
    fn is_changed_by(&self, restore: &Restore<'_>) -> bool {
        let (stream, start) = (self.stream, restore.start);
        let next = (stream.restores.iter().map(|one| one.start)).find(|own| start < *own);
        let before = stream
            .timeline
            .listings()
            .rfind(|listing| listing.received <= start);
        let before = before.filter(|listing| self.is_first_after(restore, listing.received));
        let after = (stream.timeline.listings())
            .find(|listing| restore.end.is_some_and(|end| end <= listing.received))
            .filter(|listing| next.is_none_or(|next| listing.received <= next));
        let after = after.map(|listing| listing.inventory);
        let earlier = || (stream.acknowledged.iter()).filter(|one| one.acked_event < start);
        let later = (stream.acknowledged.iter()).filter(|one| {
            start <= one.acked_event && next.is_none_or(|next| one.acked_event < next)
        });
        let reused = BTreeSet::from_iter(
            later
                .filter(|one| one.has_new_sequence())
                .map(|one| one.sequence),
        );
        // The end of the drill shows only what its last restore has done.
        let losses = self.messages_with(Fate::is_loss).filter(|_| next.is_none());
        let lost = BTreeSet::from_iter(losses.map(|message| message.acked_event));
        let is_kept = |one: &AckedMessage<'_>| {
            let is_listed = after.is_some_and(|own| lists(own, one))
                && !reused.contains(&one.sequence)
                && !lost.contains(&one.acked_event);
            is_listed || (next.is_none() && self.state.stored.contains(&one.key))
        };
        let was_absent = |one: &AckedMessage<'_>| {
            before.is_some_and(|listing| {
                one.acked_event < listing.requested && !lists(listing.inventory, one)
            })
        };
        let Some((backup, newest)) = stream
            .backups
            .get(restore.backup)
            .zip(earlier().next_back())
        else {
            return false;
        };
        let has_gone_back = reused.contains(&newest.sequence)
            || after.map_or_else(
                || lost.contains(&newest.acked_event),
                |own| own.last_sequence < newest.sequence,
            );
        let is_saved = |one: &AckedMessage<'_>| one.acked_event < backup.event;
        let is_newer = |one: &AckedMessage<'_>| backup.end.is_some_and(|end| end < one.sent_event);
        let kept = || earlier().filter(|one| is_kept(one));
        kept().any(was_absent)
            || (has_gone_back
                && !was_absent(newest)
                && kept().any(is_saved)
                && !kept().any(is_newer))
    }
}

//! The recoveries by other programs that another restore has followed. The end of a drill shows only the last one.

use super::stream::StreamCheck;
use crate::checker::index::{EventNumber, Listing, Recovered, Restore, RestoreEvidence};

/// What a stream was like between a restore of another program, and its own next restore.
pub(crate) struct EarlierRecovery<'a> {
    /// It can be that of another stream.
    pub(crate) restore: &'a Restore<'a>,
    /// Whether the command has changed this stream, or can have.
    pub(crate) is_own: bool,
    /// When the command had restored its last stream.
    pub(crate) end: EventNumber,
    pub(crate) disaster: Option<EventNumber>,
    pub(crate) next: &'a Restore<'a>,
    /// The last one before the disaster or the next restore.
    pub(crate) listing: Option<Listing<'a>>,
    /// The last comparison with the intended stream.
    pub(crate) recovered: Option<&'a Recovered<'a>>,
}

impl EarlierRecovery<'_> {
    pub(crate) fn until(&self) -> EventNumber {
        self.disaster.unwrap_or(self.next.start)
    }
}

impl<'a> StreamCheck<'a> {
    pub(crate) fn command_of(&self, restore: &Restore<'_>) -> String {
        let step = self.index.step_at(restore.end.unwrap_or(restore.start));
        step.map_or_else(
            || String::from("a command"),
            |number| format!("step {number}"),
        )
    }

    /// Whether the stream was lost, and the runbook has restored other streams and not this one.
    pub(crate) fn is_left_out_of_restore(&self) -> bool {
        let stream = self.stream;
        let is_restored = stream.is_uploaded
            || stream.restores.iter().any(|restore| {
                restore.outside.is_none() || restore.evidence() == RestoreEvidence::Files
            });
        let was_lost = stream.timeline.absences().next().is_some()
            || !stream.restores.is_empty()
            || stream.is_missing
            || self.state.lives.has_restarted();
        was_lost
            && !is_restored
            && !stream.is_deleted()
            && self.model.streams().any(|other| other.stream.is_uploaded)
    }

    /// Whether the stream is gone or lacks messages, and a runbook has loaded no backup of it.
    pub(crate) fn is_unrestored(&self) -> bool {
        let stream = self.stream;
        let is_untouched = stream
            .restores
            .last()
            .is_some_and(|restore| restore.evidence() == RestoreEvidence::Nothing);
        let is_gone = stream.is_missing && !stream.is_deleted();
        !stream.is_uploaded
            && (is_untouched || self.is_left_out_of_restore())
            && (is_gone || self.has_unexpected_loss())
    }

    pub(crate) fn earlier_recoveries(&self) -> Vec<EarlierRecovery<'a>> {
        let all = self.model.streams().flat_map(|one| &one.stream.restores);
        let outside = all.filter(|one| one.outside.is_some());
        Vec::from_iter(outside.filter_map(|one| self.recovery_by(one)))
    }

    fn recovery_by(&self, restore: &'a Restore<'a>) -> Option<EarlierRecovery<'a>> {
        let (stream, end) = (self.stream, restore.end?);
        // A command restores its streams one after the other.
        let own = stream.restores.iter().filter(|one| one.start <= end);
        let end = own.filter_map(|one| one.end).fold(end, EventNumber::max);
        let next = stream.restores.iter().find(|one| end < one.start)?;
        let faults = self.index.faults.iter().map(|one| one.start_event);
        let deletions = self
            .model
            .streams()
            .flat_map(|one| &one.stream.delete_events);
        let disasters = faults.chain(deletions.copied());
        let disaster = disasters
            .filter(|event| (end..=next.start).contains(event))
            .min();
        let until = disaster.unwrap_or(next.start);
        let mut listings = stream.timeline.listings();
        let mut recovered = stream.recovered.iter();
        Some(EarlierRecovery {
            restore,
            is_own: restore.evidence() != RestoreEvidence::Omitted
                && stream.restores.iter().any(|one| std::ptr::eq(one, restore)),
            end,
            disaster,
            next,
            listing: listings.rfind(|listing| end <= listing.requested && listing.received < until),
            recovered: recovered.rfind(|one| (end..next.start).contains(&one.event)),
        })
    }

    /// Only the end of a drill reads the replicas, and lets the consumers finish. So no earlier recovery is proved.
    pub(crate) fn earlier_recovery_gap(&self) -> Option<String> {
        let is_hidden = |one: &&EarlierRecovery<'_>| {
            // Commands can restore the files of stopped servers one by one.
            let was_usable =
                one.listing.is_some() || one.restore.evidence() == RestoreEvidence::Announced;
            let is_later = self.command_of(one.restore) != self.command_of(one.next);
            one.disaster.is_some() || (one.is_own && was_usable && is_later)
        };
        let all = self.earlier_recoveries();
        all.iter().find(is_hidden).map(|one| {
            format!(
                "whether it was whole after the restore of {}, because {} has restored it since; give each recovery a drill of its own",
                self.command_of(one.restore),
                self.command_of(one.next)
            )
        })
    }
}

//! Checks the recoveries by other programs that another disaster has followed. The end of a drill shows only the last one.
//!
//! Commands without a disaster between them are one recovery, because a runbook can restore its streams one by one.

use super::subject::Subject;
use crate::checker::index::{EventNumber, Restore};
use crate::checker::state::{ExpectedState, StreamCheck, Write};
use crate::history::OBSERVED;

impl StreamCheck<'_> {
    pub(super) fn check_earlier_restores(&self, out: &mut Subject<'_>) {
        let all = self.model.streams().flat_map(|one| &one.stream.restores);
        let mut named = all.filter(|one| one.outside.is_some() && one.backup != OBSERVED);
        let is_due = self.stream_rules.source.is_published() && !self.stream.has_tail;
        if let Some(restore) = named.find(|one| is_due && self.is_incomplete_after(one)) {
            out.not_checked(&format!(
                "it lacked messages of backup `{}` after an earlier command had restored that; only a later restore has brought them back",
                restore.backup
            ));
        }
    }

    /// Whether it lacked messages of the backup between a restore, which can be that of another stream, and the next disaster.
    fn is_incomplete_after(&self, restore: &Restore<'_>) -> bool {
        let stream = self.stream;
        let backup = (stream.backups.get(restore.backup)).filter(|one| one.event <= restore.start);
        let Some((backup, end)) = backup.zip(restore.end) else {
            return false;
        };
        // A command restores its streams one after the other.
        let own = stream.restores.iter().filter(|one| one.start <= end);
        let end = own.filter_map(|one| one.end).fold(end, EventNumber::max);
        let Some(next) = stream.restores.iter().find(|one| end < one.start) else {
            return false;
        };
        let faults = self.index.faults.iter().map(|one| one.start_event);
        let disasters = faults.chain(stream.delete_events.iter().copied());
        let disaster = disasters
            .filter(|event| (end..=next.start).contains(event))
            .min();
        let is_gone =
            |from: EventNumber, to| stream.gone.iter().any(|one| (from..=to).contains(one));
        let until = disaster.unwrap_or(next.start);
        let mut inventories = stream.inventories.iter();
        let listed = inventories.rfind(|(events, _)| end <= events.start && events.end < until);
        let Some((events, inventory)) = listed else {
            let is_restored =
                (stream.restores.iter()).any(|one| (backup.event..=end).contains(&one.start));
            let mut seen = stream.inventories.iter().map(|(events, _)| events.start);
            let last_seen = seen.rfind(|event| *event < until).unwrap_or(0);
            return disaster.is_some() && !is_restored && is_gone(backup.event.max(last_seen), end);
        };
        if disaster.is_none() && !is_gone(events.end, next.end.unwrap_or(next.start)) {
            return false;
        }
        let saved = stream.acknowledged.iter().filter(|one| {
            one.acked_event < backup.event
                && one.has_new_sequence()
                && self.state.lives.state_at(Write::of(one), backup.event) == ExpectedState::Stored
        });
        let last = saved.clone().map(|one| one.sequence).max().unwrap_or(0);
        let mut new = (stream.acknowledged.iter()).filter(|one| {
            end <= one.sent_event && one.acked_event < until && one.has_new_sequence()
        });
        let keeps_all = !self.stream_rules.retention.removes_messages()
            && !stream.has_markers()
            && (stream.purges.len() + stream.deletions.len() + stream.outside_removals.len()) == 0
            && stream.removals.requests().next().is_none();
        inventory.last_sequence < last
            || new.any(|one| one.sequence <= last)
            || (keeps_all && saved.clone().any(|one| inventory.lacks(one.sequence)))
    }
}

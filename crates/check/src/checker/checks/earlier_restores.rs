//! Finds mistakes of the recoveries by other programs that another restore has followed. Finding none proves nothing.
//!
//! A runbook can restore its streams one by one. So a stream that a command has left alone is due only at the next disaster.

use std::collections::BTreeSet;

use crate::checker::draft::Subject;
use crate::checker::index::{AckedMessage, EventNumber, RestoreEvidence};
use crate::checker::state::{Consumer, EarlierRecovery, ExpectedState, StreamCheck, Write};
use crate::history::{ConsumerState, OBSERVED};

impl<'a> StreamCheck<'a> {
    pub(super) fn check_earlier_restores(&self, out: &mut Subject<'_>) {
        let is_published = self.stream_rules.source.is_published() && !self.stream.has_tail;
        let all = self.earlier_recoveries().into_iter();
        let mistake = all.filter(|one| one.restore.backup != OBSERVED).find_map(|one| {
            let (backup, step) = (one.restore.backup, self.command_of(one.restore));
            if is_published && self.lacks_messages(&one) {
                return Some(format!(
                    "it lacked messages of backup `{backup}` after {step} had restored that; only a later restore has brought them back"
                ));
            }
            let recovered = one.recovered.filter(|_| one.is_own)?;
            let positions = recovered.consumers.iter().filter_map(|(name, state)| {
                let what = self.find_wrong_position(&one, self.state.consumers.get(name.as_str())?, state)?;
                Some(format!("consumer {name} {what}"))
            });
            let all = Vec::from_iter(recovered.differences.iter().cloned().chain(positions));
            (!all.is_empty()).then(|| {
                format!(
                    "it was not as intended after {step} had restored backup `{backup}`, and a later restore has hidden that: {}",
                    all.join("; ")
                )
            })
        });
        mistake.into_iter().for_each(|text| out.not_checked(&text));
    }

    /// Returns the messages that a backup which began at an event has to have.
    fn saved_at(&self, backup: EventNumber) -> impl Iterator<Item = &AckedMessage<'a>> + Clone {
        self.stream.acknowledged.iter().filter(move |one| {
            one.acked_event < backup
                && one.has_new_sequence()
                && self.state.lives.state_at(Write::of(one), backup) == ExpectedState::Stored
        })
    }

    fn lacks_messages(&self, recovery: &EarlierRecovery<'_>) -> bool {
        let (stream, restore, end) = (self.stream, recovery.restore, recovery.end);
        let backup = stream.backups.get(restore.backup);
        let Some(backup) = backup.filter(|one| one.event <= restore.start) else {
            return false;
        };
        let (until, next) = (recovery.until(), recovery.next);
        let is_gone = |from: EventNumber, to| {
            stream
                .timeline
                .absences()
                .any(|event| (from..=to).contains(&event))
        };
        let Some(listing) = recovery.listing else {
            let mut seen = stream.timeline.listings().map(|listing| listing.requested);
            let since = seen.rfind(|event| *event < until).unwrap_or(0);
            let since = since.max(backup.event);
            let is_restored = stream.restores.iter().any(|one| {
                (since..=end).contains(&one.end.unwrap_or(one.start))
                    && one.evidence() != RestoreEvidence::Omitted
            });
            return recovery.disaster.is_some() && !is_restored && is_gone(since, end);
        };
        let inventory = listing.inventory;
        let is_due = recovery.is_own
            || recovery.disaster.is_some()
            || is_gone(listing.received, next.end.unwrap_or(next.start));
        let saved = self.saved_at(backup.event);
        let last = saved.clone().map(|one| one.sequence).max().unwrap_or(0);
        let mut new = (stream.acknowledged.iter()).filter(|one| {
            end <= one.sent_event && one.acked_event < until && one.has_new_sequence()
        });
        let keeps_all = !self.stream_rules.retention.removes_messages()
            && !stream.has_markers()
            && stream.purges.is_empty()
            && stream.deletions.is_empty()
            && stream.removals.requests().next().is_none();
        is_due
            && (inventory.last_sequence < last
                || new.any(|one| one.sequence <= last)
                || (keeps_all && saved.clone().any(|one| inventory.lacks(one.sequence))))
    }

    /// Describes a consumer that had passed messages which no client had received, or was before its acknowledgements.
    fn find_wrong_position(
        &self,
        recovery: &EarlierRecovery<'_>,
        consumer: &Consumer<'a>,
        state: &ConsumerState,
    ) -> Option<String> {
        let inventory = recovery.listing?.inventory;
        let backup = self.stream.backups.get(recovery.restore.backup)?;
        let stored = self.saved_at(backup.event).filter(|one| {
            (state.first_sequence..=inventory.last_sequence).contains(&one.sequence)
                && !inventory.lacks(one.sequence)
                && consumer.keeps(one, Some(one.sequence))
                && consumer.wants(&self.stream.subject_of(one), || Some(one.sent_event))
        });
        let restore =
            (consumer.restores.iter()).find(|one| Some(one.end) == recovery.restore.end)?;
        let floor = restore.position.ack_floor.stream;
        if !self.index.allows_repeats
            && (stored.clone()).any(|one| state.delivered < one.sequence && one.sequence <= floor)
        {
            return Some(format!(
                "had acknowledged up to sequence {floor}, and started before that again"
            ));
        }
        let deliveries = consumer.deliveries.iter();
        let earlier = deliveries.filter(|one| one.event < recovery.next.start);
        let received = BTreeSet::from_iter(earlier.map(|one| one.key));
        let open = stored.filter(|one| !received.contains(&one.key));
        let open = Vec::from_iter(open.map(|one| one.sequence));
        let is_recorded = !consumer.is_unrecorded()
            && !self.index.apps.has_gaps
            && !self
                .stream
                .settings
                .initial_positions
                .contains_key(consumer.name)
            && consumer.attempts().is_none();
        let first = open
            .iter()
            .min()
            .filter(|first| **first <= state.delivered)?;
        (is_recorded && state.backlog < open.len() as u64)
            .then(|| format!("had passed message {first}, which no client had received"))
    }
}

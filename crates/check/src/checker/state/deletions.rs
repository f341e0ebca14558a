//! Which messages the purges and deletions of steps and applications have removed.

use super::lives::{ExpectedState, Write};
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber, Restore};
use crate::history::{AppRemoval, Event};
use crate::model::matches;

impl StreamCheck<'_> {
    /// Returns the expected state of an acknowledged message at the end of the drill.
    pub(crate) fn expected_state(&self, message: &AckedMessage<'_>) -> ExpectedState {
        self.expected_state_at(message, EventNumber::MAX)
    }

    pub(crate) fn expected_state_at(
        &self,
        message: &AckedMessage<'_>,
        event: EventNumber,
    ) -> ExpectedState {
        if self.stream.is_deleted() {
            return ExpectedState::Deleted;
        }
        let state = self.state.lives.state_at(Write::of(message), event);
        match self
            .deletion_of(message)
            .filter(|deletion| *deletion < event)
        {
            None => state,
            Some(deletion) if state == ExpectedState::Lost || self.must_undo(deletion) => state,
            Some(deletion) if self.can_undo(deletion) => ExpectedState::Any,
            Some(_) => ExpectedState::Deleted,
        }
    }

    /// Returns the last confirmed purge or deletion that includes a message.
    pub(crate) fn deletion_of(&self, message: &AckedMessage<'_>) -> Option<EventNumber> {
        let (stream, sequence) = (self.stream, message.sequence);
        let purges = stream.purges.iter().filter(|(_, kept)| sequence < *kept);
        let deletions =
            (stream.deletions.iter()).filter(|(_, all)| all.binary_search(&sequence).is_ok());
        let events = (purges.map(|(event, _)| *event)).chain(deletions.map(|(event, _)| *event));
        let events = events.chain(self.deletion_by_app(message));
        let includes = |event: &EventNumber| {
            let numbering = self.state.lives.numbering_at(Write::of(message), *event);
            message.sent_event < *event && numbering == ExpectedState::Stored
        };
        events.filter(includes).max()
    }

    fn deletion_by_app(&self, message: &AckedMessage<'_>) -> Option<EventNumber> {
        if self.stream.removals.is_empty() || !message.has_new_sequence() {
            return None;
        }
        let restart = self.state.lives.restart_after(message);
        let subject = self.stream.subject_of(message);
        let removals = (self.stream.removals).including(Some(message.sequence), &subject);
        let certain = removals.filter(|(event, one)| {
            Some(message.acked_at_us) < one.certain_until_us
                && restart.is_none_or(|own| *event < own.event)
        });
        certain.map(|(event, _)| event).min()
    }

    /// Whether the last restore undoes a deletion, because its point is from before all steps that delete.
    fn must_undo(&self, deletion: EventNumber) -> bool {
        let stream = self.stream;
        let restore =
            (stream.restores.last()).filter(|one| one.end.is_some() && deletion < one.start);
        let backup = restore.and_then(|restore| stream.backups.get(restore.backup));
        let Some(point) =
            backup.filter(|backup| backup.is_point && backup.complete_before.is_some())
        else {
            return false;
        };
        let purges = stream.purges.iter().map(|(event, _)| *event);
        let first = (purges.chain(stream.deletions.iter().map(|(event, _)| *event))).min();
        let mut earlier = self.index.events[..first.unwrap_or(0)].iter();
        let step = earlier.rposition(|timed| matches!(timed.event, Event::StepStarted { .. }));
        step > Some(point.event) && stream.uncertain_deletions.is_empty()
    }

    /// Whether a later restore, disk rollback or power failure can bring deleted messages back.
    pub(crate) fn can_undo(&self, deletion: EventNumber) -> bool {
        // The backup of another program has to have what was deleted before it began.
        let is_saved = |restore: &&Restore<'_>| {
            let began =
                (self.stream.backups.get(restore.backup)).and_then(|one| one.complete_before);
            (restore.outside.as_ref()).is_some_and(|own| Some(deletion) < began.or(own.saved))
        };
        let restore = self.stream.restores.iter().rfind(|one| !is_saved(one));
        restore
            .map(|one| one.start)
            .max(self.index.rollback.map(|(event, _)| event))
            > Some(deletion)
            || self.state.lives.is_rolled_back(deletion, EventNumber::MAX)
    }

    /// Whether a request whose effect is unknown includes a message, which has this sequence and subject here: that of an
    /// application, or one of a step that got no response. Only requests before `until` count.
    pub(crate) fn is_removed(
        &self,
        message: &AckedMessage<'_>,
        (sequence, subject): (Option<u64>, &str),
        until: EventNumber,
    ) -> bool {
        let is_timely = |event: EventNumber| message.sent_event < event && event < until;
        let mut of_steps = self.stream.uncertain_deletions.iter();
        let mut of_apps = self.stream.removals.including(sequence, subject);
        of_steps
            .any(|(event, all)| is_timely(*event) && sequence.is_some_and(|own| all.contains(&own)))
            || of_apps.any(|(event, removal)| {
                is_timely(event)
                    && self.has_effect(event, removal)
                    && !self.is_spared(message, event, removal)
            })
    }

    /// Whether a purge with `keep` had to keep a message, because too few can have been newer.
    fn is_spared(
        &self,
        message: &AckedMessage<'_>,
        event: EventNumber,
        purge: &AppRemoval,
    ) -> bool {
        let has_copies = self.stream.settings.upstreams > 0 || self.upstreams().next().is_some();
        let Some(keep) = purge.keep.filter(|_| !has_copies) else {
            return false;
        };
        let (stream, unknown) = (self.stream, self.index.apps.unknown.values().sum::<u64>());
        let unseen = unknown + stream.unknown.len() as u64 + self.state.foreign;
        let position = |event| (stream.acknowledged).partition_point(|one| one.acked_event < event);
        let (earlier, later) = stream.acknowledged.split_at(position(event));
        let all = earlier[position(message.sent_event)..]
            .iter()
            .rev()
            .chain(later);
        let newer = all.filter(|one| {
            one.sent_event < event
                && one.sequence > message.sequence
                && (purge.filter.as_deref()).is_none_or(|own| matches(own, &stream.subject_of(one)))
        });
        let needed = usize::try_from(keep.saturating_sub(unseen)).unwrap_or(usize::MAX);
        newer.take(needed).count() < needed
    }

    /// A rollup replaces messages by its own. If a restore has lost that, it has to bring them back.
    fn has_effect(&self, event: EventNumber, removal: &AppRemoval) -> bool {
        let all = &self.stream.acknowledged;
        let mut later = all[all.partition_point(|one| one.acked_event < event)..].iter();
        !removal.is_rollup
            || (later.find(|one| one.sequence.checked_sub(1) == Some(removal.last))).is_none_or(
                |own| self.state.lives.state(own) == ExpectedState::Stored || self.is_kept(own.key),
            )
    }
}

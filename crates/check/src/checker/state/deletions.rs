//! Which messages the purges and deletions of steps and applications have removed.

use super::lives::{ExpectedState, Write};
use super::moments::Moment;
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber, Restore};
use crate::history::AppRemoval;
use crate::model::matches;
use lifeboat_model::internal::config::StreamConfig;

impl<'a> StreamCheck<'a> {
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
            Some(_) if state == ExpectedState::Lost => state,
            Some(deletion) if self.can_undo(deletion) || self.can_copy_back(deletion) => {
                ExpectedState::Any
            }
            Some(_) => ExpectedState::Deleted,
        }
    }

    /// Whether an application has made the stream a copy after a deletion. A failback does that, and the former standby then
    /// returns the deleted messages.
    fn can_copy_back(&self, deletion: EventNumber) -> bool {
        let mut requests = self.stream.requests.iter();
        requests.any(|(event, config)| *event > deletion && StreamConfig::of(*config).is_copy())
    }

    /// Returns the last confirmed purge or deletion that includes a message, and that no restore has to undo.
    pub(crate) fn deletion_of(&self, message: &AckedMessage<'_>) -> Option<EventNumber> {
        let events = self
            .deletions_by_steps(message)
            .filter(|event| !self.must_undo(*event))
            .chain(self.deletion_by_app(message));
        let includes = |event: &EventNumber| {
            let numbering = self.state.lives.numbering_at(Write::of(message), *event);
            message.sent_event < *event && numbering == ExpectedState::Stored
        };
        events.filter(includes).max()
    }

    /// Whether a step has purged or deleted a message before an event.
    pub(super) fn may_be_purged(&self, message: &AckedMessage<'_>, until: EventNumber) -> bool {
        (self.deletions_by_steps(message)).any(|event| message.sent_event < event && event < until)
    }

    /// Returns the purges and deletions of steps that include the sequence of a message.
    fn deletions_by_steps(&self, message: &AckedMessage<'_>) -> impl Iterator<Item = EventNumber> {
        let (stream, sequence) = (self.stream, message.sequence);
        let purges = (stream.purges.iter()).filter(move |(_, kept)| sequence < *kept);
        let deletions =
            (stream.deletions.iter()).filter(move |(_, all)| all.binary_search(&sequence).is_ok());
        (purges.map(|(event, _)| *event)).chain(deletions.map(|(event, _)| *event))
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
                && one.keep.is_none_or(|keep| {
                    // A message that is stored in the end had not been removed before.
                    let had = |own: &AckedMessage<'_>| {
                        Some(own.acked_at_us) < one.certain_until_us
                            && self.state.stored.contains(&own.key)
                    };
                    self.has_newer(message, *event, one, keep, had)
                })
        });
        certain.map(|(event, _)| event).min()
    }

    /// Whether the last restore has to undo the deletion of a step, because its backup had ended before that step.
    fn must_undo(&self, deletion: EventNumber) -> bool {
        let stream = self.stream;
        let restore =
            (stream.restores.last()).filter(|one| one.end.is_some() && deletion < one.start);
        let backup = restore.and_then(|restore| stream.backups.get(restore.backup));
        let end = backup.and_then(|backup| match backup.is_point {
            true => backup.complete_before.map(|_| backup.event),
            // If only the servers announced it, a later one can have been restored.
            false => backup
                .end
                .or(stream.other_backup.is_none().then_some(backup.event)),
        });
        let step = (self.index.step_starts.iter()).rfind(|start| **start < deletion);
        end.zip(step).is_some_and(|(end, step)| end < *step)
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
    /// application, or one of a step that got no response. Only requests before a moment count.
    pub(crate) fn is_removed(
        &self,
        message: &AckedMessage<'_>,
        sequence: Option<u64>,
        subject: &str,
        moment: Moment<'_>,
    ) -> bool {
        let (until, is_open) = (moment.until, moment.has_open_requests);
        let until_us = self.index.events.get(until).map(|timed| timed.at_us);
        // A request is recorded with its response, or long after it if there is none.
        let is_timely = |event: EventNumber, sent_us: Option<u64>| {
            message.sent_event < event && (event < until || is_open && sent_us <= until_us)
        };
        let mut of_steps = self.stream.uncertain_deletions.iter();
        let mut of_apps = self.stream.removals.including(sequence, subject);
        of_steps.any(|(event, all)| {
            is_timely(*event, None) && sequence.is_some_and(|own| all.contains(&own))
        }) || of_apps.any(|(event, removal)| {
            // A rollup replaces messages by its own. If a restore has lost that, it has to bring them back.
            let rollup = self.rollup_of(event, removal);
            is_timely(
                event,
                rollup
                    .map(|own| own.sent_at_us)
                    .or(removal.certain_until_us),
            ) && rollup.is_none_or(|own| {
                self.state.lives.state(own) == ExpectedState::Stored || self.is_kept(own.key)
            }) && !self.is_spared(message, event, removal)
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
        purge.keep.filter(|_| !has_copies).is_some_and(|keep| {
            let unknown =
                self.index.apps.unknown.values().sum::<u64>() + self.stream.unknown.len() as u64;
            let needed = keep.saturating_sub(unknown + self.state.unrecorded);
            !self.has_newer(message, event, purge, needed, |_| true)
        })
    }

    /// Whether a purge selects a number of newer messages that were sent before its response, and meet a condition.
    fn has_newer(
        &self,
        message: &AckedMessage<'_>,
        event: EventNumber,
        purge: &AppRemoval,
        number: u64,
        counts: impl Fn(&AckedMessage<'_>) -> bool,
    ) -> bool {
        let stream = self.stream;
        let position = |event| (stream.acknowledged).partition_point(|one| one.acked_event < event);
        let (earlier, later) = stream.acknowledged.split_at(position(event));
        let earlier = earlier
            .get(position(message.sent_event)..)
            .unwrap_or_default();
        let newer = earlier.iter().rev().chain(later).filter(|one| {
            one.sent_event < event
                && one.sequence > message.sequence
                && (purge.filter.as_deref()).is_none_or(|own| matches(own, &stream.subject_of(one)))
                && counts(one)
        });
        let number = usize::try_from(number).unwrap_or(usize::MAX);
        newer.take(number).count() == number
    }

    /// Returns the message that has replaced the removed ones.
    fn rollup_of(&self, event: EventNumber, removal: &AppRemoval) -> Option<&AckedMessage<'a>> {
        let all = removal.is_rollup.then_some(&self.stream.acknowledged)?;
        let mut later = all[all.partition_point(|one| one.acked_event < event)..].iter();
        later.find(|one| one.sequence.checked_sub(1) == Some(removal.last))
    }
}

//! The expected state of each acknowledged message: stored, lost by the faults of the drill, or deleted by one of
//! its steps.

use super::index::{AckedMessage, Backup, EventNumber, HistoryIndex, Restore, StreamIndex};
use super::stream_check::StreamCheck;
use crate::history::{Event, LossScope};

/// The expected state of an acknowledged message at the end of a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExpectedState {
    /// All replicas store the message.
    Stored,
    /// The message is lost, as the scenario expects.
    Lost,
    /// A step purged or deleted the message, so no replica stores it.
    Deleted,
    /// The message was published, or deleted, while its expected state changed. It can be stored or not.
    Any,
}

/// A disk rollback, with the events that started and finished its snapshot.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rollback {
    pub(super) snapshot_start: EventNumber,
    pub(super) snapshot_end: EventNumber,
    pub(super) start: EventNumber,
}

impl Rollback {
    /// Whether the disk no longer has what it stored at this event.
    fn undoes(self, event: EventNumber) -> bool {
        (self.snapshot_start..self.start).contains(&event)
    }
}

impl StreamCheck<'_> {
    /// Whether a loss that the scenario expects, and that began before `until`, may have undone what a client requested and
    /// had confirmed at these events.
    pub(super) fn may_be_undone(
        &self,
        (sent, confirmed): (EventNumber, EventNumber),
        until: EventNumber,
    ) -> bool {
        match self.rules.lost {
            LossScope::AfterCopy => (self.index.last_rollback())
                .is_some_and(|rollback| rollback.undoes(confirmed) && rollback.start < until),
            LossScope::Unsynced => self.index.power.may_lose((sent, confirmed), until),
            LossScope::Nothing | LossScope::AfterBackup | LossScope::BeforeFault => false,
        }
    }

    /// Returns the expected state of an acknowledged message.
    pub(super) fn expected_state(&self, message: &AckedMessage<'_>) -> ExpectedState {
        if self.stream.is_deleted() {
            return ExpectedState::Deleted;
        }
        let state = self.state_after_faults(message);
        match self.stream.deletion_of(message) {
            None if state == ExpectedState::Stored && self.stream.may_be_deleted(message) => {
                ExpectedState::Any
            }
            None => state,
            Some(_) if state == ExpectedState::Lost => state,
            Some(deletion) if self.must_undo_deletion(deletion) => state,
            Some(deletion) if self.can_undo_deletion(deletion) => ExpectedState::Any,
            Some(_) => ExpectedState::Deleted,
        }
    }

    /// Whether the last restore undoes a deletion, because its point is from before all steps that delete.
    fn must_undo_deletion(&self, deletion: EventNumber) -> bool {
        let stream = self.stream;
        let restore = stream
            .restores
            .last()
            .filter(|restore| restore.end.is_some() && deletion < restore.start);
        let point = restore.and_then(|restore| stream.backup_of(restore));
        let Some(point) = point.filter(|backup| backup.complete_before.is_some()) else {
            return false;
        };
        let purges = stream.purges.iter().map(|(event, _)| *event);
        let first = purges
            .chain(stream.deletions.iter().map(|(event, _)| *event))
            .min();
        let mut earlier = self.index.events[..first.unwrap_or(0)].iter();
        let step = earlier.rposition(|timed| matches!(timed.event, Event::StepStarted { .. }));
        step > Some(point.event) && stream.uncertain_deletions.is_empty()
    }

    /// Whether a later restore, disk rollback or power failure can bring deleted messages back.
    pub(super) fn can_undo_deletion(&self, deletion: EventNumber) -> bool {
        let rollback = self.index.rollback.map(|(event, _)| event);
        let undone_by = [self.stream.restore_start(), rollback];
        let mut events = undone_by.into_iter().flatten();
        // A deletion is recorded after its confirmation.
        events.any(|event| event > deletion)
            || self.may_be_undone((deletion, deletion), EventNumber::MAX)
    }

    /// Returns the expected state of a message without the deletions of steps.
    pub(super) fn state_after_faults(&self, message: &AckedMessage<'_>) -> ExpectedState {
        match (self.rules.lost, self.index.faults.last()) {
            (LossScope::Nothing, _) | (LossScope::BeforeFault, None) => ExpectedState::Stored,
            (LossScope::BeforeFault, Some(fault)) => {
                if message.acked_event < fault.start_event {
                    ExpectedState::Lost
                } else if fault.end_event.is_none_or(|end| message.sent_event < end) {
                    ExpectedState::Any
                } else {
                    ExpectedState::Stored
                }
            }
            (LossScope::Unsynced, _) => {
                let events = (message.sent_event, message.acked_event);
                match self.may_be_undone(events, EventNumber::MAX) {
                    true => ExpectedState::Any,
                    false => ExpectedState::Stored,
                }
            }
            (LossScope::AfterBackup, _) => self.state_after_restore(message),
            (LossScope::AfterCopy, _) => self
                .index
                .state_after_rollback(message.sent_event, message.acked_event),
        }
    }

    fn state_after_restore(&self, message: &AckedMessage<'_>) -> ExpectedState {
        let stream = self.stream;
        let Some((last, earlier)) = stream.restores.split_last() else {
            return ExpectedState::Stored;
        };
        let Some(backup) = stream.backup_of(last) else {
            return ExpectedState::Stored;
        };
        // An earlier restore may have removed the message before the last backup began.
        let is_kept_by = |restore: &Restore<'_>| {
            let is_later = restore.end.is_some_and(|end| message.sent_event > end);
            let backup = stream.backup_of(restore);
            let is_in_backup = backup.is_some_and(|backup| {
                message.sequence <= backup.last_sequence && message.acked_event < restore.start
            });
            is_later || is_in_backup
        };
        if !earlier.iter().all(is_kept_by) {
            return ExpectedState::Any;
        }
        let restore_start = last.start;
        let deletion = stream.delete_event.filter(|event| *event > backup.event);
        let old_stream_end = deletion.unwrap_or(restore_start);
        // Without a deletion, the restore replaces the old stream, which accepts messages until the restore has
        // finished.
        let new_stream_start = match deletion {
            Some(_) => restore_start,
            None => last.end.unwrap_or(EventNumber::MAX),
        };
        // A fault can end the stream that was backed up. Until it is deleted, an empty stream of the same name can
        // accept messages. Their sequences must not be compared with those of the backup.
        let mut faults = self.index.faults.iter();
        let fault = faults.find(|fault| fault.start_event > backup.event);
        let fault_end = fault.and_then(|fault| fault.end_event);
        let original_end = fault_end.map_or(old_stream_end, |end| end.min(old_stream_end));
        let is_in_backup = message.sequence <= backup.last_sequence;
        let is_due = (backup.complete_before).is_some_and(|event| message.acked_event < event);
        if (is_in_backup || is_due) && message.acked_event < original_end {
            ExpectedState::Stored
        } else if last.outside.is_some() {
            // The backup of another program may have more than it must.
            let is_restored = last.end.is_some_and(|end| message.sent_event >= end);
            match is_restored || message.acked_event < backup.event {
                true => ExpectedState::Stored,
                false => ExpectedState::Any,
            }
        } else if message.acked_event < old_stream_end {
            ExpectedState::Lost
        } else if message.sent_event < new_stream_start {
            ExpectedState::Any
        } else {
            ExpectedState::Stored
        }
    }
}

impl HistoryIndex<'_> {
    /// Returns the expected state of what was sent and acknowledged at these events. A rolled back disk has everything from
    /// before the snapshot, and nothing from between the snapshot and the rollback.
    pub(super) fn state_after_rollback(
        &self,
        sent: EventNumber,
        acked: EventNumber,
    ) -> ExpectedState {
        let Some(rollback) = self.last_rollback() else {
            return ExpectedState::Stored;
        };
        if acked < rollback.snapshot_start || sent > rollback.start {
            ExpectedState::Stored
        } else if sent > rollback.snapshot_end && acked < rollback.start {
            ExpectedState::Lost
        } else {
            ExpectedState::Any
        }
    }

    /// Returns the last disk rollback, if its snapshot was completed.
    pub(super) fn last_rollback(&self) -> Option<Rollback> {
        let (start, snapshot) = self.rollback?;
        let (snapshot_start, snapshot_end) = self.snapshots.get(snapshot).copied()?;
        Some(Rollback {
            snapshot_start,
            snapshot_end: snapshot_end?,
            start,
        })
    }
}

impl<'a> StreamIndex<'a> {
    /// Returns the event that started the last restore.
    pub(crate) fn restore_start(&self) -> Option<EventNumber> {
        self.restores.last().map(|restore| restore.start)
    }

    /// Returns the backup of a restore.
    pub(crate) fn backup_of(&self, restore: &Restore<'a>) -> Option<Backup<'a>> {
        let mut backup = self.backups.get(restore.backup).copied()?;
        if let Some(outside) = &restore.outside {
            backup.last_sequence = backup.last_sequence.max(outside.last_sequence);
        }
        Some(backup)
    }

    /// Returns the backup from which the stream was restored last.
    pub(crate) fn restored_backup(&self) -> Option<Backup<'a>> {
        self.backup_of(self.restores.last()?)
    }

    /// Whether a step purged the stream or deleted messages, or tried to.
    pub(super) fn has_deletions(&self) -> bool {
        let is_confirmed = !self.purges.is_empty() || !self.deletions.is_empty();
        is_confirmed || !self.uncertain_deletions.is_empty()
    }

    /// Whether a purge or deletion without a response includes a message.
    pub(super) fn may_be_deleted(&self, message: &AckedMessage<'_>) -> bool {
        let mut deletions = self.uncertain_deletions.iter();
        deletions.any(|(event, sequences)| {
            message.sent_event < *event && sequences.contains(&message.sequence)
        })
    }

    /// Returns the last purge or deletion that includes a message.
    pub(super) fn deletion_of(&self, message: &AckedMessage<'_>) -> Option<EventNumber> {
        // A restored stream has the messages of its backup at the same sequences.
        let was_restored_before = |deletion: EventNumber| {
            self.restores.iter().any(|restore| {
                let backup = self.backup_of(restore);
                message.acked_event < restore.start
                    && restore.start < deletion
                    && backup.is_some_and(|backup| message.sequence <= backup.last_sequence)
            })
        };
        let includes_message = |deletion: EventNumber| {
            // A stream that was created again under the same name reuses the sequences for other messages.
            let recreations = [self.delete_event, self.restore_start()];
            let mut recreations = recreations.into_iter().flatten();
            let is_other_stream = recreations
                .any(|recreation| message.acked_event < recreation && recreation < deletion);
            message.sent_event < deletion && (!is_other_stream || was_restored_before(deletion))
        };
        let sequence = message.sequence;
        let purges = self.purges.iter();
        let purges =
            purges.filter(|(event, first_kept)| sequence < *first_kept && includes_message(*event));
        let deletions = self.deletions.iter().filter(|(event, sequences)| {
            sequences.binary_search(&sequence).is_ok() && includes_message(*event)
        });
        let purges = purges.map(|(event, _)| *event);
        purges.chain(deletions.map(|(event, _)| *event)).max()
    }
}

//! Plans what happens to the messages that a replaced stream has gained since its backup.

use super::existing_content::{ExistingContent, SavedContent};
use super::restore_plan::{Action, RestorePlan};
use super::stream_backup::StreamBackup;
use super::target_account::TargetAccount;
use crate::backup::options::NewerMessages;
use crate::backup::restore_marker::has_marker;
use crate::backup::subject_guard::{placeholder_of, saved_directories};
use crate::continuity::first_time_ns;
use crate::jetstream::{Connection, StreamInfo};
use lifeboat_archive::Sequences;
use lifeboat_archive::model::count;

/// The messages of an existing stream that are younger than a backup.
struct NewerRange {
    first_sequence: u64,
    messages: u64,
    /// If not, a rollback can have put further ones at earlier sequences.
    is_complete: bool,
}

impl RestorePlan {
    pub(super) async fn plan_newer_messages(
        &mut self,
        target: &TargetAccount,
        backup: &StreamBackup,
    ) {
        let existing = target.stream(&self.stream);
        if let Some(placeholder) = target.stream(&placeholder_of(&self.stream)) {
            self.newer.saved_streams = saved_directories(&placeholder.config);
        }
        // A mirror copies them again.
        self.newer.keeps_messages =
            target.newer_messages == NewerMessages::Keep && !self.settings().is_mirror();
        if self.newer.keeps_messages {
            self.check_saved_streams(existing);
        }

        let Some(existing) = existing.filter(|_| self.action == Action::Replace) else {
            return;
        };
        if self.newer.keeps_messages && !self.settings().has_sources() {
            let content = ExistingContent::of(existing, SavedContent::of_archive(backup));
            if matches!(content, ExistingContent::Plausible | ExistingContent::Empty) {
                self.newer.kept_end = existing.state.last_seq;
            }
        }
        if let Some(range) = find_newer(&target.connection, existing, backup).await {
            let note = self.describe_newer(&range, existing.state.last_seq);
            self.newer.forecast = Some(note.clone());
            self.notes.push(note);
        }
    }

    /// After a killed replacement, only a directory can have the newer messages.
    fn check_saved_streams(&mut self, existing: Option<&StreamInfo>) {
        let directories = &self.newer.saved_streams;
        let was_deleted = existing.is_none_or(|info| has_marker(&info.config));
        if let Some(first) = directories.first()
            && was_deleted
            && !directories.iter().any(|path| path.is_dir())
        {
            self.obstacles.push(format!(
                "a killed replacement has saved its newer messages to {}, which this machine lacks; copy that directory here, or leave out --keep-newer",
                first.display()
            ));
        }
    }

    fn describe_newer(&self, range: &NewerRange, last_sequence: u64) -> String {
        let messages = count(range.messages, "newer message");
        let first = range.first_sequence;
        if self.newer.keeps_messages {
            return format!(
                "the restore keeps the {messages} of the existing stream; consumers continue at their positions in the backup, so they receive those again"
            );
        }
        let rollback = match range.is_complete {
            true => "",
            false => ", and earlier ones too if the stream was rolled back since the backup",
        };
        let remedy = match self.settings().is_mirror() {
            true => "",
            false => "; --keep-newer keeps them",
        };
        format!(
            "the existing stream is ahead of the backup by {messages}; the replacement leaves its sequences {first} to {last_sequence} only in the directory where that stream is saved{rollback}{remedy}"
        )
    }
}

/// After a wipe or a rollback, sequences are used again, so only the times show which messages are new.
async fn find_newer(
    connection: &Connection,
    existing: &StreamInfo,
    backup: &StreamBackup,
) -> Option<NewerRange> {
    let (stream, state) = (existing.name(), existing.state);
    if state.messages == 0 {
        return None;
    }
    let end_ns = backup.last_time_ns().max(backup.scan.last_time_ns);
    let end_ns = end_ns.or(backup.taken_at_ns());
    if end_ns.is_some() && first_time_ns(existing) > end_ns {
        return Some(NewerRange {
            first_sequence: state.first_seq,
            messages: state.messages,
            is_complete: true,
        });
    }

    let reader = connection.guarded(existing).await;
    let first_newer = match end_ns {
        Some(end_ns) => reader
            .message_since(stream, end_ns.saturating_add(1))
            .await
            .ok(),
        None => None,
    };
    let first_sequence = match &first_newer {
        Some(message) => message.as_ref()?.sequence,
        None => state.first_seq.max(backup.scan.last_sequence + 1),
    };
    let mut sequences = Sequences::new();
    sequences.insert_range(first_sequence..=state.last_seq);
    let mut messages = sequences.len().min(state.messages);
    if state.has_gaps() && messages > 0 {
        let stored = connection.stored_among(stream, sequences, u64::MAX).await;
        messages = stored.map_or(messages, |stored| stored.len());
    }
    (messages > 0).then_some(NewerRange {
        first_sequence,
        messages,
        is_complete: first_newer.is_some(),
    })
}

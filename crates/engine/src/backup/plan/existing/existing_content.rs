//! Shows whether an existing stream can stand in for its backup. A lost stream returns empty, or a service creates it again,
//! so its name proves nothing.

use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_model::internal::{RemovalRules, copy_configs, count, parse_time_ns};

use crate::backup::stream_backup::StreamBackup;
use crate::continuity::first_time_ns;
use lifeboat_client::internal::StreamInfo;

/// What a backup has of a stream.
#[derive(Clone, Copy)]
pub(crate) struct SavedContent {
    messages: u64,
    last_sequence: u64,
    last_time_ns: Option<i64>,
}

impl SavedContent {
    /// Needs only `backup.json`, and not the archive.
    pub(crate) fn of_files(backup: &BackupFiles) -> Self {
        let state = backup.state().unwrap_or_default();
        Self {
            messages: state.messages,
            last_sequence: state.last_seq,
            last_time_ns: parse_time_ns(&state.last_ts),
        }
    }

    pub(crate) fn of_archive(backup: &StreamBackup) -> Self {
        Self {
            messages: backup.scan.live.len(),
            last_sequence: backup.scan.last_sequence,
            last_time_ns: backup.last_time_ns().max(backup.scan.last_time_ns),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExistingContent {
    /// Its numbers show no loss.
    Plausible,
    Empty,
    /// It has messages, but ends before the backup.
    Behind,
    /// A sequence of the backup has a message that is newer than the backup.
    BegunAgain,
}

impl ExistingContent {
    pub(crate) fn of(stream: &StreamInfo, saved: SavedContent) -> Self {
        let config = stream.config.as_object().cloned().unwrap_or_default();
        let is_behind = stream.state.last_seq < saved.last_sequence;
        // A queue whose workers have finished is empty too, but keeps its last sequence.
        let can_drain = RemovalRules::of(&config).can_drain();
        let can_catch_up = copy_configs(&config).next().is_some();
        let reuses_sequence = stream.state.first_seq <= saved.last_sequence
            && saved
                .last_time_ns
                .is_some_and(|end| end > 0 && first_time_ns(stream) > Some(end));

        match stream.state.messages {
            0 if is_behind || (saved.messages > 0 && !can_drain) => Self::Empty,
            1.. if reuses_sequence && !can_catch_up => Self::BegunAgain,
            1.. if is_behind && !can_catch_up => Self::Behind,
            _ => Self::Plausible,
        }
    }
}

/// Describes what is missing if a restore keeps the stream.
pub(crate) fn describe_kept(stream: &StreamInfo, saved: SavedContent) -> Option<String> {
    let messages = count(saved.messages, "message");
    match ExistingContent::of(stream, saved) {
        _ if saved.messages == 0 => None,
        ExistingContent::Plausible => None,
        ExistingContent::Empty => Some(format!(
            "it exists, but is empty, and its backup has {messages}; use `restore account --replace-empty`, or replace this stream"
        )),
        ExistingContent::BegunAgain => Some(format!(
            "it exists, but has started again from sequence 1, without the {messages} of its backup; --if-exists replace for this stream saves its \
             new messages, and restores the old ones"
        )),
        ExistingContent::Behind => Some(format!(
            "it exists, but ends at sequence {}, and its backup has {messages} up to sequence {}; to go back to the backup, \
             restore this stream with --if-exists replace",
            stream.state.last_seq, saved.last_sequence
        )),
    }
}

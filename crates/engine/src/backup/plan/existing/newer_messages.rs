//! Says what a replacement takes from the existing stream when it goes back to the backup.

use serde_json::Value;

use crate::backup::overrides::Overrides;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::restore_marker::has_marker;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::first_of;
use crate::continuity::first_time_ns;
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_model::internal::config::Change;
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{Sequences, count, stream_differences};

/// The messages of an existing stream that are younger than a backup.
struct NewerRange {
    first_sequence: u64,
    messages: u64,
    /// If not, a rollback can have put further ones at earlier sequences.
    is_complete: bool,
}

impl RestorePlan {
    /// [`Self::check_replacement`] names the consumers that leave.
    pub(crate) async fn note_rollback(&mut self, target: &TargetAccount, backup: &StreamBackup) {
        let Some(existing) = target.stream(&self.stream) else {
            return;
        };
        if let Some(range) = find_newer(&target.connection, existing, backup).await {
            let note = self.describe_newer(&range, existing.state.last_seq);
            self.findings.add(topics::REPLACEMENT, note);
        }
        self.findings
            .add_all(topics::REPLACEMENT, self.describe_lost_settings(existing));
    }

    fn describe_lost_settings(&self, existing: &StreamInfo) -> Option<String> {
        let live = existing
            .config
            .as_object()
            .filter(|_| !has_marker(&existing.config))?;
        let live = Overrides::default().apply(live).ok()?;
        let changes = stream_differences(&self.named_config(), &live);
        let describe = |change: &Change| {
            let old = describe_value(&change.old, live.get(&change.field));
            let new = describe_value(&change.new, self.config.get(&change.field));
            format!("{} {old} -> {new}", change.field)
        };
        let changes: Vec<_> = changes.iter().map(describe).collect();
        (!changes.is_empty()).then(|| {
            format!(
                "the replacement changes the settings of the existing stream: {}",
                first_of(changes)
            )
        })
    }

    fn describe_newer(&self, range: &NewerRange, last_sequence: u64) -> String {
        let messages = count(range.messages, "newer message");
        let first = range.first_sequence;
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

/// A [`Change`] has null in place of a default, such as one replica. The configuration has the `stated` value.
fn describe_value(compared: &Value, stated: Option<&Value>) -> String {
    match (compared, stated) {
        (Value::Null, None | Some(Value::Null | Value::Object(_))) => String::from("none"),
        (Value::Null, Some(value)) | (value, _) => value.to_string(),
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

//! The saved values that a stream lacks although nothing has replaced them.

use std::cmp::Reverse;

use super::last_values::{LastValues, ends_history};
use lifeboat_client::internal::{Connection, RequestError, StreamInfo};
use lifeboat_model::internal::continuity::KeyChanges;
use lifeboat_model::internal::{RemovalRules, Sequences};

/// The number of subjects after which the others are taken to lack values too, without requests.
const CONFIRMED_SUBJECTS: usize = 16;

/// The values and chunks of a backup that are gone.
#[derive(Default)]
pub(crate) struct Unreplaced {
    /// Those that need no confirmation.
    certain: KeyChanges,
    /// Those whose subjects have too few later ones. The snapshot of a busy bucket can lack some.
    short: Vec<(String, Sequences)>,
}

impl Unreplaced {
    pub(crate) fn add_needed(&mut self, gone: &Sequences) {
        self.certain.needed |= gone;
    }

    pub(crate) fn add_absent(&mut self, gone: Sequences) {
        self.certain.values.push(gone);
    }

    /// Adds the chunks that are gone with the absent objects.
    pub(crate) fn add_chunks(&mut self, saved: &LastValues, live: &Sequences) {
        self.certain.needed |= saved.chunks_behind(&self.certain.values) - live;
    }

    pub(crate) fn add_short(&mut self, subject: &str, gone: Sequences) {
        self.short.push((subject.to_owned(), gone));
    }

    /// Removes the values whose subjects have enough newer ones by now. After an error, it still has those that were not read.
    pub(crate) async fn confirm(
        &mut self,
        connection: &Connection,
        info: &StreamInfo,
    ) -> Result<(), RequestError> {
        if self.short.is_empty() {
            return Ok(());
        }
        let (connection, mut confirmed) = (connection.guarded(info).await, 0);
        // Limits can explain the oldest ones.
        self.short.sort_by_key(|(_, gone)| Reverse(gone.max()));
        for (subject, gone) in &mut self.short {
            if confirmed == CONFIRMED_SUBJECTS {
                break;
            } else if lacks_successors(&connection, info, subject).await? {
                confirmed += 1;
            } else {
                gone.clear();
            }
        }
        Ok(())
    }

    pub(crate) fn into_changes(self, is_complete: bool) -> KeyChanges {
        let mut changes = KeyChanges {
            is_complete,
            ..self.certain
        };
        changes
            .values
            .extend(self.short.into_iter().map(|(_, gone)| gone));
        changes
    }
}

/// Whether a subject has too few messages to have replaced an earlier one.
async fn lacks_successors(
    connection: &Connection,
    info: &StreamInfo,
    subject: &str,
) -> Result<bool, RequestError> {
    let (stream, config) = (info.name(), info.config.as_object());
    let history = config.and_then(|config| RemovalRules::of(config).limits.per_subject);
    let Some(first) = connection.first_message(stream, subject).await? else {
        return Ok(true);
    };
    if ends_history(&first.headers) {
        return Ok(false);
    }
    // No rollup has come before the count if its first message is still there afterwards.
    let messages = connection.count_subject(stream, subject).await?;
    let kept = connection.message_at(stream, first.sequence).await?;
    Ok(history.is_none_or(|history| messages < history) && kept.is_some())
}

//! A backup that a tally compares with the stream.

use super::result::SourceKind;
use lifeboat_archive::internal::offline::{MessageFilter, is_mirror};
use lifeboat_engine::internal::backup::{Result, StreamBackup, run_blocking};
use lifeboat_engine::internal::undo::Content;
use lifeboat_model::internal::Sequences;

pub(super) struct Source {
    pub(super) kind: SourceKind,
    pub(super) backup: StreamBackup,
    /// Whether the saved stream is a mirror.
    pub(super) is_mirror: bool,
    /// Those of its messages that the stream should have.
    pub(super) messages: Sequences,
}

impl Source {
    pub(super) fn whole(kind: SourceKind, backup: StreamBackup) -> Self {
        Self {
            kind,
            is_mirror: backup.config().is_ok_and(is_mirror),
            messages: backup.scan.live.clone(),
            backup,
        }
    }

    pub(super) async fn select(self, filter: MessageFilter) -> Result<Self> {
        run_blocking(move || {
            let (mut messages, mut room) = (Sequences::new(), filter.limit);
            self.content().for_each(|message| {
                if room > 0 && filter.matches(message) {
                    messages.insert(message.sequence);
                    room -= 1;
                }
            })?;
            Ok(Self { messages, ..self })
        })
        .await?
    }

    pub(super) fn content(&self) -> Content<'_> {
        Content::of(&self.backup).only(&self.messages)
    }
}

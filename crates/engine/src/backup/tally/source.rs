//! A backup that a tally compares with the stream.

use super::result::SourceKind;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::content::Content;
use lifeboat_archive::Sequences;

pub(super) struct Source {
    pub(super) kind: SourceKind,
    pub(super) backup: StreamBackup,
    /// Those of its messages that the stream should have.
    pub(super) messages: Sequences,
}

impl Source {
    pub(super) fn whole(kind: SourceKind, backup: StreamBackup) -> Self {
        Self {
            kind,
            messages: backup.scan.live.clone(),
            backup,
        }
    }

    pub(super) fn content(&self) -> Content<'_> {
        Content::of(&self.backup).only(&self.messages)
    }

    pub(super) fn is_mirror(&self) -> bool {
        matches!(self.kind, SourceKind::Mirror(_))
    }
}

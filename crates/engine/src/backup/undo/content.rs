//! Some messages of an archive.

use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::{Archive, Message, MessageTotals, Result};
use lifeboat_model::internal::Sequences;

#[derive(Clone, Copy)]
pub struct Content<'a> {
    pub archive: &'a Archive,
    pub messages: &'a Sequences,
}

impl<'a> Content<'a> {
    pub fn of(backup: &'a StreamBackup) -> Self {
        Self {
            archive: &backup.archive,
            messages: &backup.scan.live,
        }
    }

    pub fn only(self, messages: &'a Sequences) -> Self {
        Self { messages, ..self }
    }

    pub fn totals(self) -> Result<MessageTotals> {
        let mut totals = MessageTotals::default();
        self.for_each(|message| totals.add(message))?;
        Ok(totals)
    }

    pub fn for_each(self, mut visit: impl FnMut(&Message<'_>)) -> Result<()> {
        self.try_for_each(|message| {
            visit(message);
            Ok(())
        })
    }

    pub fn try_for_each(self, mut visit: impl FnMut(&Message<'_>) -> Result<()>) -> Result<()> {
        if self.messages.is_empty() {
            return Ok(());
        }
        self.archive
            .messages(Some(self.messages), &mut |message| Ok(visit(message)?))
    }
}

/// Returns the sequences up to `last`.
pub fn up_to(sequences: &Sequences, last: u64) -> Sequences {
    let mut part = sequences.clone();
    if let Some(next) = last.checked_add(1) {
        part.remove_range(next..);
    }
    part
}

/// Returns the sequences above `last`.
pub fn after(sequences: &Sequences, last: u64) -> Sequences {
    let mut part = sequences.clone();
    part.remove_range(..=last);
    part
}

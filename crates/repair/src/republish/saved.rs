//! Selects messages, keys or objects, and reads those of the backup.

use std::collections::HashMap;
use std::sync::Arc;

use super::entry::{Entry, Place};
use super::names::Names;
use super::options::RepublishOptions;
use lifeboat_engine::internal::backup::{Result, StreamBackup, run_blocking};
use lifeboat_model::internal::effects::{Meaning, ObjectPart};

#[derive(Debug, Default)]
pub(super) struct SavedEntries {
    /// Without the chunks of objects.
    pub(super) selected: Vec<Entry>,
    /// All chunks, by their subjects.
    pub(super) chunks: HashMap<String, Vec<Entry>>,
}

impl SavedEntries {
    pub(super) async fn read(
        backup: &StreamBackup,
        options: &RepublishOptions,
        names: Arc<Names>,
        meaning: Meaning,
    ) -> Result<Self> {
        let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
        let filter = options.filter.clone();
        run_blocking(move || {
            let mut saved = Self::default();
            archive.messages(Some(&live), &mut |message| {
                let entry = || Entry::of(message, Place::Backup, meaning);
                if meaning == Meaning::Objects
                    && ObjectPart::of(message.subject) == Some(ObjectPart::Chunk)
                {
                    let chunk = entry();
                    saved
                        .chunks
                        .entry(chunk.subject.clone())
                        .or_default()
                        .push(chunk);
                } else if filter.matches(message) && (saved.selected.len() as u64) < filter.limit {
                    let is_named = |entry: &Entry| names.is_empty() || names.selects(entry);
                    saved.selected.extend(Some(entry()).filter(is_named));
                }
                Ok(())
            })?;
            Ok(saved)
        })
        .await?
    }
}

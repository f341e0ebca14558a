//! Selects messages, keys or objects, and reads those of the backup.

use std::collections::HashMap;

use super::entry::{Entry, Place};
use super::options::{BucketKind, RepublishOptions, Undo};
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::model::SubjectPattern;
use lifeboat_archive::internal::model::effects::{Meaning, ObjectPart};
use lifeboat_archive::internal::offline::MessageFilter;

/// One of the names that the user has given.
#[derive(Debug, Clone)]
pub(super) enum NamePattern {
    Key(SubjectPattern),
    Object(glob::Pattern),
}

#[derive(Debug, Default)]
pub(super) struct SavedEntries {
    /// Without the chunks of objects.
    pub(super) selected: Vec<Entry>,
    /// All chunks, by their subjects.
    pub(super) chunks: HashMap<String, Vec<Entry>>,
}

impl NamePattern {
    /// Returns the patterns for the bucket of a stream, in the order of the names.
    pub(super) fn parse_all(undo: &Undo, stream: &str, meaning: Meaning) -> Result<Vec<Self>> {
        let hint = match (undo.kind, meaning) {
            (BucketKind::Keys, Meaning::Keys) | (BucketKind::Objects, Meaning::Objects) => None,
            (_, Meaning::Keys) => Some("restore keys"),
            (_, Meaning::Objects) => Some("restore objects"),
            (_, Meaning::Events | Meaning::Jobs | Meaning::Counters) => Some("republish"),
        };
        if let Some(command) = hint {
            return Err(BackupError::InvalidInput(format!(
                "stream {stream} has no {}s; use `lifeboat {command}`",
                undo.kind.noun()
            )));
        }

        let bucket = stream.split_once('_').map_or(stream, |(_, bucket)| bucket);
        let parse = |name: &String| match undo.kind {
            BucketKind::Keys => (format!("$KV.{bucket}.{name}").parse())
                .map(Self::Key)
                .map_err(|reason: &str| BackupError::InvalidInput(format!("key {name}: {reason}"))),
            // The name of an object can be an invalid pattern, such as `a[1`.
            BucketKind::Objects => glob::Pattern::new(name)
                .or_else(|_| glob::Pattern::new(&glob::Pattern::escape(name)))
                .map(Self::Object)
                .map_err(|reason| BackupError::InvalidInput(format!("object {name}: {reason}"))),
        };
        undo.names.iter().map(parse).collect()
    }

    pub(super) fn matches(&self, entry: &Entry) -> bool {
        match (self, &entry.object) {
            (Self::Key(pattern), _) => pattern.matches(entry.subject.as_bytes()),
            (Self::Object(pattern), Some(object)) => {
                pattern.as_str() == object.name || pattern.matches(&object.name)
            }
            (Self::Object(_), None) => false,
        }
    }
}

impl SavedEntries {
    pub(super) async fn read(
        backup: &StreamBackup,
        options: &RepublishOptions,
        names: &[NamePattern],
        meaning: Meaning,
    ) -> Result<Self> {
        let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
        let (filter, names): (MessageFilter, _) = (options.filter.clone(), names.to_vec());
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
                    let is_named = |entry: &Entry| {
                        names.is_empty() || names.iter().any(|name| name.matches(entry))
                    };
                    saved.selected.extend(Some(entry()).filter(is_named));
                }
                Ok(())
            })?;
            Ok(saved)
        })
        .await?
    }
}

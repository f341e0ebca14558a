//! The keys or objects that the user has named. There can be thousands, so they are looked up.

use std::collections::{HashMap, HashSet};

use super::entry::Entry;
use super::options::{BucketKind, Undo};
use lifeboat_engine::internal::backup::{BackupError, Result};
use lifeboat_model::internal::effects::Meaning;
use lifeboat_model::internal::{SubjectPattern, SubjectTree};

/// Each name stands for its index in [`Undo::names`].
#[derive(Debug, Default)]
pub(super) struct Names {
    /// The subjects of the keys.
    pub(super) key_filters: Vec<String>,
    keys: SubjectTree<usize>,
    /// All names of objects, because one can look like a pattern.
    objects: HashMap<String, Vec<usize>>,
    object_patterns: Vec<ObjectPattern>,
}

#[derive(Debug)]
struct ObjectPattern {
    pattern: glob::Pattern,
    index: usize,
}

impl Names {
    /// Returns the names for the bucket of a stream.
    pub(super) fn parse(undo: &Undo, stream: &str, meaning: Meaning) -> Result<Self> {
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
        let mut names = Self::default();
        for (index, name) in undo.names.iter().enumerate() {
            match undo.kind {
                BucketKind::Keys => names.add_key(bucket, name, index)?,
                BucketKind::Objects => names.add_object(name, index),
            }
        }
        Ok(names)
    }

    fn add_key(&mut self, bucket: &str, key: &str, index: usize) -> Result<()> {
        let filter = format!("$KV.{bucket}.{key}");
        let pattern = filter.parse::<SubjectPattern>();
        let pattern =
            pattern.map_err(|reason| BackupError::InvalidInput(format!("key {key}: {reason}")))?;
        self.keys.insert(&pattern, index);
        self.key_filters.push(filter);
        Ok(())
    }

    fn add_object(&mut self, name: &str, index: usize) {
        self.objects.entry(name.to_owned()).or_default().push(index);
        // The name of an object can be an invalid pattern, such as `a[1`.
        if glob::Pattern::escape(name) != name
            && let Ok(pattern) = glob::Pattern::new(name)
        {
            self.object_patterns.push(ObjectPattern { pattern, index });
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.objects.is_empty()
    }

    pub(super) fn has_key(&self, subject: &[u8]) -> bool {
        !self.keys.matching(subject).is_empty()
    }

    pub(super) fn selects(&self, entry: &Entry) -> bool {
        !self.indexes_of(entry).is_empty()
    }

    /// Returns the names that select the key or the object of a message.
    pub(super) fn indexes_of(&self, entry: &Entry) -> Vec<&usize> {
        let mut indexes = self.keys.matching(entry.subject.as_bytes());
        if let Some(object) = &entry.object {
            indexes.extend(self.objects.get(&object.name).into_iter().flatten());
            let patterns = self.object_patterns.iter();
            let matching = patterns.filter(|named| named.pattern.matches(&object.name));
            indexes.extend(matching.map(|named| &named.index));
        }
        indexes
    }

    /// Whether each name is exactly that of one of these objects, so that no other object is selected.
    pub(super) fn are_only_of(&self, entries: &[Entry]) -> bool {
        let objects = entries.iter().filter_map(|entry| entry.object.as_ref());
        let present: HashSet<_> = objects.map(|object| &object.name).collect();
        !self.objects.is_empty()
            && self.object_patterns.is_empty()
            && self.objects.keys().all(|name| present.contains(name))
    }
}

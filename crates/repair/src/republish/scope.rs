//! Says which live messages a plan depends on.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use super::entry::Entry;
use super::names::Names;
use lifeboat_archive::internal::Message;
use lifeboat_archive::internal::offline::content_digest;
use lifeboat_model::internal::effects::{Meaning, ObjectPart, StreamModel};
use lifeboat_model::internal::exact_header;

const OBJECT_NAMES: &str = "$O.*.M.>";

pub(super) struct Scope {
    /// Subject filters that pass at least these messages.
    pub(super) filters: Vec<String>,
    /// The number of subjects that are expected to pass them.
    pub(super) subjects: u64,
    /// Earlier messages do not matter.
    pub(super) since_ns: Option<i64>,
    selection: Selection,
}

enum Selection {
    Subjects(HashSet<String>),
    /// The digests of the saved messages. If no message replaces another, only their copies matter.
    Contents(HashSet<u64>),
    Keys(Arc<Names>),
    /// The messages that name objects, and no chunks.
    Objects,
}

impl Scope {
    pub(super) fn of(saved: &[Entry], names: &Arc<Names>, model: &StreamModel) -> Self {
        let own = Self::of_subjects(saved);
        match model.meaning {
            Meaning::Objects if names.are_only_of(saved) => own,
            Meaning::Objects => Self::of_all_objects(own.subjects),
            _ if !names.is_empty() => Self {
                filters: names.key_filters.clone(),
                selection: Selection::Keys(Arc::clone(names)),
                ..own
            },
            Meaning::Events | Meaning::Jobs if !model.replaces_messages() => Self {
                since_ns: saved.iter().map(|entry| entry.id.time_ns).min(),
                selection: Selection::Contents(
                    saved.iter().map(|entry| entry.id.content).collect(),
                ),
                ..own
            },
            Meaning::Events | Meaning::Jobs | Meaning::Keys | Meaning::Counters => own,
        }
    }

    fn of_subjects(saved: &[Entry]) -> Self {
        // A schedule that has fired is gone, and only its message on the target subject shows that.
        let subjects = saved.iter().flat_map(|entry| {
            let target = exact_header(&entry.headers, "Nats-Schedule-Target")
                .and_then(|target| str::from_utf8(target).ok());
            [entry.subject.as_str()].into_iter().chain(target)
        });
        let subjects: BTreeSet<_> = subjects.collect();
        Self {
            filters: subjects.iter().map(ToString::to_string).collect(),
            subjects: subjects.len() as u64,
            since_ns: None,
            selection: Selection::Subjects(subjects.into_iter().map(str::to_owned).collect()),
        }
    }

    pub(super) fn of_all_objects(objects: u64) -> Self {
        Self {
            filters: vec![OBJECT_NAMES.to_owned()],
            subjects: objects,
            since_ns: None,
            selection: Selection::Objects,
        }
    }

    pub(super) fn has_all_objects(&self) -> bool {
        matches!(self.selection, Selection::Objects)
    }

    pub(super) fn contains(&self, message: &Message<'_>) -> bool {
        match &self.selection {
            Selection::Subjects(subjects) => subjects.contains(&*message.subject_text()),
            Selection::Contents(digests) => digests.contains(&content_digest(message)),
            Selection::Keys(names) => names.has_key(message.subject),
            Selection::Objects => {
                ObjectPart::of(message.subject).is_some_and(|part| part != ObjectPart::Chunk)
            }
        }
    }
}

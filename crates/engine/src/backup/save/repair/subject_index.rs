//! The subjects of an archive, as hashes: a bucket can have millions of keys.

use std::collections::HashMap;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher as _;

use lifeboat_archive::internal::{ArchiveError, Message, VisitResult};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::effects::ObjectPart;

/// Maximum number of subjects, which take up to 800 MiB.
const MAX_SUBJECTS: usize = 14 << 20;

/// Gives a subject in an archive the same hash as its spelling in JSON.
#[derive(Debug, Clone, Default)]
pub(super) struct SubjectHasher(RandomState);

impl SubjectHasher {
    pub(super) fn hash(&self, subject: &[u8]) -> u64 {
        if subject.is_ascii() {
            return self.0.hash_one(subject);
        }
        // Go and Rust replace invalid bytes with different numbers of this character.
        let text = String::from_utf8_lossy(subject).replace(char::REPLACEMENT_CHARACTER, "\0");
        let mut bytes = text.into_bytes();
        bytes.dedup_by(|a, b| *a == 0 && *b == 0);
        self.0.hash_one(&bytes[..])
    }
}

/// Whether a subject has the metadata of an object.
pub(super) fn is_meta(subject: &[u8]) -> bool {
    ObjectPart::of(subject) == Some(ObjectPart::Meta)
}

/// Whether a subject has the chunks of an object.
pub(super) fn is_chunk(subject: &[u8]) -> bool {
    ObjectPart::of(subject) == Some(ObjectPart::Chunk)
}

/// The messages of one subject.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SubjectState {
    pub(super) messages: u64,
    pub(super) newest: u64,
    /// The stored size of the newest message.
    newest_bytes: u32,
    pub(super) is_object: bool,
}

#[derive(Debug, Default)]
pub(super) struct SubjectIndex {
    pub(super) hasher: SubjectHasher,
    subjects: HashMap<u64, SubjectState>,
    /// Whether there are messages that it knows too little of: older ones of a subject, and those of objects.
    is_partial: bool,
}

impl SubjectIndex {
    /// Adds a message. Sequences have to ascend.
    pub(super) fn add(&mut self, message: &Message<'_>) -> VisitResult {
        let hash = self.hasher.hash(message.subject);
        let subject = self.subjects.entry(hash).or_default();
        subject.messages += 1;
        subject.is_object = is_meta(message.subject) || is_chunk(message.subject);
        subject.newest = message.sequence;
        let bytes = u32::try_from(message.stored_bytes());
        subject.newest_bytes = bytes.unwrap_or(0);
        self.is_partial |= subject.messages > 1 || subject.is_object || bytes.is_err();
        if self.subjects.len() > MAX_SUBJECTS {
            return Err(ArchiveError::Unsupported {
                what: String::from("a backup of this stream while its keys change"),
                detail: format!("it has more than {MAX_SUBJECTS} subjects; pause its publishers"),
            }
            .into());
        }
        Ok(())
    }

    pub(super) fn get(&self, subject: &str) -> Option<SubjectState> {
        let hash = self.hasher.hash(subject.as_bytes());
        self.subjects.get(&hash).copied()
    }

    /// Whether it has every message, as for a bucket with a history of 1. The archive need not be read again then.
    pub(super) fn has_every_message(&self) -> bool {
        !self.is_partial
    }

    /// Returns the stored size of the newest messages with these sequences.
    pub(super) fn bytes_of(&self, sequences: &Sequences) -> u64 {
        let states = self
            .states()
            .filter(|state| sequences.contains(state.newest));
        states.map(|state| u64::from(state.newest_bytes)).sum()
    }

    pub(super) fn states(&self) -> impl Iterator<Item = &SubjectState> {
        self.subjects.values()
    }
}

//! Undoes a flipped bit in the length of a subject. It moves bytes between subject and payload, and no hash covers it.

use std::collections::HashMap;

use serde_json::{Map, Value};

use crate::Message;
use crate::stats::subject_hash;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{Sequences, SubjectPattern};

/// The most subjects that are remembered.
const MAX_SUBJECTS: usize = 200_000;

/// What a source shows about the subjects of its messages.
#[derive(Debug, Default)]
pub(super) struct Subjects {
    /// The hashes of the subjects in the index, in ascending order.
    pub(super) listed: Vec<u64>,
    /// The index has the subjects of the messages up to this sequence, except for the `unlisted` ones.
    pub(super) listed_until: u64,
    pub(super) unlisted: Sequences,
    /// Whether several messages have a subject, by its hash.
    is_repeated: HashMap<u64, bool>,
    /// The subjects that the stream stores. Empty if it can store any.
    patterns: Vec<SubjectPattern>,
}

impl Subjects {
    pub(super) fn add(&mut self, subject: &[u8]) {
        let hash = subject_hash(subject);
        if let Some(is_repeated) = self.is_repeated.get_mut(&hash) {
            *is_repeated = true;
        } else if self.is_repeated.len() < MAX_SUBJECTS {
            self.is_repeated.insert(hash, false);
        }
    }

    pub(super) fn set_config(&mut self, config: &Map<String, Value>) {
        let config = StreamConfig::of(config);
        if !config.stores_other_subjects() {
            self.patterns = config.subjects().flat_map(str::parse).collect();
        }
    }

    /// Returns the length that the subject of a message had.
    pub(super) fn original_length(&self, message: &Message<'_>) -> usize {
        let length = message.subject.len();
        // With headers, another length excludes other bytes from the hash.
        if !message.headers.is_empty() || self.is_repeated.is_empty() {
            return length;
        }
        let is_listed = !self.listed.is_empty()
            && message.sequence <= self.listed_until
            && !self.unlisted.contains(message.sequence);
        let is_known = |subject: &[u8]| match is_listed {
            true => self.listed.binary_search(&subject_hash(subject)).is_ok(),
            false => self.is_repeated.get(&subject_hash(subject)) == Some(&true),
        };
        if is_known(message.subject) || (!is_listed && self.is_plausible(message.subject)) {
            return length;
        }
        let content = [message.subject, message.payload].concat();
        let originals = (0..u16::BITS).filter_map(|bit| content.get(..length ^ (1 << bit)));
        let mut originals = originals.filter(|subject| is_known(subject));
        originals.next().map_or(length, <[u8]>::len)
    }

    /// Whether a client can have published to a subject, and the stream has stored that.
    pub(super) fn is_plausible(&self, subject: &[u8]) -> bool {
        let is_text = str::from_utf8(subject)
            .is_ok_and(|text| !text.contains(|c: char| c.is_control() || c == ' '));
        let has_tokens = subject
            .split(|byte| *byte == b'.')
            .all(|token| !token.is_empty());
        is_text
            && has_tokens
            && (self.patterns.is_empty() || self.patterns.iter().any(|one| one.matches(subject)))
    }
}

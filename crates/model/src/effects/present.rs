//! The messages that a stream has, and those that leave it for a new one.

use std::collections::{HashMap, VecDeque};

/// What `max_msgs` and `max_bytes` count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    pub messages: u64,
    pub bytes: u64,
}

/// A message in a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    pub sequence: u64,
    /// What it counts for `max_bytes`.
    pub bytes: u64,
    pub is_schedule: bool,
}

/// The messages of a stream by subject, oldest first. Subjects that get no new message can be left out.
#[derive(Debug, Clone, Default)]
pub struct Present {
    /// All messages of the stream, also those of other subjects.
    pub amount: Amount,
    subjects: HashMap<Vec<u8>, VecDeque<Held>>,
}

/// The messages that leave for a new one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Removal {
    /// The oldest messages of its subject, for `max_msgs_per_subject`.
    pub displaced: Vec<Held>,
    /// After those, the oldest messages of the stream leave until this much is free.
    pub excess: Amount,
    /// The earlier messages of its subject, or those of the schedule that it ends.
    pub rolled_up: Vec<Held>,
    pub(super) rolled_up_subjects: Vec<Vec<u8>>,
    /// Whether all earlier messages of the stream leave.
    pub rolls_up_stream: bool,
    /// A schedule that stays in the stream, but no longer fires, because another message follows it on its subject.
    pub disarmed: Option<Held>,
}

impl Removal {
    /// Returns the messages that leave or stop working because of the subject of the new one.
    pub fn replaced(&self) -> impl Iterator<Item = &Held> {
        let removed = self.displaced.iter().chain(&self.rolled_up);
        removed.chain(&self.disarmed)
    }
}

impl Amount {
    pub fn is_zero(self) -> bool {
        self == Self::default()
    }

    pub fn add_message(&mut self, bytes: u64) {
        self.messages += 1;
        self.bytes = self.bytes.saturating_add(bytes);
    }

    pub fn remove_message(&mut self, bytes: u64) {
        self.messages = self.messages.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

impl Present {
    pub fn add(&mut self, subject: &[u8], message: Held) {
        self.amount.add_message(message.bytes);
        let messages = self.subjects.entry(subject.to_vec()).or_default();
        messages.push_back(message);
    }

    /// Removes what a message on this subject has displaced or rolled up. The caller knows the oldest messages of the stream.
    pub fn remove(&mut self, subject: &[u8], removal: &Removal) {
        for message in removal.displaced.iter().chain(&removal.rolled_up) {
            self.amount.remove_message(message.bytes);
        }
        if let Some(messages) = self.subjects.get_mut(subject) {
            messages.drain(..removal.displaced.len().min(messages.len()));
        }

        let Some(last) = removal.rolled_up.iter().map(|held| held.sequence).max() else {
            return;
        };
        for subject in &removal.rolled_up_subjects {
            if let Some(messages) = self.subjects.get_mut(subject) {
                messages.retain(|held| held.sequence > last);
            }
        }
    }

    pub(super) fn of_subject(&self, subject: &[u8]) -> &VecDeque<Held> {
        const NONE: &VecDeque<Held> = &VecDeque::new();
        self.subjects.get(subject).unwrap_or(NONE)
    }
}

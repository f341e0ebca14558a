//! Decides what one message does, in the order of `processJetStreamMsg` in the server's `stream.go`: the server checks the
//! message, stores it, applies the limit of its subject, then the limits of the stream, and last the rollup.

use super::Unknown;
use super::envelope::{Envelope, Rollup};
use super::present::{Present, Removal};
use super::stream_model::{Meaning, StreamModel};
use crate::SubjectPattern;
use crate::config::RetentionPolicy;

/// Servers store the length of a header block in two bytes.
const MAX_HEADER_BYTES: u64 = u16::MAX as u64;
/// Clients can fill this much room in a subject between a look at the stream and a publish.
const LITTLE_ROOM: u64 = 1000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    Stored(Removal),
    /// An interest stream acknowledges a message that no consumer receives, and applies its rollup.
    Dropped(Removal),
    Rejected(Rejection),
    Unknown(Unknown),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rejection {
    /// The stream does not listen on the subject.
    NotRouted,
    /// The stream would store the message under another subject.
    Transformed,
    Sealed,
    TooLarge,
    /// A header needs a setting that the stream lacks, or a counter gets something else than an increment.
    HeaderNotAllowed,
    SubjectFull,
    StreamFull,
}

/// What decides about a message, apart from the stream.
#[derive(Debug, Clone, Copy)]
pub struct Reception<'a> {
    /// The limit of the server.
    pub max_payload: u64,
    /// The filters of all consumers. One without a filter has `>`.
    pub filters: &'a [SubjectPattern],
}

impl StreamModel {
    /// Returns what a message does that a client publishes without a condition or a batch.
    pub fn effect(
        &self,
        present: &Present,
        message: &Envelope,
        reception: Reception<'_>,
    ) -> Effect {
        if let Err(unknown) = message.check() {
            return Effect::Unknown(unknown);
        }
        if let Some(rejection) = self.find_fault(message, reception) {
            return Effect::Rejected(rejection);
        }

        let is_wanted = |filter: &SubjectPattern| filter.matches(&message.subject);
        if self.retention == RetentionPolicy::Interest && !reception.filters.iter().any(is_wanted) {
            return Effect::Dropped(self.with_rollups(Removal::default(), present, message));
        }
        match self.find_lack_of_room(present, message) {
            Some(rejection) => Effect::Rejected(rejection),
            None => Effect::Stored(self.removal(present, message)),
        }
    }

    /// Returns what leaves for a message that the server has accepted.
    pub fn removal(&self, present: &Present, message: &Envelope) -> Removal {
        let earlier = present.of_subject(&message.subject);
        let mut removal = Removal::default();
        if !self.discards_new_per_subject {
            let surplus = self.surplus_of_subject(present, message);
            removal.displaced = earlier.iter().take(surplus).copied().collect();
        }

        let mut amount = present.amount;
        amount.add_message(self.hold(message).bytes);
        for displaced in &removal.displaced {
            amount.remove_message(displaced.bytes);
        }
        if !self.discards_new {
            removal.excess = self.excess(amount);
        }

        removal.disarmed = earlier.back().copied().filter(|held| held.is_schedule);
        self.with_rollups(removal, present, message)
    }

    /// Whether a message can replace one that a client publishes just before it.
    pub fn can_replace_unseen(&self, present: &Present, message: &Envelope) -> bool {
        let used = present.of_subject(&message.subject).len() as u64;
        let has_little_room = |limit: u64| limit.saturating_sub(used) < LITTLE_ROOM;
        message.rollup.is_some() || self.max_per_subject.is_some_and(has_little_room)
    }

    /// Whether a message is within `max_payload` and `max_msg_size`. Both count the headers.
    pub fn admits_size(&self, message: &Envelope, max_payload: u64) -> bool {
        let limit = max_payload.min(self.max_message_size.unwrap_or(u64::MAX));
        message.published_bytes() <= limit && message.header_bytes <= MAX_HEADER_BYTES
    }

    fn with_rollups(&self, mut removal: Removal, present: &Present, message: &Envelope) -> Removal {
        if !self.allows_rollups {
            return removal;
        }
        removal.rolls_up_stream = message.rollup == Some(Rollup::Stream);
        let rolled_up = (message.rollup == Some(Rollup::Subject)).then_some(&message.subject);
        for subject in rolled_up.into_iter().chain(&message.ended_schedule) {
            let displaced = if *subject == message.subject {
                removal.displaced.len()
            } else {
                0
            };
            let others = present.of_subject(subject).iter().skip(displaced);
            let earlier = others.filter(|held| held.sequence < message.sequence);
            removal.rolled_up.extend(earlier);
            removal.rolled_up_subjects.push(subject.clone());
        }
        removal
    }

    /// Finds why the stream would reject the message even if it were empty.
    fn find_fault(&self, message: &Envelope, reception: Reception<'_>) -> Option<Rejection> {
        let matches = |pattern: &SubjectPattern| pattern.matches(&message.subject);
        let is_counter = self.meaning == Meaning::Counters;
        let is_schedulable = |subject: &Vec<u8>| {
            *subject != message.subject
                && self.subjects.iter().any(|pattern| pattern.matches(subject))
        };
        let has_forbidden_header = message.rollup == Some(Rollup::Invalid)
            || (message.rollup.is_some() && (!self.allows_rollups || is_counter))
            || (message.is_schedule && !self.allows_schedules)
            || !message.scheduled_subjects.iter().all(is_schedulable)
            || (message.has_ttl && !self.allows_ttls)
            || message.is_increment != is_counter
            || (is_counter && message.payload_bytes > 0);

        if !is_publishable(&message.subject) || !self.subjects.iter().any(matches) {
            Some(Rejection::NotRouted)
        } else if self.transformed.as_ref().is_some_and(matches) {
            Some(Rejection::Transformed)
        } else if self.is_sealed {
            Some(Rejection::Sealed)
        } else if has_forbidden_header {
            Some(Rejection::HeaderNotAllowed)
        } else if !self.admits_size(message, reception.max_payload) {
            Some(Rejection::TooLarge)
        } else {
            None
        }
    }

    /// With `discard: new`, a message still gets in if it displaces one of its subject that is at least as large.
    fn find_lack_of_room(&self, present: &Present, message: &Envelope) -> Option<Rejection> {
        if !self.discards_new {
            return None;
        }
        let displaces = self.surplus_of_subject(present, message) > 0;
        if displaces && self.discards_new_per_subject {
            return Some(Rejection::SubjectFull);
        }

        let bytes = self.hold(message).bytes;
        let mut amount = present.amount;
        amount.add_message(bytes);
        let excess = self.excess(amount);
        let oldest = present.of_subject(&message.subject).front();
        let makes_room = displaces && oldest.is_some_and(|oldest| oldest.bytes >= bytes);
        let is_full = (excess.messages > 0 && !displaces) || (excess.bytes > 0 && !makes_room);
        is_full.then_some(Rejection::StreamFull)
    }

    fn surplus_of_subject(&self, present: &Present, message: &Envelope) -> usize {
        let messages = present.of_subject(&message.subject).len() + 1;
        let limit = self.max_per_subject.and_then(|limit| limit.try_into().ok());
        messages.saturating_sub(limit.unwrap_or(usize::MAX))
    }
}

/// A transform or an MQTT client can store a subject that the protocol can't carry. Bytes that are no UTF-8 can't be read back.
fn is_publishable(subject: &[u8]) -> bool {
    let is_odd = |character: char| {
        character.is_ascii_whitespace() || character == char::REPLACEMENT_CHARACTER
    };
    str::from_utf8(subject)
        .is_ok_and(|text| !text.contains(is_odd) && !text.split('.').any(str::is_empty))
}

//! What a plan needs to know of a saved or a live message.

use lifeboat_archive::internal::Message;
use lifeboat_engine::internal::undo::{CounterMessage, MessageId};
use lifeboat_model::internal::effects::{Envelope, Meaning, ObjectMeta};
use lifeboat_model::internal::is_deletion;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Backup,
    Stream,
}

#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) place: Place,
    pub(super) sequence: u64,
    /// When it was stored. Its ID has the time of its first publish.
    pub(super) time_ns: i64,
    pub(super) id: MessageId,
    pub(super) subject: String,
    pub(super) headers: Vec<u8>,
    pub(super) payload_bytes: usize,
    pub(super) counter: Option<Box<CounterMessage>>,
    pub(super) object: Option<Box<ObjectMeta>>,
}

impl Entry {
    pub(super) fn of(message: &Message<'_>, place: Place, meaning: Meaning) -> Self {
        let is_counter = meaning == Meaning::Counters;
        Self {
            place,
            sequence: message.sequence,
            time_ns: message.time_ns,
            id: MessageId::of(message),
            subject: message.subject_text().into_owned(),
            headers: message.headers.to_vec(),
            payload_bytes: message.payload.len(),
            counter: is_counter.then(|| Box::new(CounterMessage::of(message))),
            object: ObjectMeta::of(message.subject, message.payload).map(Box::new),
        }
    }

    pub(super) fn envelope(&self) -> Envelope {
        Envelope::new(self.subject.as_bytes(), &self.headers, self.payload_bytes).at(self.sequence)
    }

    /// Returns it as it was first published, without its payload.
    pub(super) fn original(&self) -> Message<'_> {
        Message {
            sequence: self.sequence,
            subject: self.subject.as_bytes(),
            headers: &self.headers,
            payload: &[],
            time_ns: self.id.time_ns,
        }
    }

    /// Whether it says that its key or object is deleted.
    pub(super) fn is_deletion(&self) -> bool {
        let object = self.object.as_ref();
        object.map_or_else(|| is_deletion(&self.headers), |object| object.deleted)
    }

    pub(super) fn chunk_subject(&self) -> Option<String> {
        self.object.as_ref()?.chunk_subject()
    }
}

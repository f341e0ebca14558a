//! A message to publish.

use super::entry::{Entry, Place};
use super::situation::Situation;
use super::summary::RepublishSummary;
use lifeboat_engine::internal::undo::marked;
use lifeboat_model::internal::HeaderBlock;
use lifeboat_model::internal::effects::Envelope;

/// What is published, and what is left out.
#[derive(Debug)]
pub(super) struct Choice {
    pub(super) publications: Vec<Publication>,
    pub(super) summary: RepublishSummary,
}

#[derive(Debug, Clone)]
pub(super) struct Publication {
    /// Where its payload is. An increment has none.
    pub(super) origin: Option<(Place, u64)>,
    pub(super) subject: String,
    pub(super) headers: HeaderBlock,
    pub(super) payload_bytes: usize,
    pub(super) role: Role,
    /// Whether it is stored only if no client has published to its subject since the plan.
    pub(super) is_conditional: bool,
    /// Set if the summary counts it as a key or an object.
    pub(super) counted_as: Option<ValueChange>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueChange {
    Restored,
    Overwritten,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Role {
    /// It must replace no live message.
    Addition,
    /// It becomes the value of its key, or the total of its counter, and so may displace earlier ones.
    Value,
    Chunk,
    /// It names an object whose chunks were published under a new ID.
    Object {
        id: String,
        /// The subject of its chunks.
        chunks: String,
        /// That of the object that it replaces.
        replaced_chunks: Option<String>,
    },
}

impl Choice {
    pub(super) fn new(situation: &Situation<'_>) -> Self {
        Self {
            publications: Vec::new(),
            summary: RepublishSummary {
                stream: situation.info.name().to_owned(),
                ..RepublishSummary::default()
            },
        }
    }
}

impl RepublishSummary {
    /// Takes a key or an object that was not stored out of the counts.
    pub(super) fn discount(&mut self, publication: &Publication) {
        match (&mut self.values, publication.counted_as) {
            (Some(counts), Some(ValueChange::Restored)) => counts.restored -= 1,
            (Some(counts), Some(ValueChange::Overwritten)) => counts.overwritten -= 1,
            (None, _) | (_, None) => {}
        }
    }
}

impl Publication {
    pub(super) fn of(entry: &Entry, role: Role) -> Self {
        Self {
            origin: Some((entry.place, entry.sequence)),
            subject: entry.subject.clone(),
            headers: HeaderBlock::of_stored(&entry.headers),
            payload_bytes: entry.payload_bytes,
            role,
            is_conditional: false,
            counted_as: None,
        }
    }

    /// Adds the mark by which a later run recognizes it. Returns `None` if the message would be too large with the mark.
    pub(super) fn marked(&self, original_time_ns: i64, situation: &Situation<'_>) -> Option<Self> {
        let publication = Self {
            headers: marked(self.headers.clone(), original_time_ns),
            ..self.clone()
        };
        let envelope = publication.envelope(situation.model.replaces_messages());
        let fits = situation
            .model
            .admits_size(&envelope, situation.max_payload);
        fits.then_some(publication)
    }

    pub(super) fn is_part_of_object(&self) -> bool {
        matches!(self.role, Role::Chunk | Role::Object { .. })
    }

    pub(super) fn restores_deleted_key(&self) -> bool {
        self.role == Role::Value && self.counted_as == Some(ValueChange::Restored)
    }

    pub(super) fn replaced_chunks(&self) -> Option<&str> {
        match &self.role {
            Role::Object {
                replaced_chunks, ..
            } => replaced_chunks.as_deref(),
            Role::Addition | Role::Value | Role::Chunk => None,
        }
    }

    /// A condition is a header, whose longest form counts here.
    pub(super) fn envelope(&self, is_conditional: bool) -> Envelope {
        let mut headers = self.headers.clone();
        if is_conditional {
            headers = headers.expecting(u64::MAX);
        }
        Envelope::new(
            self.subject.as_bytes(),
            &headers.to_bytes(),
            self.payload_bytes,
        )
    }
}

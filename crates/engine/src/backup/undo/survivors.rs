//! Asks the model which messages the rules of a stream leave in it.

use std::collections::HashSet;

use super::content::Content;
use super::identity::digest;
use lifeboat_archive::internal::{Message, Result};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::effects::{Amount, Replaced, Replay, Rollup, StreamModel};

/// Messages that arrive at a stream, group after group.
pub struct Arrivals<'a> {
    pub groups: Vec<Group<'a>>,
    /// The subjects that can lose a message, as digests. Not set if all can.
    pub subjects: Option<&'a HashSet<u64>>,
}

#[derive(Clone, Copy)]
pub struct Group<'a> {
    pub content: Content<'a>,
    /// It is added to their sequences, which keeps the messages of two archives apart.
    pub offset: u64,
}

/// The messages that a stream evicts because it is full.
#[derive(Debug, Default)]
pub(crate) struct Eviction {
    pub(crate) messages: Sequences,
    /// What the stream would have without an eviction.
    pub(crate) demand: Amount,
}

/// Returns the subjects whose earlier messages these messages can replace, as digests.
pub(crate) fn affected_subjects(
    content: Content<'_>,
    models: [&StreamModel; 2],
) -> Result<HashSet<u64>> {
    let mut subjects = HashSet::new();
    if models.iter().any(|model| model.replaces_messages()) {
        content.for_each(|message| {
            let envelope = message.envelope();
            let affected = models
                .iter()
                .flat_map(|model| model.affected_subjects(&envelope));
            subjects.extend(affected.map(|subject| digest(&subject[..])));
        })?;
    }
    Ok(subjects)
}

impl Group<'_> {
    fn sequences(self) -> Sequences {
        match self.offset {
            0 => self.content.messages.clone(),
            offset => (self.content.messages.iter())
                .map(|sequence| sequence.saturating_add(offset))
                .collect(),
        }
    }

    fn for_each(self, mut visit: impl FnMut(&Message<'_>)) -> Result<()> {
        self.content.for_each(|message| {
            visit(&Message {
                sequence: message.sequence.saturating_add(self.offset),
                ..*message
            });
        })
    }
}

impl Arrivals<'_> {
    /// Returns the messages that the stream has in the end.
    pub fn survivors(&self, model: &StreamModel) -> Result<Sequences> {
        let all = (self.groups.iter()).fold(Sequences::new(), |all, group| all | group.sequences());
        let remaining = self.replaced(model)?.remaining(&all);
        if model.rejects_when_full() {
            return Ok(remaining);
        }
        let eviction = self.eviction(model, &remaining)?;
        Ok(remaining - eviction.messages)
    }

    pub fn replaced(&self, model: &StreamModel) -> Result<Replaced> {
        let mut replay = Replay::new(model);
        for group in self.groups.iter().filter(|_| model.replaces_messages()) {
            group.for_each(|message| {
                let is_tracked =
                    |subjects: &HashSet<u64>| subjects.contains(&digest(message.subject));
                if self.subjects.is_none_or(is_tracked) || Rollup::of(message.headers).is_some() {
                    replay.add(&message.envelope());
                }
            })?;
        }
        Ok(replay.finish())
    }

    /// Finds the first of the `remaining` messages, for which the stream has no room.
    pub(crate) fn eviction(&self, model: &StreamModel, remaining: &Sequences) -> Result<Eviction> {
        let mut eviction = Eviction::default();
        if !model.has_capacity() {
            return Ok(eviction);
        }
        let bytes_of = |message: &Message<'_>| model.hold(&message.envelope()).bytes;
        for group in &self.groups {
            group.for_each(|message| {
                if remaining.contains(message.sequence) {
                    eviction.demand.add_message(bytes_of(message));
                }
            })?;
        }

        let mut excess = model.excess(eviction.demand);
        for group in &self.groups {
            if excess.is_zero() {
                break;
            }
            group.for_each(|message| {
                if !excess.is_zero() && remaining.contains(message.sequence) {
                    excess.remove_message(bytes_of(message));
                    eviction.messages.insert(message.sequence);
                }
            })?;
        }
        Ok(eviction)
    }
}

//! Asks the model which messages of a merged stream its rules leave in it.

use std::collections::HashSet;

use super::content::Content;
use crate::backup::undo::{Replaced, Replay, digest};
use lifeboat_archive::model::effects::{Amount, Rollup, StreamModel};
use lifeboat_archive::{Archive, Result, Sequences};

/// Messages that arrive at a stream, group after group.
pub(super) struct Arrivals<'a> {
    pub(super) archive: &'a Archive,
    pub(super) groups: Vec<&'a Sequences>,
    /// The subjects that can lose a message, as digests. Not set if all can.
    pub(super) subjects: Option<&'a HashSet<u64>>,
}

/// The messages that a stream evicts because it is full.
#[derive(Debug, Default)]
pub(super) struct Eviction {
    pub(super) messages: Sequences,
    /// What the stream would have without an eviction.
    pub(super) demand: Amount,
}

/// Returns the subjects whose earlier messages these messages can replace, as digests.
pub(super) fn affected_subjects(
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

impl Arrivals<'_> {
    /// Returns the messages that the stream has in the end.
    pub(super) fn survivors(&self, model: &StreamModel) -> Result<Sequences> {
        let all = (self.groups.iter()).fold(Sequences::new(), |all, group| all | *group);
        let remaining = self.replaced(model)?.remaining(&all);
        if model.rejects_when_full() {
            return Ok(remaining);
        }
        let eviction = self.eviction(model, &remaining)?;
        Ok(remaining - eviction.messages)
    }

    pub(super) fn replaced(&self, model: &StreamModel) -> Result<Replaced> {
        let mut replay = Replay::new(model);
        for content in self.contents().filter(|_| model.replaces_messages()) {
            content.for_each(|message| {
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
    pub(super) fn eviction(&self, model: &StreamModel, remaining: &Sequences) -> Result<Eviction> {
        let mut eviction = Eviction::default();
        if !model.has_capacity() {
            return Ok(eviction);
        }
        let all = Content {
            archive: self.archive,
            messages: remaining,
        };
        all.for_each(|message| {
            eviction
                .demand
                .add_message(model.hold(&message.envelope()).bytes)
        })?;

        let mut excess = model.excess(eviction.demand);
        for content in self.contents() {
            if excess.is_zero() {
                break;
            }
            content
                .only(&(content.messages & remaining))
                .for_each(|message| {
                    if !excess.is_zero() {
                        excess.remove_message(model.hold(&message.envelope()).bytes);
                        eviction.messages.insert(message.sequence);
                    }
                })?;
        }
        Ok(eviction)
    }

    fn contents(&self) -> impl Iterator<Item = Content<'_>> {
        self.groups.iter().map(|messages| Content {
            archive: self.archive,
            messages,
        })
    }
}

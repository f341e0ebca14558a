//! Chooses the events or jobs that a stream lacks, and that fit beside the current messages of their subjects.

use std::collections::{HashMap, HashSet};

use super::entry::{Entry, Place};
use super::publication::{Choice, Publication, Role};
use super::situation::Situation;
use lifeboat_engine::internal::undo::MessageId;
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::effects::{Meaning, Replay, StreamModel};

/// Recognizes the saved messages that the stream has.
pub(super) struct Recognizer {
    ids: HashSet<MessageId>,
    /// The number of other live messages with each content.
    look_alikes: HashMap<u64, u64>,
}

/// Saved and live messages in the order of their first publish. A position in it stands for a sequence.
pub(super) struct Timeline<'a>(Vec<&'a Entry>);

pub(super) fn choose(situation: &Situation<'_>) -> Choice {
    let mut choice = Choice::new(situation);
    let mut recognizer = Recognizer::of(situation);
    let mut lacking = Vec::new();
    for entry in &situation.saved.selected {
        match recognizer.publication_of(entry, Role::Addition, situation) {
            None => choice.summary.present += 1,
            Some(_) if situation.is_expired(entry) => choice.summary.expired += 1,
            Some(publication) => lacking.push((entry, publication)),
        }
    }
    if situation.options.is_forced || !situation.model.replaces_messages() {
        choice.publications = lacking
            .into_iter()
            .map(|(_, publication)| publication)
            .collect();
        return choice;
    }

    let timeline = Timeline::of(lacking.iter().map(|(entry, _)| *entry), &situation.live);
    let fitting = timeline.survivors(&situation.model.evicting(), Arrival::LiveLast);
    let expected = timeline.survivors(&situation.saved_model, Arrival::InOrder);
    // A stream in memory keeps more than its limit if that was lowered (measured on 2.12.8).
    let saved = Timeline::of(lacking.iter().map(|(entry, _)| *entry), &[]);
    let within_limits = saved.survivors(&situation.saved_model, Arrival::InOrder);
    let are_jobs = situation.saved_model.meaning == Meaning::Jobs;
    for (entry, publication) in lacking {
        if fitting.contains(entry.sequence) {
            choice.publications.push(publication);
        } else if are_jobs
            || expected.contains(entry.sequence)
            || !within_limits.contains(entry.sequence)
        {
            choice.summary.no_room += 1;
        } else {
            choice.summary.outdated += 1;
        }
    }
    choice
}

impl Recognizer {
    pub(super) fn of(situation: &Situation<'_>) -> Self {
        let saved: HashSet<_> = situation
            .saved
            .selected
            .iter()
            .map(|entry| entry.id)
            .collect();
        let mut recognizer = Self {
            ids: HashSet::new(),
            look_alikes: HashMap::new(),
        };
        for entry in &situation.live {
            if saved.contains(&entry.id) {
                recognizer.ids.insert(entry.id);
            } else {
                *recognizer.look_alikes.entry(entry.id.content).or_default() += 1;
            }
        }
        recognizer
    }

    /// Returns `None` if the stream has the message. One that is too large for the mark is recognized by its content.
    pub(super) fn publication_of(
        &mut self,
        entry: &Entry,
        role: Role,
        situation: &Situation<'_>,
    ) -> Option<Publication> {
        if self.ids.contains(&entry.id) {
            return None;
        }
        let plain = Publication::of(entry, role);
        if let Some(marked) = plain.marked(entry.id.time_ns, situation) {
            return Some(marked);
        }
        match self.look_alikes.get_mut(&entry.id.content) {
            Some(copies @ 1..) => {
                *copies -= 1;
                None
            }
            Some(_) | None => Some(plain),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arrival {
    InOrder,
    /// A limit then removes saved messages before any live one.
    LiveLast,
}

impl<'a> Timeline<'a> {
    pub(super) fn of(saved: impl Iterator<Item = &'a Entry>, live: &'a [Entry]) -> Self {
        let mut entries: Vec<_> = saved.chain(live).collect();
        entries.sort_by_key(|entry| (entry.id.time_ns, entry.sequence));
        Self(entries)
    }

    /// Returns the sequences of the saved messages that no other message replaces.
    pub(super) fn survivors(&self, model: &StreamModel, arrival: Arrival) -> Sequences {
        let mut numbered: Vec<_> = (1..).zip(&self.0).collect();
        if arrival == Arrival::LiveLast {
            numbered.sort_by_key(|(_, entry)| entry.place);
        }
        let mut replay = Replay::new(model);
        for (position, entry) in &numbered {
            replay.add(&entry.envelope().at(*position));
        }

        let remaining = replay
            .finish()
            .remaining(&(1..=self.0.len() as u64).collect());
        let saved = numbered.iter().filter(|(position, entry)| {
            entry.place == Place::Backup && remaining.contains(*position)
        });
        saved.map(|(_, entry)| entry.sequence).collect()
    }
}

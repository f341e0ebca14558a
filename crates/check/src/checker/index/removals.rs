//! The purges, deletions and rollups of applications in one stream. Buckets have many, so they are found by subject or sequence.

use std::collections::BTreeMap;

use super::events::EventNumber;
use crate::history::AppRemoval;
use crate::model::matches;

type Removal<'a> = (EventNumber, &'a AppRemoval);

#[derive(Debug, Default)]
pub(crate) struct Removals<'a> {
    by_subject: BTreeMap<&'a str, Vec<Removal<'a>>>,
    by_sequence: BTreeMap<u64, Vec<Removal<'a>>>,
    others: Vec<Removal<'a>>,
}

impl<'a> Removals<'a> {
    pub(super) fn add(&mut self, event: EventNumber, removal: &'a AppRemoval) {
        let list = match &removal.filter {
            None if removal.first == removal.last => {
                self.by_sequence.entry(removal.first).or_default()
            }
            Some(subject) if !subject.contains(['*', '>']) => {
                self.by_subject.entry(subject).or_default()
            }
            Some(_) | None => &mut self.others,
        };
        list.push((event, removal));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_subject.is_empty() && self.by_sequence.is_empty() && self.others.is_empty()
    }

    /// Returns the events of all but the rollups.
    pub(crate) fn requests(&self) -> impl Iterator<Item = EventNumber> {
        let lists = self.by_subject.values().chain(self.by_sequence.values());
        let all = lists.flatten().chain(&self.others);
        all.filter(|(_, one)| !one.is_rollup)
            .map(|(event, _)| *event)
    }

    /// Returns those that include a message, the newest first.
    pub(crate) fn including(
        &self,
        sequence: Option<u64>,
        subject: &str,
    ) -> impl Iterator<Item = Removal<'a>> {
        let single = sequence.and_then(|sequence| self.by_sequence.get(&sequence));
        let lists = [single, self.by_subject.get(subject), Some(&self.others)];
        let all = lists
            .into_iter()
            .flatten()
            .flat_map(|list| list.iter().rev().copied());
        all.filter(move |(_, one)| {
            sequence.is_none_or(|own| (one.first..=one.last).contains(&own))
                && (one.filter.as_deref()).is_none_or(|filter| matches(filter, subject))
        })
    }
}

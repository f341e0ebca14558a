//! Finds the messages that pass the filters of consumers. A stream can have a consumer for each of thousands of devices.

use std::collections::BTreeMap;

use super::content::Content;
use lifeboat_archive::internal::{Consumer, Result};
use lifeboat_model::internal::{Sequences, SubjectTree, filter_patterns};

const EVERYTHING: &str = ">";

/// The messages of each distinct filter.
pub struct Matches(BTreeMap<String, Sequences>);

impl Matches {
    pub fn read<'a>(
        stream: Content<'_>,
        consumers: impl Iterator<Item = &'a Consumer>,
    ) -> Result<Self> {
        let filters = consumers.flat_map(|consumer| filter_patterns(&consumer.config));
        let mut distinct: BTreeMap<_, _> =
            filters.map(|filter| (filter.to_string(), filter)).collect();
        distinct.remove(EVERYTHING);
        let mut tree = SubjectTree::default();
        for (index, filter) in distinct.values().enumerate() {
            tree.insert(filter, index);
        }

        let mut messages = vec![Sequences::new(); distinct.len()];
        if !tree.is_empty() {
            stream.for_each(|message| {
                for index in tree.matching(message.subject) {
                    messages[*index].insert(message.sequence);
                }
            })?;
        }
        let matches = distinct.into_keys().zip(messages);
        let all = (EVERYTHING.to_owned(), stream.messages.clone());
        Ok(Self(matches.chain([all]).collect()))
    }

    pub fn of(&self, consumer: &Consumer) -> Sequences {
        let filters = filter_patterns(&consumer.config);
        let matches = filters
            .iter()
            .filter_map(|filter| self.0.get(&filter.to_string()));
        matches.fold(Sequences::new(), |all, messages| all | messages)
    }
}

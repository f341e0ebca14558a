//! Finds the messages that pass the filters of consumers. A stream can have a consumer for each of thousands of devices.

use std::collections::{BTreeMap, HashMap};

use super::content::Content;
use lifeboat_archive::internal::model::{SubjectPattern, filter_patterns};
use lifeboat_archive::internal::{Consumer, Result, Sequences};

const EVERYTHING: &str = ">";

/// The messages of each distinct filter.
pub(crate) struct Matches(BTreeMap<String, Sequences>);

impl Matches {
    pub(crate) fn read<'a>(
        stream: Content<'_>,
        consumers: impl Iterator<Item = &'a Consumer>,
    ) -> Result<Self> {
        let filters = consumers.flat_map(|consumer| filter_patterns(&consumer.config));
        let mut distinct: BTreeMap<_, _> =
            filters.map(|filter| (filter.to_string(), filter)).collect();
        distinct.remove(EVERYTHING);
        let mut by_prefix = HashMap::<_, Vec<(SubjectPattern, Sequences)>>::new();
        for (text, filter) in distinct {
            let filters = by_prefix.entry(literal_prefix(&text)).or_default();
            filters.push((filter, Sequences::new()));
        }

        if !by_prefix.is_empty() {
            stream.for_each(|message| {
                let subject = message.subject;
                let dots = (0..subject.len()).filter(|index| subject[*index] == b'.');
                for end in [0, subject.len()].into_iter().chain(dots) {
                    for (filter, messages) in
                        by_prefix.get_mut(&subject[..end]).into_iter().flatten()
                    {
                        if filter.matches(subject) {
                            messages.insert(message.sequence);
                        }
                    }
                }
            })?;
        }
        let matches = by_prefix
            .into_values()
            .flatten()
            .map(|(filter, messages)| (filter.to_string(), messages));
        let all = (EVERYTHING.to_owned(), stream.messages.clone());
        Ok(Self(matches.chain([all]).collect()))
    }

    pub(crate) fn of(&self, consumer: &Consumer) -> Sequences {
        let filters = filter_patterns(&consumer.config);
        let matches = filters
            .iter()
            .filter_map(|filter| self.0.get(&filter.to_string()));
        matches.fold(Sequences::new(), |all, messages| all | messages)
    }
}

/// Returns the tokens before the first wildcard, such as `device.7` for `device.7.>`.
fn literal_prefix(filter: &str) -> Vec<u8> {
    let tokens = filter
        .split('.')
        .take_while(|token| !["*", ">"].contains(token));
    tokens.collect::<Vec<_>>().join(".").into_bytes()
}

//! Finds the streams that can have the subjects of a consumer.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use lifeboat_archive::internal::model::config::StreamConfig;
use lifeboat_archive::internal::model::{SubjectPattern, filter_subjects};

/// The subjects of streams, each with the name of its stream, by their tokens before the first wildcard.
#[derive(Debug, Default)]
pub(super) struct Feeders(BTreeMap<String, Vec<(SubjectPattern, String)>>);

/// Returns the tokens before the first wildcard, each with a dot after it.
fn literal_prefix(subject: &str) -> String {
    let literals = subject
        .split('.')
        .take_while(|token| !["*", ">"].contains(token));
    literals.flat_map(|token| [token, "."]).collect()
}

impl Feeders {
    pub(super) fn add(&mut self, name: &str, stream: &Map<String, Value>) {
        let config = StreamConfig::of(stream);
        let mut subjects = Vec::from_iter(config.subjects());
        if config.stores_other_subjects() {
            subjects = vec![">"];
        } else if subjects.is_empty() {
            subjects.push(name);
        }
        for subject in subjects {
            let entry = self.0.entry(literal_prefix(subject)).or_default();
            entry.extend(
                subject
                    .parse()
                    .ok()
                    .map(|pattern| (pattern, name.to_owned())),
            );
        }
    }

    /// Returns the streams that can have messages for every filter of a consumer.
    pub(super) fn of(&self, consumer: &Map<String, Value>) -> BTreeSet<&str> {
        let filters = filter_subjects(consumer).filter(|filter| !filter.is_empty());
        let common =
            (filters.map(|filter| self.overlapping(filter))).reduce(|all, own| &all & &own);
        common.unwrap_or_else(|| self.overlapping(">"))
    }

    fn overlapping(&self, filter: &str) -> BTreeSet<&str> {
        let (prefix, Ok(filter)) = (literal_prefix(filter), filter.parse()) else {
            return BTreeSet::new();
        };
        let ends = prefix.match_indices('.').map(|(dot, _)| dot + 1);
        let shorter = [0]
            .into_iter()
            .chain(ends)
            .filter_map(|end| self.0.get(&prefix[..end]));
        let longer =
            (self.0.range(prefix.clone()..)).take_while(|(own, _)| own.starts_with(&prefix));
        let all = shorter
            .chain(longer.map(|(_, subjects)| subjects))
            .flatten();
        (all.filter(|(subject, _)| subject.overlaps(&filter))
            .map(|(_, name)| name.as_str()))
        .collect()
    }
}

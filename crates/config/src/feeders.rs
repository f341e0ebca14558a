//! Finds the streams that can have the subjects of a consumer.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{SubjectTree, filter_subjects};

/// The names of streams, by their subjects.
#[derive(Debug, Default)]
pub(crate) struct Feeders(SubjectTree<String>);

impl Feeders {
    pub(crate) fn add(&mut self, name: &str, stream: &Map<String, Value>) {
        let config = StreamConfig::of(stream);
        let mut subjects = Vec::from_iter(config.subjects());
        if config.stores_other_subjects() {
            subjects = vec![">"];
        } else if subjects.is_empty() {
            subjects.push(name);
        }
        for pattern in subjects.iter().filter_map(|subject| subject.parse().ok()) {
            self.0.insert(&pattern, name.to_owned());
        }
    }

    /// Returns the streams that can have messages for every filter of a consumer.
    pub(crate) fn of(&self, consumer: &Map<String, Value>) -> BTreeSet<&str> {
        let filters = filter_subjects(consumer).filter(|filter| !filter.is_empty());
        let common =
            (filters.map(|filter| self.overlapping(filter))).reduce(|all, own| &all & &own);
        common.unwrap_or_else(|| self.overlapping(">"))
    }

    fn overlapping(&self, filter: &str) -> BTreeSet<&str> {
        let Ok(filter) = filter.parse() else {
            return BTreeSet::new();
        };
        let names = self.0.overlapping(&filter);
        names.into_iter().map(String::as_str).collect()
    }
}

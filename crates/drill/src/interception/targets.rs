//! The streams and consumers that the scenario declares, or that applications have created so far.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::history::{AppConsumer, AppEvent};
use crate::model::matches;
use lifeboat_spec::internal::{StreamSpec, subjects_of};

#[derive(Debug, Default)]
pub(crate) struct Targets {
    /// The last configuration of each stream, also of a deleted one.
    pub(crate) streams: BTreeMap<String, Map<String, Value>>,
    deleted: BTreeSet<String>,
    /// All consumers but watchers, which their libraries repair.
    pub(crate) workers: BTreeSet<AppConsumer>,
}

impl Targets {
    pub(crate) fn of(declared: &[StreamSpec]) -> Self {
        let mut targets = Self::default();
        for stream in declared {
            targets
                .streams
                .insert(stream.name.clone(), stream.config.clone());
            targets.workers.extend(
                stream
                    .all_consumers()
                    .map(|name| AppConsumer::new(&stream.name, name)),
            );
        }
        targets
    }

    pub(crate) fn add(&mut self, event: &AppEvent) {
        if let AppEvent::StreamConfigured { stream, config } = event {
            match config {
                Some(config) => {
                    self.deleted.remove(stream);
                    self.streams.insert(stream.clone(), config.clone());
                }
                None => drop(self.deleted.insert(stream.clone())),
            }
        } else if let AppEvent::ConsumerFound(consumer, rules) = event
            && !(rules.is_ephemeral && rules.ack_policy == "none")
        {
            self.workers.insert(consumer.clone());
        }
    }

    /// The streams that no application has deleted.
    pub(crate) fn current_streams(&self) -> impl Iterator<Item = (&String, &Map<String, Value>)> {
        self.streams
            .iter()
            .filter(|(name, _)| !self.deleted.contains(*name))
    }

    /// Returns the stream that listens on a subject.
    pub(crate) fn stream_of(&self, subject: &str) -> Option<&String> {
        let listens = |config| subjects_of(config).any(|filter| matches(filter, subject));
        self.current_streams()
            .find_map(|(name, config)| listens(config).then_some(name))
    }
}

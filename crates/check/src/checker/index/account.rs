//! What a history states about a stream in the final account. Histories of format 1 state nothing.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::events::EventNumber;
use crate::history::{ConsumerState, IntendedStream, Lookup, Presence, ProbeOutcome};

#[derive(Debug, Default)]
pub(crate) struct AccountIndex<'a> {
    pub(crate) intended: Option<&'a IntendedStream>,
    pub(crate) found: Option<&'a Lookup<Map<String, Value>>>,
    /// Consumers by name.
    pub(crate) consumers: BTreeMap<&'a str, &'a Lookup<ConsumerState>>,
    /// The probes of the stream, and of its consumers with their names.
    pub(crate) probes: Vec<(EventNumber, Option<&'a str>, &'a ProbeOutcome)>,
}

impl AccountIndex<'_> {
    /// Whether a consumer was deleted on purpose.
    pub(crate) fn is_consumer_deleted(&self, name: &str) -> bool {
        let mut consumers = self.intended.iter().flat_map(|stream| &stream.consumers);
        consumers.any(|consumer| consumer.name == name && consumer.presence == Presence::Deleted)
    }

    /// Whether the servers report that a consumer does not exist.
    pub(crate) fn is_consumer_missing(&self, name: &str) -> bool {
        matches!(self.consumers.get(name), Some(Lookup::Missing))
    }
}

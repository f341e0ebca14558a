//! What a history states about a stream in the final account. Histories of format 1 state nothing.

use std::collections::BTreeMap;

use super::events::{Config, EventNumber};
use crate::history::{
    ConsumerState, IntendedConsumer, IntendedStream, Lookup, Presence, ProbeOutcome,
};

#[derive(Debug, Default)]
pub(crate) struct AccountIndex<'a> {
    pub(crate) intended: Option<&'a IntendedStream>,
    pub(crate) found: Option<&'a Lookup<Config>>,
    /// Consumers by name.
    pub(crate) consumers: BTreeMap<&'a str, &'a Lookup<ConsumerState>>,
    /// The durable consumers that neither the scenario nor an application uses.
    pub(crate) undeclared: &'a [String],
    /// Whether it kept messages for longer than servers take to remove completed ones.
    pub(crate) has_leftovers: bool,
    /// The creation time that the servers report at the end, in nanoseconds since 1970.
    pub(crate) created_ns: Option<i64>,
    /// The probes of the stream, and of its consumers with their names.
    pub(crate) probes: Vec<(EventNumber, Option<&'a str>, &'a ProbeOutcome)>,
}

impl<'a> AccountIndex<'a> {
    pub(crate) fn intended_consumers(
        &self,
    ) -> impl Iterator<Item = &'a IntendedConsumer> + use<'a> {
        self.intended.into_iter().flat_map(|one| &one.consumers)
    }

    /// Whether a consumer was deleted on purpose.
    pub(crate) fn is_consumer_deleted(&self, name: &str) -> bool {
        (self.intended_consumers()).any(|one| one.name == name && one.presence == Presence::Deleted)
    }

    /// Whether it was deleted on purpose, or the servers report that it does not exist.
    pub(crate) fn is_consumer_gone(&self, name: &str) -> bool {
        self.is_consumer_deleted(name) || matches!(self.consumers.get(name), Some(Lookup::Missing))
    }
}

//! Recognises the messages of other clients than the workload.

use std::collections::BTreeSet;

use super::HistoryIndex;
use super::events::SentMessage;
use super::stream::StreamIndex;
use lifeboat_model::internal::Fingerprint;

impl HistoryIndex<'_> {
    /// Returns the publishes of a message of the workload, to any stream.
    pub(crate) fn sent(&self, id: &str) -> impl Iterator<Item = &SentMessage<'_>> {
        self.streams
            .values()
            .filter_map(move |one| one.sent.get(id))
    }

    /// Returns the header `Nats-TTL` of a message of the workload.
    pub(crate) fn ttl_of(&self, id: &str) -> Option<&str> {
        self.streams
            .values()
            .find_map(|stream| stream.clients.ttls.get(id).copied())
    }

    /// Whether another client published a message. The workload numbers its ids, and an id of that form is never foreign:
    /// if the workload did not send it, a server has altered or invented it.
    pub(crate) fn is_foreign(&self, message: &Fingerprint) -> bool {
        let id = message.id.as_str();
        let is_own = |stream: &StreamIndex<'_>| {
            let example = stream.sent.keys().next();
            stream.sent.contains_key(id)
                || example.is_some_and(|example| {
                    prefix(example).is_some() && prefix(example) == prefix(id)
                })
        };
        self.initial_ids.contains(id) || !self.streams.values().any(is_own)
    }

    /// Whether the streams start with messages, and the workload adds none.
    pub(crate) fn checks_only_backups(&self) -> bool {
        !self.initial_ids.is_empty() && self.streams.values().all(|one| one.sent.is_empty())
    }

    /// Counts the foreign messages that any replica of a stream stores.
    pub(crate) fn count_foreign(&self, stream: &StreamIndex<'_>) -> u64 {
        let stored = stream.stored();
        let foreign = stored.filter(|one| self.is_foreign(one) && !stream.settings.is_initial(one));
        let sequences: BTreeSet<u64> = foreign.map(|message| message.sequence).collect();
        sequences.len() as u64
    }
}

/// Returns an id without the number at its end.
fn prefix(id: &str) -> Option<&str> {
    let prefix = id.trim_end_matches(|character: char| character.is_ascii_digit());
    (prefix.len() < id.len()).then_some(prefix)
}

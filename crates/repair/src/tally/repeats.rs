//! Counts the messages that a consumer has finished and will receive again.
//!
//! Only the ack floor of the consumer in a source shows what it has finished, so the count is a lower bound.

use std::collections::BTreeMap;

use super::source::Source;
use lifeboat_archive::internal::Consumer;
use lifeboat_engine::internal::backup::{Result, StreamBackup};
use lifeboat_engine::internal::undo::{Content, Matches, up_to};
use lifeboat_model::internal::Sequences;

/// Where the stream has the messages of a source.
#[derive(Debug, Clone, Default)]
pub(super) struct Places {
    unmoved: Sequences,
    /// A merge and a republication keep the order, so the first of these became the first of `moved_to`.
    moved_from: Sequences,
    moved_to: Sequences,
}

impl Places {
    pub(super) fn add(&mut self, in_source: u64, in_stream: u64) {
        if in_source == in_stream {
            self.unmoved.insert(in_stream);
        } else {
            self.moved_from.insert(in_source);
            self.moved_to.insert(in_stream);
        }
    }

    /// Returns the sequences in the stream of the messages up to `last` in the source.
    pub(super) fn up_to(&self, last: u64) -> Sequences {
        let index = self.moved_from.rank(last).checked_sub(1);
        let last_moved = index.and_then(|index| self.moved_to.select(index));
        up_to(&self.unmoved, last) | up_to(&self.moved_to, last_moved.unwrap_or(0))
    }
}

/// `places` has an entry for each source.
pub(super) fn count_repeats(
    snapshot: &StreamBackup,
    sources: &[Source],
    places: &[Places],
) -> Result<BTreeMap<String, u64>> {
    let own = sources.iter().zip(places);
    let own: Vec<_> = own
        .filter(|(source, _)| !source.kind.is_relative())
        .collect();
    let mut candidates = Vec::new();
    for consumer in snapshot
        .consumers
        .iter()
        .filter(|consumer| is_lasting(consumer))
    {
        let mut finished = Sequences::new();
        for (source, places) in &own {
            let mut saved = source.backup.consumers.iter();
            if let Some(saved) = saved.find(|saved| saved.name == consumer.name) {
                finished |= places.up_to(saved.state.ack_floor.stream);
            }
        }
        let repeated = consumer.unfinished(&finished);
        candidates.extend((!repeated.is_empty()).then_some((consumer, repeated)));
    }

    let all = (candidates.iter()).fold(Sequences::new(), |all, (_, repeated)| all | repeated);
    let consumers = candidates.iter().map(|(consumer, _)| *consumer);
    let matches = Matches::read(Content::of(snapshot).only(&all), consumers)?;
    let counts = candidates.iter().map(|(consumer, repeated)| {
        let messages = repeated.intersection_len(&matches.of(consumer));
        (consumer.name.clone(), messages)
    });
    Ok(counts.filter(|(_, messages)| *messages > 0).collect())
}

/// Whether a consumer is one of an application, which expects it to last.
pub(super) fn is_lasting(consumer: &Consumer) -> bool {
    consumer.is_durable() && !consumer.is_short_lived() && !consumer.is_sourcing()
}

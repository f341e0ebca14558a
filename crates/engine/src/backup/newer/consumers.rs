//! Chooses the consumers of a merged stream: all live ones, and those of the backup that fit beside them.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::progress::{Layout, Progress};
use crate::backup::undo::content::Content;
use crate::backup::undo::filters::Matches;
use lifeboat_archive::internal::{Consumer, Result};
use lifeboat_model::internal::config::{ConsumerConfig, RetentionPolicy, StreamConfig};
use lifeboat_model::internal::{Sequences, filter_patterns};

pub(super) struct MergedConsumers {
    pub(super) live: Vec<Progress>,
    /// Those that only the backup has.
    pub(super) returning: Vec<Consumer>,
    /// Those of the backup that the stream would reject, each with the reason.
    pub(super) left_out: BTreeMap<String, Misfit>,
    /// The messages that the stream keeps for these consumers.
    pub(super) retained: Sequences,
    /// The messages that the saved stream would have kept for its consumers.
    pub(super) retained_before: Sequences,
}

/// Why a stream has no place for a saved consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Misfit {
    /// A consumer with another name receives its jobs now.
    Succeeded,
    WorkQueue,
    Limits,
}

/// The consumers of one side of a merge.
#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    pub(super) config: &'a Map<String, Value>,
    pub(super) consumers: &'a [Consumer],
}

/// Decides which messages a retention policy keeps, from the consumers that it is shown.
#[derive(Default)]
struct Demand {
    claimed: Sequences,
    unfinished: Sequences,
}

impl MergedConsumers {
    pub(super) fn of(
        saved: Side<'_>,
        live: Side<'_>,
        stream: Content<'_>,
        layout: Layout<'_>,
    ) -> Result<Self> {
        let matches = Matches::read(stream, saved.consumers.iter().chain(live.consumers))?;
        let mut namesakes = BTreeMap::new();
        let mut demand_before = Demand::default();
        for consumer in saved.consumers {
            namesakes.insert(&consumer.name, consumer);
            let matching = &matches.of(consumer);
            demand_before.add(matching, consumer.unfinished(matching));
        }

        let (mut progresses, mut demand) = (Vec::new(), Demand::default());
        for consumer in live.consumers {
            let matching = &matches.of(consumer);
            let progress =
                Progress::of(consumer, namesakes.remove(&consumer.name), matching, layout);
            demand.add(matching, progress.unfinished());
            progresses.push(progress);
        }

        let (mut returning, mut left_out) = (Vec::new(), BTreeMap::new());
        for consumer in namesakes
            .into_values()
            .filter(|consumer| !consumer.is_short_lived())
        {
            if let Some(misfit) = find_misfit(consumer, live, &returning) {
                left_out.insert(consumer.name.clone(), misfit);
                continue;
            }
            let matching = &matches.of(consumer);
            demand.add(matching, consumer.unfinished(matching));
            returning.push(adapt_replicas(consumer, live.config));
        }

        Ok(Self {
            live: progresses,
            returning,
            left_out,
            retained: demand.retained(live.config, stream.messages),
            retained_before: demand_before.retained(saved.config, stream.messages),
        })
    }

    pub(super) fn into_consumers(self, kept: &Sequences) -> Vec<Consumer> {
        let live = self
            .live
            .into_iter()
            .map(|progress| progress.into_consumer(kept));
        live.chain(self.returning).collect()
    }
}

/// Finds why a server would reject a saved consumer, which would fail the restore of the whole stream.
fn find_misfit(saved: &Consumer, live: Side<'_>, returning: &[Consumer]) -> Option<Misfit> {
    let (stream, config) = (
        StreamConfig::of(live.config),
        ConsumerConfig::of(&saved.config),
    );
    let others = live.consumers.iter().chain(returning);
    let filters = filter_patterns(&saved.config);
    let shares_jobs = |other: &Consumer| {
        let others = filter_patterns(&other.config);
        let mut pairs = filters
            .iter()
            .flat_map(|filter| others.iter().map(move |other| (filter, other)));
        !other.is_sourcing() && pairs.any(|(filter, other)| filter.overlaps(other))
    };

    if stream.is_work_queue() && !saved.is_sourcing() {
        if !config.acknowledges_each() || config.start_sequence() != Some(1) {
            return Some(Misfit::WorkQueue);
        } else if live.consumers.iter().any(shares_jobs) {
            return Some(Misfit::Succeeded);
        } else if returning.iter().any(shares_jobs) {
            return Some(Misfit::WorkQueue);
        }
    }
    (!stream.admits_consumer(config, others.count() as u64)).then_some(Misfit::Limits)
}

/// A consumer can't have more replicas than its stream, and that of a queue needs as many.
fn adapt_replicas(saved: &Consumer, stream: &Map<String, Value>) -> Consumer {
    let mut consumer = saved.clone();
    let stream = StreamConfig::of(stream);
    if let Some(replicas) = ConsumerConfig::of(&saved.config).stated_replicas()
        && (replicas > stream.replicas() || (stream.is_queue() && replicas < stream.replicas()))
    {
        consumer
            .config
            .insert(String::from("num_replicas"), Value::from(0));
    }
    consumer
}

impl Demand {
    fn add(&mut self, matching: &Sequences, unfinished: Sequences) {
        self.claimed |= matching;
        self.unfinished |= unfinished;
    }

    fn retained(self, config: &Map<String, Value>, messages: &Sequences) -> Sequences {
        match StreamConfig::of(config).retention() {
            RetentionPolicy::Limits => messages.clone(),
            RetentionPolicy::Interest => self.unfinished,
            RetentionPolicy::WorkQueue => (messages - self.claimed) | self.unfinished,
        }
    }
}

//! Tells the purge of a queue from the work of its consumers: a job that was never delivered was not acknowledged.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::jetstream::{Connection, ConsumerInfo, StreamInfo, receives_all};
use lifeboat_archive::Consumer;
use lifeboat_archive::model::{SequencePair, parse_time_ns};

/// What a backup records of a consumer.
#[derive(Clone, Copy)]
pub(super) struct ConsumerSummary<'a> {
    pub(super) name: &'a String,
    pub(super) config: &'a Map<String, Value>,
    pub(super) created: Option<&'a str>,
    pub(super) delivered: SequencePair,
    pub(super) ack_floor: SequencePair,
}

impl<'a> From<&'a ConsumerInfo> for ConsumerSummary<'a> {
    fn from(live: &'a ConsumerInfo) -> Self {
        Self {
            name: &live.name,
            config: &live.config,
            created: live.created.as_deref(),
            delivered: live.delivered,
            ack_floor: live.ack_floor,
        }
    }
}

impl<'a> From<&'a Consumer> for ConsumerSummary<'a> {
    fn from(saved: &'a Consumer) -> Self {
        Self {
            name: &saved.name,
            config: &saved.config,
            // Message archives lack it, and block archives have another one after a restart.
            created: None,
            delivered: saved.state.delivered,
            ack_floor: saved.state.ack_floor,
        }
    }
}

/// A consumer that receives every job of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Worker {
    /// It identifies the consumer, also among those of the same name.
    pub(super) created_ns: i64,
    /// The last sequence that it has received.
    pub(super) sequence: u64,
    deliveries: u64,
}

impl Worker {
    pub(super) fn of(consumer: ConsumerSummary<'_>) -> Option<Self> {
        let created = consumer.created.filter(|_| receives_all(consumer.config));
        Some(Self {
            created_ns: parse_time_ns(created?)?,
            sequence: consumer.delivered.stream,
            deliveries: consumer.delivered.consumer,
        })
    }

    /// Stands for all consumers of a queue, of which none had received a later sequence.
    pub(super) fn up_to(sequence: u64) -> Self {
        Self {
            created_ns: 0,
            sequence,
            deliveries: 0,
        }
    }

    /// Returns the number of deliveries since then, if the consumer still exists and has not been set back.
    pub(super) async fn deliveries_since(
        self,
        connection: &Connection,
        stream: &StreamInfo,
    ) -> Option<u64> {
        self.deliveries_in(&connection.reach_consumers(stream).await.ok()?.0.infos)
    }

    pub(super) fn deliveries_in(self, consumers: &[ConsumerInfo]) -> Option<u64> {
        self.deliveries_until(self.find_in(consumers)?)
    }

    /// Returns its present state.
    pub(super) fn find_in(self, consumers: &[ConsumerInfo]) -> Option<Self> {
        let led = consumers.iter().filter(|one| one.is_led());
        let mut workers = led.filter_map(|one| Self::of(one.into()));
        workers.find(|one| one.created_ns == self.created_ns)
    }

    /// Returns the number of deliveries up to a later state, if that is of the same consumer.
    pub(super) fn deliveries_until(self, later: Self) -> Option<u64> {
        let own = later.deliveries.checked_sub(self.deliveries);
        own.filter(|_| later.created_ns == self.created_ns)
    }
}

/// Returns how many of the removed jobs were not delivered. A crash loses the count of the last deliveries, so a small difference
/// proves nothing.
pub(super) fn undelivered(removed: u64, deliveries: Option<u64>) -> u64 {
    let deliveries = deliveries.unwrap_or(u64::MAX);
    let excess = removed.saturating_sub(deliveries);
    if excess > deliveries / 4 { excess } else { 0 }
}

//! What a point records of the consumers of a queue.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::jetstream::{ConsumerInfo, receives_all};
use lifeboat_archive::internal::Consumer;
use lifeboat_archive::internal::model::{SequencePair, parse_time_ns};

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
    pub(super) deliveries: u64,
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
}

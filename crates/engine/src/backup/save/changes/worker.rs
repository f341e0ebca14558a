//! What a backup records of a consumer.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use lifeboat_archive::internal::Consumer;
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_model::internal::{SequencePair, filter_subjects, parse_time_ns};

/// A consumer, from a server or an archive.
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
            // Message archives lack it, and block archives have another one after a restart. The manifest has the right one.
            created: None,
            delivered: saved.state.delivered,
            ack_floor: saved.state.ack_floor,
        }
    }
}

/// How far a consumer has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Worker {
    /// It identifies the consumer, also among those of the same name. Manifests before version 5 lack it.
    pub(super) created_ns: Option<i64>,
    /// The last sequence that it has received.
    pub(super) sequence: u64,
    pub(super) deliveries: u64,
    /// Whether it is known to have no filter.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_unfiltered: bool,
}

impl Worker {
    pub(super) fn of(consumer: ConsumerSummary<'_>) -> Self {
        Self {
            created_ns: consumer.created.and_then(parse_time_ns),
            is_unfiltered: filter_subjects(consumer.config).all(|filter| filter == ">"),
            ..Self::at(consumer.delivered)
        }
    }

    pub(super) fn at(delivered: SequencePair) -> Self {
        Self {
            created_ns: None,
            sequence: delivered.stream,
            deliveries: delivered.consumer,
            is_unfiltered: false,
        }
    }
}

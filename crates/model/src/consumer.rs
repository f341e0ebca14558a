//! The position of a durable consumer, and what its configuration says.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::SubjectPattern;

/// Consumers with at least this inactivity threshold survive a restore.
const LONG_LIVED: Duration = Duration::from_secs(60);

/// The two sequences that a server records for each position of a consumer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SequencePair {
    /// The consumer sequence: the number of deliveries so far.
    #[serde(rename = "consumer_seq")]
    pub consumer: u64,
    /// The stream sequence.
    #[serde(rename = "stream_seq")]
    pub stream: u64,
}

/// The position of a durable consumer: the messages that it delivered and those that were acknowledged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerPosition {
    /// Name of the consumer.
    pub name: String,
    /// The last delivered message.
    pub delivered: SequencePair,
    /// The ack floor: all messages up to this one were acknowledged.
    pub ack_floor: SequencePair,
    /// Stream sequences above the ack floor that were delivered and not acknowledged.
    pub pending: BTreeSet<u64>,
}

impl ConsumerPosition {
    /// Returns the position of a new consumer that starts after a stream sequence.
    pub fn after(name: &str, sequence: u64) -> Self {
        let pair = SequencePair {
            consumer: 0,
            stream: sequence,
        };
        Self {
            name: name.to_owned(),
            delivered: pair,
            ack_floor: pair,
            pending: BTreeSet::new(),
        }
    }

    /// Whether a consumer at this position still has to deliver a message.
    pub fn must_deliver(&self, sequence: u64) -> bool {
        sequence > self.delivered.stream || self.pending.contains(&sequence)
    }
}

/// Returns the filter subjects in the configuration of a consumer. Without one, it receives all messages.
pub fn filter_subjects(config: &Map<String, Value>) -> impl Iterator<Item = &str> {
    let single = config.get("filter_subject").into_iter();
    let multiple = config.get("filter_subjects").and_then(Value::as_array);
    let filters = single.chain(multiple.into_iter().flatten());
    filters.filter_map(Value::as_str)
}

/// Like [`filter_subjects`], with `>` for a consumer without a filter.
pub fn filter_patterns(config: &Map<String, Value>) -> Vec<SubjectPattern> {
    let mut filters: Vec<_> = filter_subjects(config).flat_map(str::parse).collect();
    if filters.is_empty() {
        filters.extend(">".parse());
    }
    filters
}

/// Whether a consumer with this configuration is durable.
pub fn is_durable(config: &Map<String, Value>) -> bool {
    let name = config.get("durable_name").and_then(Value::as_str);
    name.is_some_and(|name| !name.is_empty())
}

/// Whether a consumer with this configuration and without a position starts with new messages, or the last ones.
pub fn starts_at_end(config: &Map<String, Value>) -> bool {
    let policy = config.get("deliver_policy").and_then(Value::as_str);
    policy.is_some_and(|policy| matches!(policy, "new" | "last" | "last_per_subject"))
}

/// Returns the time after which servers delete a consumer with this configuration if no client uses it.
pub fn inactive_threshold(config: &Map<String, Value>) -> Option<Duration> {
    let threshold = config.get("inactive_threshold")?.as_u64()?;
    (threshold > 0).then(|| Duration::from_nanos(threshold))
}

/// Whether servers delete a consumer with this configuration within a minute if no client uses it.
pub fn is_short_lived(config: &Map<String, Value>) -> bool {
    match inactive_threshold(config) {
        Some(threshold) => threshold < LONG_LIVED,
        // The default threshold of ephemeral consumers is five seconds.
        None => !is_durable(config),
    }
}

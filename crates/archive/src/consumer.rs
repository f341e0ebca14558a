//! A consumer in an archive: its configuration and its delivery state.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::defect::{Defect, DefectKind};
use super::error::ArchiveError;
use lifeboat_model::internal::{
    ConsumerPosition, SequencePair, Sequences, inactive_threshold, is_durable, is_short_lived,
};

/// A consumer in an archive.
#[derive(Debug, Clone, PartialEq)]
pub struct Consumer {
    /// Name of the consumer.
    pub name: String,
    /// Its configuration, as the server writes it.
    pub config: Map<String, Value>,
    /// Creation time, RFC 3339. Message archives do not contain it.
    pub created: Option<String>,
    /// Its delivery state.
    pub state: ConsumerState,
}

/// The full delivery state of a consumer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerState {
    /// The last delivered message.
    #[serde(default)]
    pub delivered: SequencePair,
    /// The ack floor: all messages up to this one were acknowledged or reached `max_deliver`.
    #[serde(default)]
    pub ack_floor: SequencePair,
    /// Delivered messages without an acknowledgement, by stream sequence.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub pending: BTreeMap<u64, Pending>,
    /// Number of redeliveries by stream sequence.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub redelivered: BTreeMap<u64, u64>,
}

/// A delivered message without an acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pending {
    /// Consumer sequence of the delivery. The serialized names are those of Go's `Pending`, which has no JSON
    /// tags.
    #[serde(rename = "Sequence")]
    pub sequence: u64,
    /// Time of the delivery, in nanoseconds since 1970. Block archives store whole seconds.
    #[serde(rename = "Timestamp")]
    pub time_ns: i64,
}

/// Reads `null` as the default, because Go writes an empty map as `null`.
fn null_as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl Consumer {
    /// Returns the position of the consumer.
    pub fn position(&self) -> ConsumerPosition {
        ConsumerPosition {
            name: self.name.clone(),
            delivered: self.state.delivered,
            ack_floor: self.state.ack_floor,
            pending: self.state.pending.keys().copied().collect(),
        }
    }

    /// Returns the first sequence that still needs a delivery.
    pub fn next_sequence(&self) -> u64 {
        let first_pending = self.state.pending.keys().next().copied();
        first_pending
            .unwrap_or(self.state.delivered.stream.saturating_add(1))
            .max(1)
    }

    /// Returns those of the messages that it has not finished, also if they have used up their deliveries.
    pub fn unfinished(&self, messages: &Sequences) -> Sequences {
        let state = &self.state;
        let mut undelivered = messages.clone();
        undelivered.remove_range(..=state.delivered.stream);
        let open: Sequences = state
            .pending
            .keys()
            .chain(state.redelivered.keys())
            .collect();
        undelivered | (open & messages)
    }

    /// Whether the consumer is durable. Clients recreate ephemeral and ordered consumers.
    pub fn is_durable(&self) -> bool {
        is_durable(&self.config)
    }

    /// Returns the time after which servers delete the consumer if no client uses it, also a durable one.
    pub fn inactive_threshold(&self) -> Option<Duration> {
        inactive_threshold(&self.config)
    }

    /// Whether servers delete the consumer within a minute if no client uses it.
    pub fn is_short_lived(&self) -> bool {
        is_short_lived(&self.config)
    }

    /// Whether a consumer without a position starts with new messages, or the last ones.
    pub fn starts_at_end(&self) -> bool {
        lifeboat_model::internal::starts_at_end(&self.config)
    }

    /// Whether the consumer has memory storage, even if its stream has file storage.
    pub fn is_in_memory(&self) -> bool {
        self.config.get("mem_storage") == Some(&Value::Bool(true))
    }

    /// Whether another stream uses the consumer to source or mirror this one. Servers reset such a consumer to its
    /// ack floor whenever that stream connects.
    pub fn is_sourcing(&self) -> bool {
        self.config.get("sourcing") == Some(&Value::Bool(true))
            || (self.config.get("ack_policy")).is_some_and(|policy| policy == "flow_control")
    }

    /// Returns the number of deliveries after which the consumer gives up a message without an acknowledgement.
    pub fn max_deliver(&self) -> Option<u64> {
        let policy = self.config.get("ack_policy").and_then(Value::as_str);
        let limit = self.config.get("max_deliver").and_then(Value::as_u64);
        limit.filter(|limit| *limit > 0 && matches!(policy, Some("explicit" | "all")))
    }

    /// Whether the state shows that a message was delivered `max_deliver` times.
    pub fn has_used_up_deliveries(&self, sequence: u64) -> bool {
        let redeliveries = self.state.redelivered.get(&sequence).copied();
        let is_pending = self.state.pending.contains_key(&sequence);
        let redeliveries = redeliveries.or(is_pending.then_some(0));
        (redeliveries.zip(self.max_deliver())).is_some_and(|(count, limit)| count >= limit - 1)
    }

    /// Returns the highest stream sequence that was delivered or acknowledged.
    pub fn last_sequence(&self) -> u64 {
        let state = &self.state;
        state.delivered.stream.max(state.ack_floor.stream)
    }

    /// Resets the consumer to its ack floor. All later messages are delivered again.
    pub fn resume_at_ack_floor(&mut self) {
        let state = &mut self.state;
        state.delivered = state.ack_floor;
        state.pending.clear();
        state.redelivered.clear();
    }

    /// Moves the ack floor before the oldest pending message.
    ///
    /// Suppose that messages 1 to 3 are pending, a purge removes 2, and a client acknowledges 3. Servers then store an ack
    /// floor of 3. They would skip message 1 after loading that state.
    pub fn lower_ack_floor(&mut self) {
        let floor = &mut self.state.ack_floor;
        let mut pending = self.state.pending.range(1..);
        if let Some((&sequence, delivery)) = pending.next()
            && sequence <= floor.stream
        {
            floor.stream = sequence - 1;
            floor.consumer = floor.consumer.min(delivery.sequence.saturating_sub(1));
        }
    }

    /// Resets the consumer to the end of its stream.
    pub(crate) fn reset_to_end(&mut self, last_sequence: u64) {
        let state = &mut self.state;
        for position in [&mut state.delivered, &mut state.ack_floor] {
            position.stream = position.stream.min(last_sequence);
        }
        state
            .pending
            .retain(|sequence, _| *sequence <= last_sequence);
        state
            .redelivered
            .retain(|sequence, _| *sequence <= last_sequence);
    }

    /// Returns the contradictions in the delivery state.
    pub fn check(&self) -> Vec<Defect> {
        let place = format!("consumer {}", self.name);
        let mut defects = Vec::new();
        let (delivered, ack_floor) = (self.state.delivered, self.state.ack_floor);
        if ack_floor.stream > delivered.stream || ack_floor.consumer > delivered.consumer {
            let detail = format!(
                "ack floor {} (consumer sequence {}) is beyond last delivery {} (consumer sequence \
                 {})",
                ack_floor.stream, ack_floor.consumer, delivered.stream, delivered.consumer
            );
            defects.push(DefectKind::ConsumerState.at(&place, detail));
        }
        let is_outside =
            |sequence: &&u64| **sequence <= ack_floor.stream || **sequence > delivered.stream;
        if let Some(sequence) = self.state.pending.keys().find(is_outside) {
            let detail = format!(
                "message {sequence} is pending, but not between ack floor {} and last delivery {}",
                ack_floor.stream, delivered.stream
            );
            defects.push(DefectKind::ConsumerState.at(&place, detail));
        }
        defects
    }
}

/// Limits the memory for the consumers of an archive, which are all kept in memory.
#[derive(Debug, Default)]
pub(super) struct ConsumerMemory {
    bytes: usize,
}

impl ConsumerMemory {
    /// The consumers of real streams need less.
    const MAX_BYTES: usize = 256 << 20;

    pub(super) fn add(&mut self, bytes: usize) -> Result<(), ArchiveError> {
        self.bytes += bytes;
        if self.bytes <= Self::MAX_BYTES {
            return Ok(());
        }
        let detail = "its consumers need more than 256 MiB of memory";
        Err(ArchiveError::unsupported("this archive", detail))
    }
}

/// Whether this is a valid name for a stream or a consumer. Servers accept more than ADR-6, such as a no-break space or a
/// control character (`isValidAssetName` in `jetstream.go`). No file can have a zero byte in its name.
pub fn is_valid_name(name: &str) -> bool {
    let forbidden = |c: char| c.is_ascii_whitespace() || ".*>/\\\0".contains(c);
    !name.is_empty() && name.len() <= 255 && !name.contains(forbidden)
}

//! The settings of a stream that decide what a message does to it.

use serde_json::{Map, Value};

use super::Unknown;
use super::envelope::Envelope;
use super::present::{Amount, Held};
use crate::config::{RetentionPolicy, StreamConfig};
use crate::removal::{RemovalRules, StreamKind};
use crate::{RECORD_BYTES, SubjectPattern};

/// What a stream in memory counts for a message, beside its subject, headers and payload.
const MEMORY_OVERHEAD: u64 = 16;
/// A record in a block has the length of its headers, if there are any.
const HEADER_LENGTH_BYTES: u64 = 4;
/// The longest payload that a server writes for a total of 128 bits.
const MAX_TOTAL_BYTES: u64 = 50;

/// What the messages of a stream are to its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// Each message counts by itself.
    Events,
    /// Each message waits for a consumer, and leaves when it is acknowledged.
    Jobs,
    /// The last message of a subject is the value of a key.
    Keys,
    /// A message names an object and its chunks.
    Objects,
    /// The last message of a subject has a total.
    Counters,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamModel {
    pub meaning: Meaning,
    pub retention: RetentionPolicy,
    pub(super) subjects: Vec<SubjectPattern>,
    pub(super) transformed: Option<SubjectPattern>,
    pub(super) max_messages: Option<u64>,
    pub(super) max_bytes: Option<u64>,
    pub(super) max_per_subject: Option<u64>,
    pub(super) max_message_size: Option<u64>,
    pub(super) discards_new: bool,
    pub(super) discards_new_per_subject: bool,
    pub(super) allows_rollups: bool,
    pub(super) allows_schedules: bool,
    pub(super) allows_ttls: bool,
    pub(super) is_sealed: bool,
    is_in_memory: bool,
    /// Whether publishers get a response.
    pub acknowledges: bool,
    /// For how long a publisher can repeat a message without a duplicate.
    pub duplicate_window_ns: u64,
    /// A server removes the messages before this sequence when it loads the stream.
    pub first_sequence: u64,
}

impl StreamModel {
    /// # Errors
    /// If a setting that the model does not know is set, or a choice has an unknown value.
    pub fn of(config: &Map<String, Value>) -> Result<Self, Unknown> {
        let rules = RemovalRules::of(config);
        match &rules.unknown_setting {
            Some(name) => Err(Unknown::Setting(name.clone())),
            None => Ok(Self::read(config, &rules)),
        }
    }

    /// Returns a stream that removes messages only by these two rules.
    pub fn replacing(max_per_subject: Option<u64>, allows_rollups: bool) -> Self {
        Self {
            max_per_subject,
            allows_rollups,
            ..Self::read(&Map::new(), &RemovalRules::default())
        }
    }

    fn read(config: &Map<String, Value>, rules: &RemovalRules) -> Self {
        let RemovalRules {
            kind,
            ref stated_limits,
            discards_new,
            discards_new_per_subject,
            allows_rollups,
            allows_ttls,
            allows_schedules,
            denies_purges,
            first_sequence,
            // These change nothing about the arrival of a message.
            limits: _,
            has_expiring_markers: _,
            denies_deletions: _,
            is_mirror: _,
            is_replicated: _,
            unknown_setting: _,
        } = *rules;
        let view = StreamConfig::of(config);
        let transform = view.field("subject_transform");
        let transformed = transform["src"].as_str().filter(|text| !text.is_empty());
        Self {
            meaning: meaning_of(view, kind),
            retention: stated_limits.policy,
            subjects: view.subjects().flat_map(str::parse).collect(),
            transformed: (transform.is_object())
                .then(|| transformed.unwrap_or(">").parse().ok())
                .flatten(),
            max_messages: stated_limits.messages,
            max_bytes: stated_limits.bytes,
            max_per_subject: stated_limits.per_subject,
            max_message_size: view.positive("max_msg_size"),
            discards_new,
            discards_new_per_subject,
            allows_rollups: allows_rollups && !denies_purges,
            allows_schedules,
            allows_ttls,
            is_sealed: view.is_sealed(),
            is_in_memory: view.is_in_memory(),
            acknowledges: view.field("no_ack") != true,
            duplicate_window_ns: view.positive("duplicate_window").unwrap_or(0),
            first_sequence: first_sequence.unwrap_or(0),
        }
    }

    /// Returns the stream as if it evicted old messages for new ones. A server does that when it loads an archive.
    #[must_use]
    pub fn evicting(&self) -> Self {
        Self {
            discards_new: false,
            discards_new_per_subject: false,
            ..self.clone()
        }
    }

    /// Whether the stream rejects new messages once it is full.
    pub fn rejects_when_full(&self) -> bool {
        self.discards_new
    }

    /// Whether a message can remove others although the stream is not full.
    pub fn replaces_messages(&self) -> bool {
        self.max_per_subject.is_some() || self.allows_rollups || self.allows_schedules
    }

    /// Whether it keeps fewer messages of a subject than another stream.
    pub fn keeps_fewer_per_subject(&self, other: &Self) -> bool {
        self.max_per_subject.unwrap_or(u64::MAX) < other.max_per_subject.unwrap_or(u64::MAX)
    }

    /// Returns the subjects whose earlier messages a message can replace.
    pub fn affected_subjects<'a>(
        &self,
        message: &'a Envelope,
    ) -> impl Iterator<Item = &'a Vec<u8>> {
        let affects_own =
            self.max_per_subject.is_some() || self.allows_schedules || message.rollup.is_some();
        let own = affects_own.then_some(&message.subject);
        own.into_iter().chain(&message.ended_schedule)
    }

    /// Whether the stream can be full.
    pub fn has_capacity(&self) -> bool {
        self.max_messages.is_some() || self.max_bytes.is_some()
    }

    /// Returns by how much these messages exceed `max_msgs` and `max_bytes`.
    pub fn excess(&self, amount: Amount) -> Amount {
        let above = |limit: Option<u64>, used: u64| used.saturating_sub(limit.unwrap_or(u64::MAX));
        Amount {
            messages: above(self.max_messages, amount.messages),
            bytes: above(self.max_bytes, amount.bytes),
        }
    }

    /// Returns the changes such as `max_msgs=240` with which the stream has room for these messages.
    pub fn limits_for(&self, amount: Amount) -> Vec<String> {
        let excess = self.excess(amount);
        let messages = (excess.messages > 0).then(|| format!("max_msgs={}", amount.messages));
        let bytes = (excess.bytes > 0).then(|| format!("max_bytes={}", amount.bytes));
        messages.into_iter().chain(bytes).collect()
    }

    /// Describes a message as the stream holds it.
    pub fn hold(&self, message: &Envelope) -> Held {
        let overhead = if self.is_in_memory {
            MEMORY_OVERHEAD
        } else if message.header_bytes > 0 {
            RECORD_BYTES as u64 + HEADER_LENGTH_BYTES
        } else {
            RECORD_BYTES as u64
        };
        let is_unstored_increment = message.is_increment && message.payload_bytes == 0;
        let total = if is_unstored_increment {
            MAX_TOTAL_BYTES
        } else {
            0
        };
        Held {
            sequence: message.sequence,
            bytes: overhead + total + message.subject.len() as u64 + message.published_bytes(),
            is_schedule: message.is_schedule && self.allows_schedules,
        }
    }
}

fn meaning_of(config: StreamConfig<'_>, kind: StreamKind) -> Meaning {
    if config.field("allow_msg_counter") == true {
        return Meaning::Counters;
    }
    match kind {
        _ if config.is_queue() => Meaning::Jobs,
        StreamKind::KeyValue => Meaning::Keys,
        StreamKind::ObjectStore => Meaning::Objects,
        StreamKind::Plain | StreamKind::Mqtt => Meaning::Events,
    }
}

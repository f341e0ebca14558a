//! A stream at one moment. A field that is not set was not read.

use crate::removal::RemovalRules;
use crate::{Retention, Sequences};

/// By how much a new leader's clock can be behind, so that a later message is older.
pub(super) const LEADER_SKEW_NS: i64 = 100_000_000;

/// A sequence and the time of its message, which together identify the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    pub sequence: u64,
    pub time_ns: i64,
}

impl Mark {
    pub fn new(sequence: u64, time_ns: i64) -> Self {
        Self { sequence, time_ns }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    pub messages: u64,
    pub first_sequence: u64,
    pub last_sequence: u64,
    pub first_time_ns: Option<i64>,
    pub bytes: Option<u64>,
    pub subjects: Option<u64>,
}

impl Counts {
    /// Counts the sequences without a message between the first message and the last sequence.
    pub fn gaps(&self) -> u64 {
        if self.messages == 0 {
            return 0;
        }
        let width = self.last_sequence.saturating_sub(self.before_first());
        width.saturating_sub(self.messages)
    }

    pub(super) fn before_first(&self) -> u64 {
        self.first_sequence.saturating_sub(1)
    }
}

/// How far a stream had come when the reading began. The backup of a busy stream can have later sequences too.
#[derive(Debug, Clone, Copy, Default)]
pub struct End {
    pub sequence: u64,
    /// No message up to the sequence is younger.
    pub time_ns: Option<i64>,
    /// Whether the time is the maximum over all messages, and not only the time of the last message.
    pub is_exact: bool,
}

/// A consumer, as far as its deliveries account for messages.
#[derive(Debug, Clone, Default)]
pub struct Worker {
    /// Empty unless a server has reported the consumer.
    pub name: String,
    /// The digest of its name, if that is known.
    pub id: Option<String>,
    pub created_ns: Option<i64>,
    /// The last sequence that it has delivered.
    pub sequence: u64,
    pub deliveries: Option<u64>,
    /// The number of deliveries up to its ack floor.
    pub acknowledged: u64,
    /// Whether its filters match all subjects of its stream.
    pub covers_stream: bool,
    /// Whether it began at the first message.
    pub starts_at_first: bool,
    /// Whether it serves a mirror or a source. It then counts from zero whenever the copy connects.
    pub serves_copy: bool,
}

impl Worker {
    pub(super) fn receives_all(&self) -> bool {
        self.covers_stream && self.starts_at_first
    }
}

/// The messages of an earlier sighting that a bucket lacks, although nothing has replaced them.
#[derive(Debug, Clone, Default)]
pub struct KeyChanges {
    /// The values of each key that is gone, or has too few newer values.
    pub values: Vec<Sequences>,
    /// The messages that others still depend on: a chunk of an object, or a message whose older value is still there.
    pub needed: Sequences,
    /// Whether all removed messages were compared.
    pub is_complete: bool,
}

/// How far a mirror or source has copied a queue.
#[derive(Debug, Clone)]
pub struct CopyPosition {
    pub copy: String,
    pub sequence: u64,
}

/// What [probes](super::Probe) have read of a stream for the comparison with one earlier sighting.
#[derive(Debug, Clone, Default)]
pub struct Answers {
    /// The last message up to [`Sighting::last_dated`] of the earlier sighting.
    pub witness: Option<Mark>,
    pub keys: Option<KeyChanges>,
    pub begins_with_rollup: Option<bool>,
    pub slowest_copy: Option<CopyPosition>,
}

/// What is known of the limits from an earlier sighting up to an edit.
#[derive(Debug, Clone, Default)]
pub enum EarlierLimits {
    #[default]
    Digest,
    Known(Retention),
    /// A later backup has had further ones.
    EditedAgain,
}

#[derive(Debug, Clone, Default)]
pub struct Sighting {
    pub created_ns: Option<i64>,
    pub read_at_ns: Option<i64>,
    /// Only the rules of the later sighting are used, because restore points store just a digest of the limits.
    pub rules: RemovalRules,
    pub limits_digest: Option<String>,
    pub limits: EarlierLimits,
    pub counts: Counts,
    pub end: End,
    /// A message up to this sequence that the sighting lacks was removed. A later one can have been left out.
    pub settled_sequence: u64,
    /// Some messages that the stream has or had.
    pub marks: Vec<Mark>,
    /// Further times, which only show the ages of messages.
    pub ages: Vec<Mark>,
    pub live: Option<Sequences>,
    /// The messages that only say that a key was deleted.
    pub markers: Option<Sequences>,
    /// Whether this or a recent sighting shows that clients delete keys.
    pub has_had_markers: bool,
    pub may_have_ttls: bool,
    pub workers: Option<Vec<Worker>>,
    /// Whether its server lets clients reset a consumer, which then counts its deliveries from zero.
    pub allows_resets: bool,
    /// Its server's limit for the size of a message.
    pub max_payload: Option<u64>,
    /// Before 2.15, a server outside a cluster dates a stream anew after a restart, an update and another restart.
    pub moves_creation_time: bool,
    pub answers: Answers,
}

impl Sighting {
    /// Returns the last sequence at which a message shows whether a stream has this history.
    pub fn last_dated(&self) -> u64 {
        if self.end.is_exact {
            self.counts.last_sequence
        } else {
            self.end.sequence
        }
    }

    /// Whether a message has taken a sequence that this history has used for another message.
    pub fn is_contradicted_by(&self, message: Mark) -> bool {
        let end = self.end;
        let is_dated =
            message.sequence <= end.sequence || (end.is_exact && self.has(message.sequence));
        let is_too_young = end.time_ns.is_some_and(|end_ns| {
            let may_be_skewed = !end.is_exact && message.sequence < end.sequence;
            message.time_ns > end_ns.saturating_add(if may_be_skewed { LEADER_SKEW_NS } else { 0 })
        });
        let differs = |mark: &Mark| mark.sequence == message.sequence && *mark != message;
        (is_dated && is_too_young) || self.marks.iter().any(differs)
    }

    /// Whether a later sighting has one of the very messages of this one.
    pub fn shares_message(&self, later: &Self) -> bool {
        later
            .known_messages()
            .any(|mark| self.marks.contains(&mark) || self.end.time_ns == Some(mark.time_ns))
    }

    pub fn has_other_limits_than(&self, later: &Self) -> bool {
        self.limits_digest.is_some() && self.limits_digest != later.limits_digest
    }

    pub(super) fn known_messages(&self) -> impl Iterator<Item = Mark> {
        self.marks.iter().copied().chain(self.answers.witness)
    }

    /// Whether it is known to have a message.
    pub fn has(&self, sequence: u64) -> bool {
        self.live
            .as_ref()
            .is_some_and(|live| live.contains(sequence))
    }

    /// Returns the highest sequence that can have a message.
    pub(super) fn newest(&self) -> u64 {
        self.live
            .as_ref()
            .map_or(self.counts.last_sequence, |live| live.max().unwrap_or(0))
    }
}

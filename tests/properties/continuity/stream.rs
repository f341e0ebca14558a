//! A stream in memory, which shares no code with the model. Each message has a hidden identity.

use serde_json::{Value, json};

pub(super) const SECOND: i64 = 1_000_000_000;
pub(super) const MAX_PAYLOAD: u64 = 100;
/// What a memory store counts for a message with a subject such as `k.7`, and for the header of a marker.
const FRAMING: u64 = 19;
const MARKER_HEADER: u64 = 31;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Log,
    Queue,
    Bucket { history: usize },
}

/// A limit of 0 is none.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Limits {
    pub(super) messages: usize,
    pub(super) bytes: u64,
    pub(super) age_ns: i64,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    Publish {
        id: u64,
        key: u8,
        size: u64,
    },
    DeleteKey {
        id: u64,
        key: u8,
    },
    Compact,
    FinishJob,
    /// A new leader's clock can be behind.
    ShiftClock(i64),
    Edit(Limits),
    Purge {
        keep: usize,
    },
    PurgeKey(u8),
    Wipe,
    Recreate,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Message {
    pub(super) id: u64,
    pub(super) sequence: u64,
    pub(super) time_ns: i64,
    pub(super) key: u8,
    pub(super) is_marker: bool,
    bytes: u64,
}

#[derive(Debug, Clone)]
pub(super) struct Stream {
    pub(super) kind: Kind,
    pub(super) limits: Limits,
    pub(super) now_ns: i64,
    pub(super) created_ns: i64,
    pub(super) messages: Vec<Message>,
    /// The last message, even if it was removed.
    pub(super) last: Option<Message>,
    /// The sequences that the worker has received.
    pub(super) deliveries: Vec<u64>,
}

impl Stream {
    pub(super) fn new(kind: Kind, limits: Limits, now_ns: i64) -> Self {
        Self {
            kind,
            limits,
            now_ns,
            created_ns: now_ns,
            messages: Vec::new(),
            last: None,
            deliveries: Vec::new(),
        }
    }

    pub(super) fn history(&self) -> Option<usize> {
        match self.kind {
            Kind::Bucket { history } => Some(history),
            Kind::Log | Kind::Queue => None,
        }
    }

    pub(super) fn name(&self) -> &'static str {
        if self.history().is_some() {
            "KV_s"
        } else {
            "S"
        }
    }

    pub(super) fn config(&self) -> Value {
        json!({
            "name": self.name(),
            "subjects": ["k.*"],
            "storage": "memory",
            "retention": if self.kind == Kind::Queue { "workqueue" } else { "limits" },
            "max_msgs": self.limits.messages,
            "max_bytes": self.limits.bytes,
            "max_age": self.limits.age_ns,
            "max_msgs_per_subject": self.history().unwrap_or(0),
            "allow_rollup_hdrs": self.history().is_some(),
        })
    }

    pub(super) fn last_sequence(&self) -> u64 {
        self.last.map_or(0, |message| message.sequence)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.messages.iter().map(|message| message.bytes).sum()
    }

    pub(super) fn has(&self, id: u64) -> bool {
        self.messages.iter().any(|message| message.id == id)
    }

    pub(super) fn of_key(&self, key: u8) -> Vec<Message> {
        self.messages
            .iter()
            .filter(|message| message.key == key)
            .copied()
            .collect()
    }

    /// Whether the message is a marker, or a later marker has deleted its key.
    pub(super) fn is_deleted(&self, message: &Message) -> bool {
        self.of_key(message.key)
            .iter()
            .any(|other| other.is_marker && other.sequence >= message.sequence)
    }

    pub(super) fn deleted_keys(&self) -> Vec<u8> {
        (0..10)
            .filter(|key| self.of_key(*key).last().is_some_and(|last| last.is_marker))
            .collect()
    }

    pub(super) fn apply_all(&mut self, steps: &[Step]) {
        steps.iter().for_each(|step| self.apply(*step));
    }

    pub(super) fn apply(&mut self, step: Step) {
        self.now_ns += SECOND / 100;
        match step {
            Step::Publish { id, key, size } => self.store(id, key, Some(size)),
            Step::DeleteKey { id, key } => self.store(id, key, None),
            Step::Compact => {
                let deleted = self.deleted_keys();
                self.messages
                    .retain(|message| !deleted.contains(&message.key));
            }
            Step::FinishJob if self.messages.is_empty() => {}
            Step::FinishJob => self.deliveries.push(self.messages.remove(0).sequence),
            Step::ShiftClock(shift_ns) => self.now_ns += shift_ns,
            Step::Edit(limits) => self.limits = limits,
            Step::Purge { keep } => drop(
                self.messages
                    .drain(..self.messages.len().saturating_sub(keep)),
            ),
            Step::PurgeKey(key) => self.messages.retain(|message| message.key != key),
            Step::Wipe => {
                *self = Self {
                    created_ns: self.created_ns,
                    ..Self::new(self.kind, self.limits, self.now_ns)
                }
            }
            Step::Recreate => *self = Self::new(self.kind, self.limits, self.now_ns),
        }
        while self.exceeds_limits() {
            self.messages.remove(0);
        }
    }

    fn store(&mut self, id: u64, key: u8, size: Option<u64>) {
        let message = Message {
            id,
            key,
            sequence: self.last_sequence() + 1,
            time_ns: self.now_ns,
            is_marker: size.is_none(),
            bytes: FRAMING + size.unwrap_or(MARKER_HEADER),
        };
        self.last = Some(message);
        self.messages.push(message);
        let values = self.of_key(key);
        if self.history().is_some_and(|history| values.len() > history) {
            self.messages.retain(|message| message.id != values[0].id);
        }
    }

    fn exceeds_limits(&self) -> bool {
        let age_ns = self
            .messages
            .first()
            .map_or(0, |first| self.now_ns - first.time_ns);
        (1..self.messages.len()).contains(&self.limits.messages)
            || (1..self.bytes()).contains(&self.limits.bytes)
            || (1..age_ns).contains(&self.limits.age_ns)
    }
}

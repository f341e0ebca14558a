//! Removes what a stream would have removed for its newer messages. A server that loads an archive ignores rollups, and the
//! comparison would take its evictions for a loss.

use std::collections::{BTreeMap, HashMap};

use serde_json::{Map, Value};

use super::selection::Content;
use lifeboat_archive::model::config::StreamConfig;
use lifeboat_archive::{Message, MessageTotals, Result, Sequences};

/// What a stream in memory counts for a message, beside its subject, headers and payload.
const MEMORY_OVERHEAD: u64 = 16;

#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    per_subject: Option<u64>,
    messages: Option<u64>,
    bytes: Option<u64>,
    allows_rollups: bool,
    is_in_memory: bool,
    /// Whether a full stream rejects new messages, and so evicts none.
    pub(super) rejects_new: bool,
}

impl Limits {
    pub(super) fn of(config: &Map<String, Value>) -> Self {
        let field = |name| config.get(name).unwrap_or(&Value::Null);
        let limit = |name| field(name).as_u64().filter(|limit| *limit > 0);
        Self {
            per_subject: limit("max_msgs_per_subject"),
            messages: limit("max_msgs"),
            bytes: limit("max_bytes"),
            allows_rollups: field("allow_rollup_hdrs") == true,
            is_in_memory: StreamConfig::of(config).is_in_memory(),
            rejects_new: field("discard") == "new",
        }
    }

    /// Returns the messages that later ones of their subjects replace, or that an `added` message rolls up.
    pub(super) fn find_replaced(self, stream: Content<'_>, added: &Additions) -> Result<Sequences> {
        let mut replaced = Sequences::new();
        if self.per_subject.is_none() && !self.allows_rollups {
            return Ok(replaced);
        }

        let mut by_subject = HashMap::<Vec<u8>, Sequences>::new();
        stream.for_each(|message| {
            if added.rollups.contains_key(message.subject) {
                let values = by_subject.entry(message.subject.to_vec());
                values.or_default().insert(message.sequence);
            }
        })?;
        for (subject, values) in by_subject {
            let surplus = values
                .len()
                .saturating_sub(self.per_subject.unwrap_or(u64::MAX));
            let first_kept = values.select(surplus).unwrap_or(0);
            let rollup = added.rollups[&subject].filter(|_| self.allows_rollups);
            let first_kept = first_kept.max(rollup.unwrap_or(0));
            replaced.extend(values.iter().take_while(|value| *value < first_kept));
        }

        if let Some(rollup) = added.last_full_rollup.filter(|_| self.allows_rollups) {
            let mut earlier = stream.live.clone();
            earlier.remove_range(rollup..);
            replaced |= earlier;
        }
        Ok(replaced)
    }

    /// Returns the oldest messages that exceed `max_msgs` or `max_bytes`, and the totals of the others.
    pub(super) fn find_excess(self, stream: Content<'_>) -> Result<(Sequences, MessageTotals)> {
        let (mut messages, mut bytes) = (stream.live.len(), 0);
        if self.bytes.is_some() {
            stream.for_each(|message| bytes += self.size_of(message))?;
        }

        let (mut excess, mut totals) = (Sequences::new(), MessageTotals::default());
        stream.for_each(|message| {
            let is_full = self.messages.is_some_and(|limit| messages > limit)
                || self.bytes.is_some_and(|limit| bytes > limit);
            if is_full {
                excess.insert(message.sequence);
                messages -= 1;
                bytes = bytes.saturating_sub(self.size_of(message));
            } else {
                totals.add(message);
            }
        })?;
        Ok((excess, totals))
    }

    fn size_of(self, message: &Message<'_>) -> u64 {
        if self.is_in_memory {
            let content = message.subject.len() + message.headers.len() + message.payload.len();
            content as u64 + MEMORY_OVERHEAD
        } else {
            message.stored_bytes()
        }
    }
}

/// What the added messages do to earlier ones.
#[derive(Debug, Default)]
pub(super) struct Additions {
    /// Their subjects, each with the last message that rolls it up.
    rollups: BTreeMap<Vec<u8>, Option<u64>>,
    last_full_rollup: Option<u64>,
}

impl Additions {
    pub(super) fn add(&mut self, message: &Message<'_>) {
        let of_subject = self.rollups.entry(message.subject.to_vec()).or_default();
        let sequence = Some(message.sequence);
        match message.header("Nats-Rollup") {
            Some("sub") => *of_subject = sequence.max(*of_subject),
            Some("all") => self.last_full_rollup = sequence.max(self.last_full_rollup),
            Some(_) | None => {}
        }
    }
}

//! Extends the fate of a message back to its first sending: which attempts were made, and which of them the stream stored.
//!
//! A publish without an acknowledgement has no fate of its own. It was stored if a replica or a delivery shows its payload at a
//! sequence that no acknowledged message explains.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::reason::Fate;
use super::sendings::{Sending, SendingKind, Setbacks, group};
use super::stream::{Model, StreamCheck};
use crate::checker::index::{Attempt, Key};
use crate::history::{NO_RESPONDERS, PublishOutcome};
use crate::model::{is_conflict, matches};
use lifeboat_model::internal::Digest;

/// A message at one sequence of a stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) key: Key<'a>,
    pub(crate) sequence: u64,
    pub(crate) subject: &'a str,
    payload: Option<Digest>,
    /// Empty if it has none, or if only a delivery shows the entry.
    id: &'a str,
    at_us: u64,
    /// Not set if the stream has not acknowledged it.
    pub(crate) fate: Option<Fate>,
}

/// A message from its first sending to its entries in a stream.
#[derive(Debug)]
pub(crate) struct Journey<'a> {
    /// Not set unless an application has sent the message.
    pub(crate) sending: Option<Sending<'a>>,
    pub(crate) entries: Vec<Entry<'a>>,
    pub(crate) storage: Storage,
    /// The reported IDs that its payload or its headers contain.
    pub(crate) ids: Vec<&'a str>,
}

/// How often a stream has stored a message, whatever became of it later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Storage {
    Never,
    Once,
    Repeatedly,
    /// See [`SendingKind::Ambiguous`].
    Ambiguous,
    /// The stream was not read, or has removed messages that nothing else shows.
    Unseen,
}

impl<'a> Journey<'a> {
    pub(crate) fn subject(&self) -> &'a str {
        match &self.sending {
            Some(sending) => &sending.first.publish.subject,
            None => self.entries.first().map_or("", |entry| entry.subject),
        }
    }

    pub(crate) fn sent_at_us(&self) -> u64 {
        match &self.sending {
            Some(sending) => sending.first.publish.sent_at_us,
            None => self.entries.first().map_or(0, |entry| entry.at_us),
        }
    }

    /// The digests by which a test can name the message: those of its payloads, headers and IDs.
    pub(crate) fn names(&self) -> BTreeSet<Digest> {
        let attempts = || self.sending.iter().flat_map(Sending::attempts);
        let ids = attempts()
            .filter_map(Attempt::id)
            .chain(self.entries.iter().map(|entry| entry.id))
            .chain(self.ids.iter().copied());
        ids.filter(|id| !id.is_empty())
            .map(|id| Digest::of(id.as_bytes()))
            .chain(attempts().map(|attempt| attempt.publish.payload))
            .chain(attempts().filter_map(|attempt| Some(attempt.publish.headers?[0])))
            .chain(self.entries.iter().filter_map(|entry| entry.payload))
            .collect()
    }
}

impl<'a> Model<'a> {
    /// The messages for a subject on which no stream listens. Only their ID distinguishes them from requests to other clients.
    pub(crate) fn strays(&self, setbacks: &Setbacks) -> Vec<Journey<'a>> {
        let attempts = self.index.service.attempts.iter().filter(|attempt| {
            matches!(&attempt.publish.outcome, PublishOutcome::Rejected { reason } if reason == NO_RESPONDERS)
                && attempt.id().is_some()
                && self.streams().all(|check| check.stream.config().is_some() && !check.listens_on(&attempt.publish.subject))
        });
        let sendings = group(attempts.copied().collect(), setbacks).into_iter();
        sendings
            .map(|sending| Journey {
                sending: Some(sending),
                entries: Vec::new(),
                storage: Storage::Never,
                ids: Vec::new(),
            })
            .collect()
    }

    pub(crate) fn setbacks(&self) -> Setbacks {
        let consumers = self
            .streams
            .values()
            .flat_map(|stream| stream.consumers.values());
        let mut spans = Vec::new();
        for consumer in consumers.filter(|consumer| consumer.app.is_some()) {
            let mut previous = BTreeMap::new();
            for delivery in &consumer.deliveries {
                let at_us = self.index.events[delivery.event].at_us;
                spans.extend(
                    previous
                        .insert(delivery.key, at_us)
                        .map(|earlier_us| earlier_us..at_us),
                );
            }
        }
        Setbacks {
            redeliveries: spans,
            outages: self.index.faults.len() + self.index.service.disconnections.len(),
        }
    }
}

impl<'a> StreamCheck<'a> {
    /// Returns the journeys of all messages. There are none if no application has used the stream.
    pub(crate) fn journeys(&self, setbacks: &Setbacks) -> Vec<Journey<'a>> {
        let attempts = self.attempts();
        if attempts.is_empty() && self.stream.app_events.is_empty() {
            return Vec::new();
        }
        let mut entries = self.entries();
        let may_hide_entries = self.may_hide_entries(&entries);
        let sendings = group(attempts, setbacks);
        let mut owned: Vec<Vec<_>> = Vec::new();
        for sending in &sendings {
            let keys = sending
                .attempts()
                .map(|attempt| Key::Recorded(attempt.event));
            owned.push(keys.filter_map(|key| entries.remove(&key)).collect());
        }
        let others = assign_unacknowledged(&sendings, &mut owned, entries.into_values());
        let sent = sendings
            .into_iter()
            .zip(owned)
            .map(|(sending, entries)| Journey {
                storage: decide_storage(&sending, &entries, may_hide_entries),
                sending: Some(sending),
                entries,
                ids: Vec::new(),
            });
        let of_others = others.into_iter().map(|entry| Journey {
            sending: None,
            entries: vec![entry],
            storage: Storage::Once,
            ids: Vec::new(),
        });
        sent.chain(of_others).collect()
    }

    fn listens_on(&self, subject: &str) -> bool {
        self.stream
            .subject_filters()
            .any(|filter| matches(filter, subject))
    }

    /// The publishes of applications to this stream. The stream changes the payloads of counters, so they can't be followed.
    fn attempts(&self) -> Vec<Attempt<'a>> {
        let attempts = self.index.service.attempts.iter().filter(|attempt| {
            let publish = attempt.publish;
            let is_own = match &publish.outcome {
                PublishOutcome::Acknowledged(ack) => {
                    ack.stream.as_deref() == Some(self.stream.name)
                }
                PublishOutcome::Rejected { reason } if is_conflict(reason) => false,
                PublishOutcome::Rejected { .. } | PublishOutcome::Unknown { .. } => {
                    self.listens_on(&publish.subject)
                }
            };
            is_own && !publish.is_counter
        });
        attempts.copied().collect()
    }

    /// The messages that the stream has acknowledged, stores, or has delivered.
    fn entries(&self) -> BTreeMap<Key<'a>, Entry<'a>> {
        let started_ns = self.index.wall_time_ns(0).unwrap_or(0);
        let to_history_time =
            |time_ns: i64| u64::try_from(time_ns.saturating_sub(started_ns) / 1000).unwrap_or(0);
        let acknowledged = self.fates().map(|(message, fate)| Entry {
            key: message.key,
            sequence: message.sequence,
            subject: message.subject,
            payload: self.stream.payload_of(message),
            id: message.id,
            at_us: message.sent_at_us,
            fate: Some(fate),
        });
        let stored = self.state.by_sequence.values().map(|message| Entry {
            key: self.key_of(message),
            sequence: message.sequence,
            subject: &message.subject,
            payload: Some(message.payload),
            id: &message.id,
            at_us: to_history_time(message.time_ns),
            fate: None,
        });
        let deliveries = self
            .state
            .consumers
            .values()
            .flat_map(|consumer| consumer.received.values());
        let delivered = deliveries.map(|delivery| Entry {
            key: delivery.key,
            sequence: delivery.sequence,
            subject: delivery.subject,
            payload: match delivery.key {
                Key::Foreign(_, payload) => Some(payload),
                Key::Id(_) | Key::Recorded(_) => None,
            },
            id: "",
            at_us: delivery.time_ns.map_or(0, to_history_time),
            fate: None,
        });
        let mut entries = BTreeMap::new();
        for entry in acknowledged.chain(stored).chain(delivered) {
            // A transform can have changed the subject after the publish.
            entries.entry(entry.key).or_insert(entry).subject = entry.subject;
        }
        entries
    }

    fn may_hide_entries(&self, entries: &BTreeMap<Key<'a>, Entry<'a>>) -> bool {
        let stream = self.stream;
        let known = BTreeSet::from_iter(entries.values().map(|entry| entry.sequence));
        let has_unknown_sequences = self
            .bounds()
            .is_none_or(|(_, last)| last > known.len() as u64);
        let removes = self.stream_rules.retention.removes_messages() || stream.has_deletions();
        stream.is_unread()
            || !stream.restores.is_empty()
            || !stream.delete_events.is_empty()
            || (removes && has_unknown_sequences)
    }
}

fn is_unanswered(attempt: &Attempt<'_>) -> bool {
    matches!(attempt.publish.outcome, PublishOutcome::Unknown { .. })
}

/// Gives each entry without an acknowledgement to a sending with such an attempt. Returns the entries that are left.
fn assign_unacknowledged<'a>(
    sendings: &[Sending<'a>],
    owned: &mut [Vec<Entry<'a>>],
    entries: impl Iterator<Item = Entry<'a>>,
) -> Vec<Entry<'a>> {
    // The positions of the sendings, by payload. Those without an entry come first, so that no guess causes an alarm.
    let mut candidates: BTreeMap<Digest, VecDeque<usize>> = BTreeMap::new();
    for (position, sending) in sendings.iter().enumerate().rev() {
        for (number, attempt) in sending
            .attempts()
            .filter(|attempt| is_unanswered(attempt))
            .enumerate()
        {
            let queue = candidates.entry(attempt.publish.payload).or_default();
            match number == 0 && owned[position].is_empty() {
                true => queue.push_front(position),
                false => queue.push_back(position),
            }
        }
    }
    let mut others = Vec::new();
    for entry in entries {
        let payload = entry.payload.filter(|_| entry.fate.is_none());
        match payload.and_then(|payload| candidates.get_mut(&payload)?.pop_front()) {
            Some(position) => owned[position].push(entry),
            None => others.push(entry),
        }
    }
    others
}

fn decide_storage(sending: &Sending<'_>, entries: &[Entry<'_>], may_hide_entries: bool) -> Storage {
    let kept = entries
        .iter()
        .filter(|entry| !entry.fate.is_some_and(Fate::is_loss));
    match (sending.kind, entries) {
        (SendingKind::Ambiguous, _) => Storage::Ambiguous,
        (SendingKind::ReusedId, _) => Storage::Never,
        (_, []) if may_hide_entries && sending.attempts().any(is_unanswered) => Storage::Unseen,
        (_, []) => Storage::Never,
        _ if kept.count() > 1 => Storage::Repeatedly,
        _ => Storage::Once,
    }
}

//! Finds out which acknowledged message a stored or delivered one is.
//!
//! The workload gives its messages ids. Those of applications usually have none: they are known by their sequence and
//! content, and equal ones by the time at which the server stored them. A sequence alone identifies nothing, because servers
//! assign the same sequences again after a restore.

use std::collections::{BTreeMap, BTreeSet};

use super::lives::CLOCK_ERROR_NS;
use crate::checker::index::{
    AckedMessage, Client, EventNumber, HistoryIndex, Key, StreamIndex, UnknownPublish,
};
use lifeboat_model::internal::{Digest, Fingerprint};

/// A message as a replica stores it, or as a client receives it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sighting<'a> {
    pub(crate) sequence: u64,
    pub(crate) subject: &'a str,
    /// Not set if only headers were delivered.
    pub(crate) payload: Option<Digest>,
    pub(crate) id: Option<&'a str>,
    pub(crate) time_ns: Option<i64>,
    /// It was sent before this event.
    pub(crate) event: EventNumber,
}

impl<'a> Sighting<'a> {
    pub(crate) fn of(message: &'a Fingerprint, event: EventNumber) -> Self {
        Self {
            sequence: message.sequence,
            subject: &message.subject,
            payload: Some(message.payload),
            id: Some(&message.id),
            time_ns: Some(message.time_ns),
            event,
        }
    }
}

/// A stream whose messages another one may have.
pub(crate) struct Origin<'a> {
    pub(crate) stream: &'a StreamIndex<'a>,
    /// Whether they have the same sequences there.
    pub(crate) keeps_sequences: bool,
    /// Whether they can have others.
    pub(crate) renumbers: bool,
}

pub(crate) struct Identities<'a> {
    index: &'a HistoryIndex<'a>,
    by_sequence: BTreeMap<u64, Vec<&'a AckedMessage<'a>>>,
    /// The messages that can be at any sequence and were not found yet, the most likely one last.
    by_payload: BTreeMap<Digest, Vec<&'a AckedMessage<'a>>>,
    /// The messages that were found, by sequence and payload.
    pub(crate) found: BTreeMap<(u64, Digest), Key<'a>>,
    claimed: BTreeSet<Key<'a>>,
    /// Whether the stream or an upstream can store a message under another subject.
    renames: bool,
}

impl<'a> Identities<'a> {
    /// Identifies the stored messages. `is_upstream` is true for those that an origin still stores.
    pub(crate) fn new(
        index: &'a HistoryIndex<'a>,
        stream: &'a StreamIndex<'a>,
        origins: &[Origin<'a>],
        is_upstream: impl Fn(Key<'a>) -> bool,
    ) -> Self {
        let mut own = Self {
            index,
            by_sequence: BTreeMap::new(),
            by_payload: BTreeMap::new(),
            found: BTreeMap::new(),
            claimed: BTreeSet::new(),
            renames: origins.iter().any(|one| one.stream.can_rename()),
        };
        // The ids are enough for the workload alone.
        let has_apps = !stream.app_events.is_empty();
        for origin in origins {
            let messages = origin.stream.acknowledged.iter();
            let is_own = origin.stream.name == stream.name;
            for message in messages.filter(|one| match one.client {
                Client::Workload => has_apps,
                Client::App(..) => true,
                Client::Initial { .. } => is_own,
            }) {
                if origin.keeps_sequences {
                    own.by_sequence
                        .entry(message.sequence)
                        .or_default()
                        .push(message);
                }
                if let Some(payload) = origin
                    .stream
                    .payload_of(message)
                    .filter(|_| origin.renumbers)
                {
                    own.by_payload.entry(payload).or_default().push(message);
                }
            }
        }
        for equal in own.by_payload.values_mut() {
            equal.sort_by_key(|one| (is_upstream(one.key), one.acked_event));
        }
        let stored = stream.stored();
        let stored = stored.filter(|message| index.is_foreign(message));
        let stored: BTreeMap<_, _> = stored
            .map(|one| ((one.sequence, one.payload), one))
            .collect();
        for find in [Self::at_sequence, Self::copy_of] {
            for (place, message) in stored.iter().rev() {
                if !own.found.contains_key(place)
                    && let Some(key) = find(&mut own, Sighting::of(message, EventNumber::MAX))
                {
                    own.found.insert(*place, key);
                    own.claimed.insert(key);
                }
            }
        }
        own.forget_unanswered(origins, &stored);
        own
    }

    /// Takes back the match of each stored message that is a later, equal one without a response. It would hide the loss of the
    /// message that had its sequence before.
    fn forget_unanswered(
        &mut self,
        origins: &[Origin<'a>],
        stored: &BTreeMap<(u64, Digest), &'a Fingerprint>,
    ) {
        let index = self.index;
        let in_place = self.found.iter().filter_map(|(place, key)| {
            let mut origins = origins.iter().filter(|one| one.keeps_sequences);
            let (stream, sent) =
                origins.find_map(|one| Some((one.stream, one.stream.recorded(*key)?)))?;
            let is_own =
                sent.sequence == place.0 && sent.app().is_some() && sent.has_new_sequence();
            is_own.then_some((stream, sent, *stored.get(place)?))
        });
        let in_place = Vec::from_iter(in_place);
        let after =
            |at_us, stored: &Fingerprint| stored.time_ns.checked_sub(index.wall_time_ns(at_us)?);
        // No message is stored before it is sent, so the clock of the servers is at most so far ahead.
        let delays =
            (in_place.iter()).filter_map(|(_, sent, stored)| after(sent.sent_at_us, stored));
        let clock_ns = delays.min().unwrap_or(0).max(0);
        for (stream, sent, stored) in in_place {
            let is_later = |one: &UnknownPublish<'_>| {
                one.payload == Some(stored.payload) && one.sent_at_us > sent.acked_at_us
            };
            if after(sent.acked_at_us, stored) > Some(clock_ns.saturating_add(CLOCK_ERROR_NS))
                && index.apps.unknown_publishes.iter().any(is_later)
                && can_reuse_sequence(stream, sent)
            {
                self.found.remove(&(stored.sequence, stored.payload));
                self.claimed.remove(&sent.key);
            }
        }
    }

    /// Identifies a delivered message. `stored` is the one that the stream has at its sequence in the end.
    pub(crate) fn delivered(
        &mut self,
        seen: Sighting<'a>,
        stored: Option<&'a Fingerprint>,
    ) -> Key<'a> {
        let stored = stored.filter(|one| seen.payload.is_none_or(|own| own == one.payload));
        let payload = stored.map(|one| one.payload).or(seen.payload);
        let place = (seen.sequence, payload.unwrap_or_else(|| Digest::of(b"")));
        let of_stored = stored.map(|one| key_of(self.index, &self.found, one));
        if let Some(key) = of_stored.filter(|_| seen.time_ns == stored.map(|one| one.time_ns)) {
            return key;
        }
        let known = self.at_sequence(seen).or(of_stored);
        let known = known.or_else(|| self.found.get(&place).copied());
        known.unwrap_or_else(|| {
            let key = self.copy_of(seen).unwrap_or(Key::Foreign(place.0, place.1));
            self.found.insert(place, key);
            key
        })
    }

    /// After a restore, an equal message can get the sequence of an earlier one.
    fn at_sequence(&mut self, seen: Sighting<'a>) -> Option<Key<'a>> {
        let candidates = self.by_sequence.get(&seen.sequence)?.iter().rev();
        let candidates =
            candidates.filter(|one| one.sent_event < seen.event && self.is_same(one, seen));
        let distance = |one: &&&AckedMessage<'_>| {
            let times = self.index.wall_time_ns(one.acked_at_us).zip(seen.time_ns);
            times.map(|(acked, stored)| acked.abs_diff(stored))
        };
        candidates.min_by_key(distance).map(|one| one.key)
    }

    fn copy_of(&mut self, seen: Sighting<'a>) -> Option<Key<'a>> {
        let mut equal = self.by_payload.remove(&seen.payload?)?;
        let fits =
            |one: &&AckedMessage<'a>| !self.claimed.contains(&one.key) && self.is_same(one, seen);
        let key = equal
            .iter()
            .rposition(fits)
            .map(|position| equal.remove(position).key);
        self.by_payload.insert(seen.payload?, equal);
        key
    }

    fn is_same(&self, message: &AckedMessage<'_>, seen: Sighting<'_>) -> bool {
        let has_id = |id: &str| seen.id.is_none_or(|own| own == id);
        let has_payload = |payload| seen.payload.is_none_or(|own| own == payload);
        match message.client {
            Client::Workload => {
                let mut sent = self.index.sent(message.id);
                has_id(message.id) && sent.any(|sent| has_payload(sent.payload))
            }
            Client::App(_, publish) if publish.is_duplicate => has_id(message.id),
            Client::App(_, publish) => {
                // Servers remove the prefix of a domain. With a transform, any subject counts to which no application publishes.
                let is_mapped = || match self.renames {
                    true => !self.index.apps.subjects.contains(seen.subject),
                    false => {
                        message.subject.starts_with("$JS.")
                            && message.subject.ends_with(seen.subject)
                    }
                };
                (publish.is_counter || has_payload(publish.payload))
                    && (message.id.is_empty() || has_id(message.id))
                    && (message.subject == seen.subject || is_mapped())
            }
            // A restore changes the header with which a server marks a sourced message.
            Client::Initial { message: saved, .. } => {
                has_payload(saved.payload)
                    && has_id(&saved.id)
                    && saved.subject == seen.subject
                    && seen.time_ns.is_none_or(|own| own == saved.time_ns)
            }
        }
    }
}

/// Whether a stream was restored after it had acknowledged a message, or went back before that in another way.
fn can_reuse_sequence(stream: &StreamIndex<'_>, message: &AckedMessage<'_>) -> bool {
    let is_reuse = |one: &AckedMessage<'_>| {
        one.sent_event > message.acked_event
            && one.sequence <= message.sequence
            && one.has_new_sequence()
    };
    (stream.restores.iter()).any(|one| one.start > message.acked_event)
        || stream.acknowledged.iter().any(is_reuse)
}

/// Returns the key of a stored message.
pub(crate) fn key_of<'a>(
    index: &HistoryIndex<'_>,
    found: &BTreeMap<(u64, Digest), Key<'a>>,
    message: &'a Fingerprint,
) -> Key<'a> {
    let (sequence, payload) = (message.sequence, message.payload);
    match index.is_foreign(message) {
        true => {
            (found.get(&(sequence, payload)).copied()).unwrap_or(Key::Foreign(sequence, payload))
        }
        false => Key::Id(&message.id),
    }
}

//! Decides which messages of an upstream a mirror, or a stream with sources, can have removed.

use std::collections::{BTreeMap, BTreeSet};

use super::reason::Reason;
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, StreamIndex};

/// Limits evict the oldest messages, so a missing message must be older than those of its upstream that are stored.
pub(crate) struct CopyLimits<'a> {
    check: StreamCheck<'a>,
    upstream: &'a StreamIndex<'a>,
    /// The lowest upstream sequence that is stored.
    oldest: u64,
    /// By subject: the sequences of all stored messages, and the lowest upstream sequence among them.
    subjects: BTreeMap<&'a str, (BTreeSet<u64>, u64)>,
}

impl<'a> CopyLimits<'a> {
    pub(crate) fn new(check: StreamCheck<'a>, upstream: &'a StreamIndex<'a>) -> Self {
        let (mut oldest, mut subjects) = (u64::MAX, BTreeMap::new());
        if check.stream_rules.retention.evicts_messages() {
            let acknowledged = upstream.acknowledged.iter();
            let sequences: BTreeMap<_, _> =
                acknowledged.map(|one| (one.key, one.sequence)).collect();
            for message in check.stored() {
                let sequence = sequences.get(&check.key_of(message));
                let sequence = sequence.copied().unwrap_or(u64::MAX);
                let entry = subjects.entry(message.subject.as_str());
                let (stored, lowest) = entry.or_insert((BTreeSet::new(), u64::MAX));
                stored.insert(message.sequence);
                *lowest = sequence.min(*lowest);
                oldest = oldest.min(sequence);
            }
        }
        Self {
            check,
            upstream,
            oldest,
            subjects,
        }
    }

    /// Returns why the stream need not store a message of the upstream.
    pub(crate) fn removal_of(&self, message: &AckedMessage<'a>) -> Option<Reason> {
        let check = self.check;
        if check.stream.clients.purged.contains_key(message.id) {
            return Some(Reason::Deleted);
        }
        // A stream with sources has its own sequences.
        let sequence = Some(message.sequence).filter(|_| !check.is_sourced());
        (check.subjects_here(self.upstream, message).iter()).find_map(|subject| {
            if self.is_evicted(message, subject) {
                Some(Reason::Evicted)
            } else if self.is_replaced(message, subject) {
                Some(Reason::Replaced)
            } else {
                check.removal_at(message, (sequence, subject), check.end())
            }
        })
    }

    fn is_evicted(&self, message: &AckedMessage<'_>, subject: &str) -> bool {
        let (check, retention) = (self.check, &self.check.stream_rules.retention);
        let Some((first, last)) = check.bounds() else {
            return false;
        };
        // Sources of one upstream keep its order only within their filters.
        let oldest = match check
            .stream
            .settings
            .routing
            .is_repeated(self.upstream.name)
        {
            true => (self.subjects.get(subject)).map_or(u64::MAX, |(_, oldest)| *oldest),
            false => self.oldest,
        };
        let stored = check.replicas.values().map(|one| one.messages.len()).max();
        let probes = check.stream_rules.source.upstreams().len();
        // The stream stays full, unless it also removes messages for other reasons.
        let is_full = |limit: u64| match check.removes_for_other_reasons() {
            true => last > limit,
            false => (stored.unwrap_or(0) + probes) as u64 >= limit,
        };
        message.sequence < oldest
            && first > 1
            && (retention.messages.is_some_and(is_full) || check.has_reached_size())
    }

    fn is_replaced(&self, message: &AckedMessage<'_>, subject: &str) -> bool {
        let limit = self.check.stream_rules.retention.per_subject;
        let stored = limit.zip(self.subjects.get(subject));
        stored.is_some_and(|(limit, (stored, oldest))| {
            stored.len() as u64 >= limit && message.sequence < *oldest
        })
    }
}

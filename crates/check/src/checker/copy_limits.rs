//! Decides which messages of an upstream the limits of a mirror, or of a stream with sources, can have removed.

use std::collections::{BTreeMap, BTreeSet};

use super::index::{AckedMessage, StreamIndex};
use super::stream_check::StreamCheck;

/// Limits evict the oldest messages, so a missing message must be older than those of its upstream that are stored.
pub(super) struct CopyLimits<'c, 'a> {
    check: &'c StreamCheck<'a>,
    upstream: &'c StreamIndex<'a>,
    /// The lowest upstream sequence that is stored.
    oldest: u64,
    /// By subject: the sequences of all stored messages, and the lowest upstream sequence among them.
    subjects: BTreeMap<&'a str, (BTreeSet<u64>, u64)>,
}

impl<'c, 'a> CopyLimits<'c, 'a> {
    pub(super) fn new(check: &'c StreamCheck<'a>, upstream: &'c StreamIndex<'a>) -> Self {
        let (mut oldest, mut subjects) = (u64::MAX, BTreeMap::new());
        if check.stream_rules.retention.evicts_messages() {
            let acknowledged = upstream.acknowledged.iter();
            let sequences: BTreeMap<_, _> =
                acknowledged.map(|one| (one.id, one.sequence)).collect();
            for message in check.replicas.values().flat_map(|one| &one.messages) {
                let sequence = sequences.get(message.id.as_str());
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

    /// Whether the configuration of the stream, or a purge, explains why it does not store a message of the upstream.
    pub(super) fn explain(&self, message: &AckedMessage<'_>) -> bool {
        let check = self.check;
        let Some(sent) = self.upstream.sent.get(message.id) else {
            return false;
        };
        let read = check.replicas.values().map(|replica| replica.read_at_us);
        let subjects = check.subjects_here(self.upstream.name, sent.subject);
        check.stream.clients.purged.contains_key(message.id)
            || check.is_expired(message, read.max().unwrap_or_default())
            || subjects.iter().any(|subject| {
                self.exceeds_stream_limits(message, subject)
                    || self.exceeds_subject_limit(message, subject)
                    || check.is_consumed(message, subject)
            })
    }

    fn exceeds_stream_limits(&self, message: &AckedMessage<'_>, subject: &str) -> bool {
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
        let by_count = retention.messages.is_some_and(is_full);
        let by_size = (retention.bytes).is_some_and(|limit| check.may_have_reached(limit));
        message.sequence < oldest && first > 1 && (by_count || by_size)
    }

    fn exceeds_subject_limit(&self, message: &AckedMessage<'_>, subject: &str) -> bool {
        let limit = self.check.stream_rules.retention.per_subject;
        let stored = limit.zip(self.subjects.get(subject));
        stored.is_some_and(|(limit, (stored, oldest))| {
            stored.len() as u64 >= limit && message.sequence < *oldest
        })
    }
}

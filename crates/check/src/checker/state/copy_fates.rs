//! The one answer for each message of an upstream in a mirror, or in a stream with sources.
//!
//! An upstream can evict a message before it is copied. So only the size that the leader of the copy reported shows that
//! such a message had arrived.

use std::collections::{BTreeMap, BTreeSet};

use super::lives::{ExpectedState, Write};
use super::moments::END;
use super::reason::{CopyFate, Fate, Reason};
use super::retention::{Entry, Pressure};
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber, Fault, StreamIndex};
use crate::history::{AppEvent, Event, PublishOutcome};

/// What a copy stores of one upstream. Limits evict the oldest messages, so an evicted one is older than these.
struct Holdings<'a> {
    copy: StreamCheck<'a>,
    upstream: &'a StreamIndex<'a>,
    /// The lowest upstream sequence that is stored.
    oldest: u64,
    subjects: BTreeMap<&'a str, SubjectHoldings>,
}

struct SubjectHoldings {
    /// The sequences in the copy, of all upstreams.
    sequences: BTreeSet<u64>,
    /// The lowest upstream sequence.
    oldest: u64,
}

impl<'a> Holdings<'a> {
    fn new(copy: StreamCheck<'a>, upstream: &'a StreamIndex<'a>) -> Self {
        let mut holdings = Self {
            copy,
            upstream,
            oldest: u64::MAX,
            subjects: BTreeMap::new(),
        };
        if !copy.stream_rules.retention.evicts_messages() {
            return holdings;
        }
        let originals = upstream.acknowledged.iter();
        let sequences =
            BTreeMap::from_iter(originals.map(|message| (message.key, message.sequence)));
        for message in copy.stored() {
            let original = sequences
                .get(&copy.key_of(message))
                .copied()
                .unwrap_or(u64::MAX);
            let subject = holdings
                .subjects
                .entry(&message.subject)
                .or_insert(SubjectHoldings {
                    sequences: BTreeSet::new(),
                    oldest: u64::MAX,
                });
            subject.sequences.insert(message.sequence);
            subject.oldest = subject.oldest.min(original);
            holdings.oldest = holdings.oldest.min(original);
        }
        holdings
    }

    fn fate(&self, message: &AckedMessage<'a>) -> CopyFate {
        let copy = self.copy;
        if copy.state.stored.contains(&message.key) {
            return CopyFate::Stored;
        }
        let subjects = copy.subjects_here(self.upstream, message);
        let is_removed = |subject: &String| {
            // A stream with sources has its own sequences.
            let sequence = (!copy.is_sourced()).then_some(message.sequence);
            let entry = Entry {
                message,
                sequence,
                subject,
            };
            copy.removal(entry, self.pressure(message, subject), copy.end())
                .is_some()
        };
        if subjects.is_empty() {
            CopyFate::Excluded
        } else if copy.stream.clients.purged.contains_key(message.id)
            || self.is_rolled_up(message)
            || subjects.iter().any(is_removed)
        {
            CopyFate::Removed
        } else if copy.state.unknown_setting.is_some() {
            CopyFate::Unknown
        } else {
            CopyFate::Lacking
        }
    }

    /// Whether a later message has replaced this one in the upstream. A copy carries out the same rollup.
    fn is_rolled_up(&self, message: &AckedMessage<'a>) -> bool {
        let subject = self.upstream.subject_of(message);
        let mut removals = self
            .upstream
            .removals
            .including(Some(message.sequence), &subject);
        removals.any(|(event, removal)| removal.is_rollup && message.sent_event < event)
    }

    fn pressure(&self, message: &AckedMessage<'_>, subject: &str) -> Pressure {
        let copy = self.copy;
        let (first, last) = copy.bounds().unwrap_or_default();
        let of_subject = self.subjects.get(subject);
        // Sources of one upstream keep its order only within their filters.
        let oldest = match copy.stream.settings.routing.is_repeated(self.upstream.name) {
            true => of_subject.map_or(u64::MAX, |holdings| holdings.oldest),
            false => self.oldest,
        };
        let stored = copy
            .replicas
            .values()
            .map(|replica| replica.messages.len())
            .max();
        let probes = copy.stream_rules.source.upstreams().len();
        let newer = of_subject.filter(|holdings| message.sequence < holdings.oldest);
        Pressure {
            is_oldest: message.sequence < oldest && first > 1,
            // The stream stays full, unless it also removes messages for other reasons.
            newer_messages: match copy.removes_for_other_reasons() {
                true => last.saturating_sub(1),
                false => (stored.unwrap_or(0) + probes) as u64,
            },
            newer_of_subject: newer.map_or(0, |holdings| holdings.sequences.len() as u64),
            has_reached_size: copy.has_reached_size(),
        }
    }
}

impl<'a> StreamCheck<'a> {
    /// Decides the fates of the acknowledged messages of all upstreams, one upstream after the other.
    pub(super) fn decide_copy_fates(&self) -> Vec<CopyFate> {
        let mut fates = Vec::new();
        for upstream in self.upstreams() {
            let holdings = Holdings::new(*self, upstream.stream);
            let messages = upstream.stream.acknowledged.iter();
            fates.extend(messages.map(|message| holdings.fate(message)));
        }
        for position in self.find_lost_copies(&fates) {
            fates[position] = CopyFate::Lost;
        }
        fates
    }

    /// Returns the positions of the lost copies. A size shows only their number; streams copy the oldest messages first.
    fn find_lost_copies(&self, fates: &[CopyFate]) -> Vec<usize> {
        let stream = self.stream;
        let is_gone = stream.is_deleted() && stream.is_missing;
        let was_promoted = stream.promotion.is_some() || stream.copied_after.is_some();
        if is_gone
            || was_promoted
            || self
                .upstreams()
                .chain([*self])
                .any(|check| check.stream.is_unread())
        {
            return Vec::new();
        }
        let mut candidates = Vec::new();
        for (position, (upstream, message)) in self.originals().enumerate() {
            if fates[position] == CopyFate::Lacking
                && matches!(upstream.fate(message), Fate::Removed(reason) if reason != Reason::Deleted)
                && !message.is_initial()
                && upstream.state.lives.state(message) == ExpectedState::Stored
            {
                candidates.push((message.sent_event, position));
            }
        }
        if candidates.is_empty() {
            return Vec::new();
        }
        candidates.sort_unstable();
        let losses = self.sizes().into_iter().map(|(event, size)| {
            let earlier = candidates.partition_point(|(sent, _)| *sent < event);
            let others = self.most_messages_at(event).saturating_sub(earlier);
            let size = usize::try_from(size).unwrap_or(usize::MAX);
            size.saturating_sub(others).min(earlier)
        });
        let lost = &candidates[..losses.max().unwrap_or(0)];
        lost.iter().map(|(_, position)| *position).collect()
    }

    /// The number of messages that the stream can have had at an event, if it had copied everything.
    fn most_messages_at(&self, event: EventNumber) -> usize {
        let at_us = self.index.events[event].at_us;
        let app_events = self.index.apps.events.values().flatten();
        let unanswered = app_events.filter(|(_, what)| {
            matches!(what, AppEvent::Published(publish)
                if publish.sent_at_us <= at_us && matches!(publish.outcome, PublishOutcome::Unknown { .. }))
        });
        let absent = self.fates().filter(|(_, fate)| *fate != Fate::Stored);
        let mut messages = self.state.by_sequence.len() + absent.count() + unanswered.count();
        for upstream in self.upstreams().map(|upstream| upstream.stream) {
            let unknown = upstream
                .unknown
                .iter()
                .filter_map(|id| upstream.sent.get(id));
            for sent in unknown.filter(|sent| sent.event < event) {
                messages += self
                    .stream
                    .settings
                    .routing
                    .copied(upstream.name, sent.subject)
                    .len();
            }
        }
        let mut later = 0;
        for (upstream, message) in self.originals() {
            let stored = usize::from(self.state.stored.contains(&message.key));
            if message.sent_event < event {
                // Several sources can select one message.
                messages += self
                    .subjects_here(upstream.stream, message)
                    .len()
                    .saturating_sub(stored);
            } else if event < message.sent_event {
                later += stored;
            }
        }
        messages.saturating_sub(later)
    }

    /// Returns the events at which its leader reported a size that it had to keep, with that size: the last one before each
    /// fault, and the largest.
    fn sizes(&self) -> BTreeSet<(EventNumber, u64)> {
        let (lives, events) = (&self.state.lives, self.index.events.iter().enumerate());
        let ends = events.filter(|(_, one)| matches!(one.event, Event::StepFinished { .. }));
        let ends: Vec<_> = ends.map(|(event, _)| event).collect();
        let is_kept = |event: &EventNumber| {
            self.must_keep(*event)
                && lives.numbering_at(Write::at(*event), END) == ExpectedState::Stored
        };
        let sizes = self.index.observations.iter().filter_map(|(event, seen)| {
            let end = ends.get(ends.partition_point(|end| end < event))?;
            let messages = seen.stream(self.stream.name)?.leader()?.messages;
            (is_kept(event) && is_kept(end)).then_some((*event, messages))
        });
        let sizes: Vec<_> = sizes.collect();
        let before = |fault: &Fault| sizes.iter().rfind(|(event, _)| *event < fault.start_event);
        let largest = sizes.iter().max_by_key(|(_, messages)| *messages);
        (self.index.faults.iter().filter_map(before).chain(largest))
            .copied()
            .collect()
    }
}

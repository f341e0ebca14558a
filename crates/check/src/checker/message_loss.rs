//! Checks that every acknowledged message is stored, unless the scenario deleted it, the stream evicted it, or its
//! loss is expected.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::app_index::Identity;
use super::expectation::ExpectedState;
use super::finding::{CheckReport, FindingKind};
use super::index::{AckedMessage, EventNumber, StreamIndex};
use super::stream_check::StreamCheck;
use lifeboat_archive::model::{RetentionPolicy, count};

/// Why no replica stores an acknowledged message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Absence {
    /// A step purged or deleted it.
    Deleted,
    /// The stream evicted it, as its configuration says.
    Evicted,
    /// The faults are the only explanation.
    Lost {
        /// Whether the scenario expects or allows the loss.
        is_allowed: bool,
    },
}

impl<'a> StreamCheck<'a> {
    /// Explains why no replica stores a message.
    pub(super) fn absence_of(&self, message: &AckedMessage<'_>) -> Absence {
        self.absence_if(message, || self.may_be_evicted(message))
    }

    /// The same for a message of any client.
    pub(super) fn absence_if(
        &self,
        message: &AckedMessage<'_>,
        may_be_evicted: impl Fn() -> bool,
    ) -> Absence {
        match self.expected_state(message) {
            ExpectedState::Deleted => Absence::Deleted,
            ExpectedState::Stored | ExpectedState::Any if may_be_evicted() => Absence::Evicted,
            ExpectedState::Stored => Absence::Lost { is_allowed: false },
            ExpectedState::Lost | ExpectedState::Any => Absence::Lost { is_allowed: true },
        }
    }

    pub(super) fn check_message_loss(&self, report: &mut CheckReport) {
        let stored = self.stream.stored_ids();
        let acknowledged = self.stream.acknowledged.iter();
        let (present, absent): (Vec<&AckedMessage<'_>>, Vec<_>) =
            acknowledged.partition(|message| stored.contains(message.id));
        let stored = self.with_successor(stored);
        let absent = absent.into_iter();
        let mut lost = Vec::new();
        for message in absent.filter(|message| !stored.contains(message.id)) {
            match self.absence_of(message) {
                Absence::Deleted => report.metrics.removed += 1,
                Absence::Evicted => report.metrics.evicted += 1,
                Absence::Lost { is_allowed } => {
                    report.metrics.lost += 1;
                    lost.extend((!is_allowed).then_some(message));
                }
            }
        }
        for (kind, messages) in group_by_loss_kind(self.stream, lost, &stored) {
            let mut text = format!(
                "stream {}: no replica stores {}",
                self.stream.name,
                describe("acknowledged message", &messages)
            );
            let saved = self.stream.restored_backup();
            if let Some(backup) = self.stream.outside_backup()
                && saved
                    .is_some_and(|saved| messages.iter().all(|one| one.acked_event < saved.event))
            {
                text = format!("{text}, from before {backup} began");
            }
            let intended = self.stream.account.intended;
            let storage = intended.and_then(|stream| stream.config.get("storage"));
            if self.stream_rules.replicas == 1 && storage.is_some_and(|kind| kind == "memory") {
                text.push_str("; its only replica is in memory, which a restart clears");
            }
            if kind == FindingKind::LostSuffix && self.may_be_on_unread_replicas(report) {
                report.metrics.lost -= messages.len() as u64;
                report.not_checked(format!(
                    "{text}, but a majority of its replicas was not read"
                ));
            } else {
                report.fail(kind, text);
            }
        }
        self.check_present(&present, report);
    }

    /// Whether the drill ended early, while the replicas that it could not read were enough to acknowledge a message.
    pub(super) fn may_be_on_unread_replicas(&self, report: &CheckReport) -> bool {
        let replicas = self.stream.replicas.values();
        let read = replicas.filter(|replica| replica.is_complete || replica.reported.is_some());
        let expected = self.stream_rules.replicas;
        !self.stream.is_missing
            && expected.saturating_sub(read.count()) > expected / 2
            && (report.findings.iter()).any(|finding| finding.kind == FindingKind::NotRun)
    }

    /// Checks messages that at least one replica stores: the others store them too, unless they should be missing.
    fn check_present(&self, messages: &[&AckedMessage<'_>], report: &mut CheckReport) {
        let name = self.stream.name;
        let messages = messages.iter().copied();
        let (deleted, others): (Vec<_>, Vec<_>) = messages
            .map(|message| (message, self.expected_state(message)))
            .partition(|(_, state)| *state == ExpectedState::Deleted);
        let not_lost = others
            .iter()
            .filter(|(_, state)| *state == ExpectedState::Lost);
        let not_lost: Vec<_> = not_lost.map(|(message, _)| *message).collect();
        if !not_lost.is_empty() {
            report.metrics.unexpected += not_lost.len() as u64;
            let text = format!(
                "stream {name}: it still stores {} whose loss the scenario expects",
                describe("message", &not_lost)
            );
            report.fail(FindingKind::Unexpected, text);
        }
        for (node, replica) in &self.replicas {
            let ids = replica.messages.iter().map(|message| message.id.as_str());
            let ids: BTreeSet<_> = ids.collect();
            let others = others.iter().map(|(message, _)| *message);
            let missing: Vec<_> = others
                .filter(|message| !ids.contains(message.id) && !self.may_be_evicted(message))
                .collect();
            if !missing.is_empty() {
                let text = format!(
                    "stream {name}: the replica on {node} lacks {} that other replicas store",
                    describe("acknowledged message", &missing)
                );
                report.fail(FindingKind::ReplicaIncomplete, text);
            }
            let deleted = deleted.iter().map(|(message, _)| *message);
            let not_deleted: Vec<_> = deleted.filter(|message| ids.contains(message.id)).collect();
            if !not_deleted.is_empty() {
                report.metrics.unexpected += not_deleted.len() as u64;
                let text = format!(
                    "stream {name}: the replica on {node} still stores {}",
                    describe("purged or deleted message", &not_deleted)
                );
                report.fail(FindingKind::Unexpected, text);
            }
        }
    }

    /// Whether the configuration of the stream explains why a message is not stored.
    pub(super) fn may_be_evicted(&self, message: &AckedMessage<'_>) -> bool {
        let sent = self.stream.sent.get(message.id);
        self.exceeds_limits(message)
            || self.exceeds_subject_limit(message)
            || self.is_taken_by_app(message)
            || self.is_consumed(message, sent.map_or("", |sent| sent.subject))
    }

    /// Whether the limits for the number, size and age of messages evict it.
    pub(super) fn exceeds_limits(&self, message: &AckedMessage<'_>) -> bool {
        self.exceeds_stream_limits(message) || self.is_expired(message, self.read_at_us())
    }

    /// When the last replica was read.
    pub(super) fn read_at_us(&self) -> u64 {
        let read = self.replicas.values().map(|replica| replica.read_at_us);
        read.max().unwrap_or_default()
    }

    /// Whether an application removed the message, or took it from a work queue.
    fn is_taken_by_app(&self, message: &AckedMessage<'_>) -> bool {
        let apps = self.index.apps.streams.get(self.stream.name);
        let Some((apps, sent)) = apps.zip(self.stream.sent.get(message.id)) else {
            return false;
        };
        let message = Identity {
            sequence: message.sequence,
            subject: sent.subject,
            payload: sent.payload,
            sent_event: sent.event,
        };
        let is_queue = self.stream_rules.retention.policy == RetentionPolicy::WorkQueue;
        apps.may_have_removed(message)
            || (is_queue && apps.consumers_done_with(message).next().is_some())
    }

    /// Whether the limits of the stream evict the message. It must be below the first sequence of the stream. If
    /// the number of messages is limited, that many newer messages must exist.
    fn exceeds_stream_limits(&self, message: &AckedMessage<'_>) -> bool {
        let retention = &self.stream_rules.retention;
        if retention.messages.is_none() && retention.bytes.is_none() {
            return false;
        }
        let Some((first, last)) = self.bounds() else {
            return false;
        };
        let has_successors = |limit: u64| message.sequence.saturating_add(limit) <= last;
        let by_count = retention.messages.is_some_and(has_successors);
        let by_size = retention
            .bytes
            .is_some_and(|limit| self.may_have_reached(limit));
        message.sequence < first && (by_count || by_size)
    }

    /// Whether the stream can have reached this size. It stays nearly full then, unless it also deletes messages for other
    /// reasons.
    pub(super) fn may_have_reached(&self, limit: u64) -> bool {
        self.stream.bytes.is_none_or(|bytes| bytes >= limit / 2)
            || self.removes_for_other_reasons()
                && self.received_bytes.is_none_or(|bytes| bytes >= limit)
    }

    /// See [`StreamCheck::received_bytes`]. Real streams have limits that a drill never reaches, which must not explain a loss.
    pub(super) fn most_received_bytes(&self) -> Option<u64> {
        /// The subject, the headers and the record of a message of the workload.
        const OVERHEAD: u64 = 1 << 10;
        /// The default `max_payload` of servers.
        const FOREIGN_BYTES: u64 = 1 << 20;
        let payload = self.stream.settings.payload_bytes?;
        let upstreams = self.stream_rules.source.upstreams().iter();
        let upstreams = upstreams.filter_map(|name| self.index.streams.get(name.as_str()));
        let own: u64 = (upstreams
            .chain([self.stream])
            .map(|one| one.sent.len() as u64))
        .sum();
        let (_, last) = self.bounds()?;
        let foreign = (last.saturating_sub(own)).max(self.index.count_foreign(self.stream));
        let own = own.saturating_mul(payload.saturating_add(OVERHEAD));
        Some(own.saturating_add(foreign.saturating_mul(FOREIGN_BYTES.max(payload))))
    }

    /// Whether the stream removes messages although it is not full.
    pub(super) fn removes_for_other_reasons(&self) -> bool {
        let retention = &self.stream_rules.retention;
        retention.policy != RetentionPolicy::Limits
            || retention.per_subject.is_some()
            || retention.age_ns.is_some()
            || self.stream.has_deletions()
    }

    /// Whether the limit per subject evicted the message, because the stream stored that many newer ones of its subject.
    pub(super) fn exceeds_subject_limit(&self, message: &AckedMessage<'_>) -> bool {
        let Some(limit) = self.stream_rules.retention.per_subject else {
            return false;
        };
        let Some(sent) = self.stream.sent.get(message.id) else {
            return false;
        };
        let stored = self.subjects.get(sent.subject);
        let newer = stored.map_or(0, |stored| stored.range(message.sequence + 1..).count());
        let deleted = self.maybe_deleted.get(sent.subject).into_iter().flatten();
        let newer_deleted = deleted.filter(|event| **event > sent.event).count();
        (newer + newer_deleted) as u64 >= limit
    }

    /// See [`StreamCheck::subjects`].
    pub(super) fn sequences_by_subject(&self) -> BTreeMap<&'a str, BTreeSet<u64>> {
        let replicas = self.replicas.values();
        let stored = replicas.flat_map(|replica| &replica.messages);
        let stored = stored.map(|message| (message.subject.as_str(), message.sequence));
        let acknowledged = self.stream.acknowledged.iter();
        // Also those that a step deleted: the limit had counted them before.
        let acknowledged =
            acknowledged.filter(|message| self.expected_state(message) != ExpectedState::Lost);
        let acknowledged = acknowledged.filter_map(|message| {
            let sent = self.stream.sent.get(message.id)?;
            Some((sent.subject, message.sequence))
        });
        let mut subjects: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (subject, sequence) in stored.chain(acknowledged) {
            subjects.entry(subject).or_default().insert(sequence);
        }
        subjects
    }

    /// See [`StreamCheck::maybe_deleted`].
    pub(super) fn maybe_deleted_by_subject(&self) -> BTreeMap<&'a str, Vec<EventNumber>> {
        let mut subjects: BTreeMap<_, Vec<_>> = BTreeMap::new();
        if !self.stream.has_deletions() {
            return subjects;
        }
        let stored = self.stream.stored_ids();
        for id in self.stream.unknown.difference(&stored) {
            if let Some(sent) = self.stream.sent.get(id) {
                subjects.entry(sent.subject).or_default().push(sent.event);
            }
        }
        subjects
    }

    /// Whether the message had reached the maximum age at this time.
    pub(super) fn is_expired(&self, message: &AckedMessage<'_>, at_us: u64) -> bool {
        let age_ns = self.stream_rules.retention.age_ns;
        age_ns.is_some_and(|age_ns| message.sent_at_us.saturating_add(age_ns / 1000) <= at_us)
    }

    /// Returns the first and last sequence of the stream, as reported by its leader or else as stored by the
    /// replicas.
    pub(super) fn bounds(&self) -> Option<(u64, u64)> {
        self.stream.bounds.or_else(|| {
            let replicas = self.replicas.values().map(|replica| &replica.messages);
            let first = replicas.clone().filter_map(|messages| messages.first());
            let last = replicas.filter_map(|messages| messages.last());
            let first = first.map(|message| message.sequence).min();
            first.zip(last.map(|message| message.sequence).max())
        })
    }
}

/// Whether a message of this age may have expired by its header `Nats-TTL`.
pub(super) fn has_outlived_ttl(ttl: Option<&str>, age_us: u64) -> bool {
    let Some(ttl) = ttl.filter(|ttl| *ttl != "never") else {
        return false;
    };
    let seconds = ttl.parse().ok().map(Duration::from_secs);
    let ttl = seconds.or_else(|| humantime::parse_duration(ttl).ok());
    ttl.is_none_or(|ttl| ttl <= Duration::from_micros(age_us))
}

/// Returns a function that classifies lost messages by where they are missing: before all stored messages, after
/// them, or in between. Each kind of loss has its typical causes.
pub(super) fn loss_kinds(
    stream: &StreamIndex<'_>,
    stored: &BTreeSet<&str>,
) -> impl Fn(&AckedMessage<'_>) -> FindingKind + use<> {
    let acknowledged = stream.acknowledged.iter();
    let mut stored = acknowledged.filter(|message| stored.contains(message.id));
    let lowest = stored.clone().map(|message| message.sequence).min();
    let highest = stored.clone().map(|message| message.sequence).max();
    let first = stored.next().map(|message| message.acked_event);
    let last = stored.next_back().map(|message| message.acked_event);
    let last = last.or(first);
    move |message| match (first, last) {
        (Some(first), _) if message.acked_event < first => FindingKind::LostPrefix,
        // Acknowledgements of concurrent publishes arrive in any order.
        (Some(first), _) if message.sent_event < first && Some(message.sequence) < lowest => {
            FindingKind::LostPrefix
        }
        (_, Some(last)) if message.acked_event < last => FindingKind::LostMiddle,
        (_, Some(last)) if message.sent_event < last && Some(message.sequence) < highest => {
            FindingKind::LostMiddle
        }
        _ => FindingKind::LostSuffix,
    }
}

/// Groups lost messages by where they are missing.
pub(super) fn group_by_loss_kind<'a>(
    stream: &StreamIndex<'_>,
    lost: Vec<&'a AckedMessage<'a>>,
    stored: &BTreeSet<&str>,
) -> BTreeMap<FindingKind, Vec<&'a AckedMessage<'a>>> {
    let kind_of = loss_kinds(stream, stored);
    let mut kinds: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for message in lost {
        kinds.entry(kind_of(message)).or_default().push(message);
    }
    kinds
}

/// Describes messages by their number, and by the id and sequence of the first and the last one.
pub(super) fn describe(noun: &str, messages: &[&AckedMessage<'_>]) -> String {
    let count = count(messages.len() as u64, noun);
    // Acknowledgements of concurrent publishes arrive in any order.
    let sent = |message: &&&AckedMessage<'_>| message.sent_event;
    match messages
        .iter()
        .min_by_key(sent)
        .zip(messages.iter().max_by_key(sent))
    {
        None => count,
        Some((only, _)) if messages.len() == 1 => {
            format!("{count} ({} at sequence {})", only.id, only.sequence)
        }
        Some((first, last)) => format!(
            "{count} ({} at sequence {} to {} at sequence {})",
            first.id, first.sequence, last.id, last.sequence
        ),
    }
}

//! Checks that a stream still has the messages of the backup with which it started.

use std::collections::{BTreeMap, BTreeSet};

use super::app_index::{AppStream, Identity};
use super::finding::{CheckReport, FindingKind};
use super::index::AckedMessage;
use super::message_loss::{Absence, has_outlived_ttl};
use super::settings_index::{CreatedConsumer, InitialMessage};
use super::stream_check::StreamCheck;
use crate::history::{Lookup, LossScope, PubAck};
use lifeboat_archive::model::{Fingerprint, RetentionPolicy, count};

pub(super) fn check(check: &StreamCheck<'_>, report: &mut CheckReport) {
    let stream = check.stream;
    if stream.settings.initial.is_empty() || stream.is_unread() {
        return;
    }
    let successor = stream
        .successor
        .and_then(|name| check.index.streams.get(name));
    let holders = std::iter::once(stream).chain(successor);
    let replicas = holders.flat_map(|one| one.complete_replicas().into_values());
    let stored = replicas.flat_map(|replica| &replica.messages);
    let stored: BTreeSet<_> = stored.map(|message| identity(message)).collect();
    let initial = InitialCheck::new(check);
    initial.check_positions(report);
    let mut lost = Vec::new();
    for one in &stream.settings.initial {
        if stored.contains(&identity(one.message)) {
            continue;
        }
        match initial.absence_of(one) {
            Absence::Deleted => report.metrics.removed += 1,
            Absence::Evicted => report.metrics.evicted += 1,
            Absence::Lost { is_allowed } => {
                report.metrics.lost += 1;
                lost.extend((!is_allowed).then_some(one.message));
            }
        }
    }
    if let (Some(first), Some(last)) = (lost.first(), lost.last()) {
        let text = format!(
            "stream {}: no replica stores {} of the backup with which it started ({} at sequence {} to {} at sequence {})",
            stream.name,
            count(lost.len() as u64, "message"),
            first.subject,
            first.sequence,
            last.subject,
            last.sequence
        );
        report.fail(FindingKind::LostPrefix, text);
    }
}

/// A restore changes the header with which a server marks a sourced message.
fn identity(message: &Fingerprint) -> impl Ord + use<'_> {
    (
        message.sequence,
        message.time_ns,
        message.payload,
        &message.subject,
        &message.id,
    )
}

struct InitialCheck<'a> {
    check: &'a StreamCheck<'a>,
    apps: Option<&'a AppStream<'a>>,
    /// The consumers of the workload with the sequences that they received. They acknowledge all.
    delivered: BTreeSet<(&'a str, u64)>,
    /// The number of messages that applications have added to each subject.
    added: BTreeMap<&'a str, usize>,
}

impl<'a> InitialCheck<'a> {
    fn new(check: &'a StreamCheck<'a>) -> Self {
        let stream = check.stream;
        let apps = check.index.apps.streams.get(stream.name);
        let deliveries = stream.deliveries.iter();
        let deliveries = deliveries.filter(|one| stream.settings.is_initial(one.message));
        let mut added = BTreeMap::new();
        for message in apps.iter().flat_map(|apps| &apps.acknowledged) {
            *added.entry(message.publish.subject.as_str()).or_default() += 1;
        }
        Self {
            check,
            apps,
            delivered: deliveries
                .map(|one| (one.consumer, one.message.sequence))
                .collect(),
            added,
        }
    }

    /// Checks that no consumer went back to a stored message that it had acknowledged before the backup.
    fn check_positions(&self, report: &mut CheckReport) {
        let stream = self.check.stream;
        for (name, position) in &stream.settings.initial_positions {
            let floor = position.ack_floor.stream;
            let first = self.delivered.range((*name, 0)..=(*name, floor)).next();
            let has_returned = match stream.account.consumers.get(name) {
                Some(Lookup::Exists(state)) => {
                    state.delivered < floor && state.first_sequence <= floor
                }
                Some(Lookup::Missing | Lookup::Unknown { .. }) | None => false,
            };
            if (first.is_some() || has_returned) && self.check.rules.lost != LossScope::BeforeFault
            {
                let text = format!(
                    "consumer {name} of {}: it had acknowledged the backup's messages up to sequence {floor}, and starts before that again",
                    stream.name
                );
                report.fail(FindingKind::Redelivered, text);
            }
        }
    }

    fn absence_of(&self, initial: &InitialMessage<'_>) -> Absence {
        let (check, message) = (self.check, initial.message);
        let at_us = check.index.events[initial.event].at_us;
        let ack = PubAck {
            sequence: message.sequence,
            stream: None,
            domain: None,
        };
        let acked = AckedMessage {
            id: "",
            ack: &ack,
            sequence: message.sequence,
            sent_event: initial.event,
            sent_at_us: at_us,
            acked_event: initial.event,
            acked_at_us: at_us,
        };
        let identity = Identity {
            sequence: message.sequence,
            subject: &message.subject,
            payload: message.payload,
            sent_event: initial.event,
        };
        let end_us = check.read_at_us().saturating_add(initial.age_us);
        check.absence_if(&acked, || {
            check.exceeds_limits(&acked)
                || check.is_expired(&acked, end_us)
                || has_outlived_ttl(initial.ttl, end_us.saturating_sub(at_us))
                || self.is_replaced(message)
                || self
                    .apps
                    .is_some_and(|apps| apps.may_have_removed(identity))
                || self.is_consumed(identity)
        })
    }

    /// Whether newer messages of its subject evicted it.
    fn is_replaced(&self, message: &Fingerprint) -> bool {
        let subject = message.subject.as_str();
        let stored = self.check.subjects.get(subject);
        let newer = stored.map_or(0, |all| {
            all.range(message.sequence.saturating_add(1)..).count()
        });
        let newer = newer.max(self.added.get(subject).copied().unwrap_or(0));
        let limit = self.check.stream_rules.retention.per_subject;
        limit.is_some_and(|limit| newer as u64 >= limit)
    }

    fn is_consumed(&self, message: Identity<'_>) -> bool {
        let (stream, sequence) = (self.check.stream, message.sequence);
        let is_done = |(name, consumer): (&&str, &CreatedConsumer<'_>)| {
            let restored = stream.settings.initial_positions.get(name);
            let mut of_apps = self
                .apps
                .iter()
                .flat_map(|apps| apps.consumers_done_with(message));
            let is_unrecorded = consumer.rules.gives_up_after().is_some()
                || (consumer.is_external
                    && !self.apps.is_some_and(|apps| apps.has_delivered(name)));
            restored.is_some_and(|position| !position.must_deliver(sequence))
                || self.delivered.contains(&(name, sequence))
                || of_apps.any(|done| done == *name)
                || (is_unrecorded && self.check.may_have_delivered(name, Some(sequence)))
                || stream.account.is_consumer_deleted(name)
        };
        let consumers = stream.settings.consumers.iter();
        let mut matching = consumers.filter(|(_, one)| one.rules.matches(message.subject));
        match self.check.stream_rules.retention.policy {
            RetentionPolicy::Limits => false,
            RetentionPolicy::Interest => matching.all(is_done),
            // The consumers of mirrors and sources are not recorded.
            RetentionPolicy::WorkQueue => stream.settings.is_unjudged || matching.any(is_done),
        }
    }
}

//! Checks mirrors and streams with sources: each must store the messages of its upstreams that its filters select and its
//! limits keep, and no others. Messages that a mirror still stores after its upstream lost them are no violation, and are counted.

use std::collections::{BTreeMap, BTreeSet};

use super::copy_limits::CopyLimits;
use super::finding::{CheckReport, FindingKind};
use super::index::{AckedMessage, SentMessage, StreamIndex};
use super::message_loss::{describe, group_by_loss_kind};
use super::stream_check::{StreamCheck, Violation, change_of};
use crate::model::StreamSource;
use lifeboat_archive::model::{Fingerprint, RetentionPolicy, count};

impl<'a> StreamCheck<'a> {
    pub(super) fn check_mirror(&self, report: &mut CheckReport) {
        let change_on_delivery =
            |message: &Fingerprint| Some(self.difference_to_upstream(message)?.1);
        self.check_deliveries(change_on_delivery, report);
        if self.stream.is_unread() {
            return;
        }
        let expected = self.upstream_positions();
        let violations_of = |message: &Fingerprint| {
            let difference = self.difference_to_upstream(message);
            let difference = difference.map(|(kind, text)| (kind, format!(": {text}")));
            let position = expected.get(message.id.as_str());
            let other_position = position.and_then(|(sequence, time_ns)| {
                if *sequence != message.sequence {
                    let text = format!(", at {sequence} upstream");
                    Some((FindingKind::Reordered, text))
                } else if *time_ns != message.time_ns {
                    let text = String::from(": different timestamp than upstream");
                    Some((FindingKind::Altered, text))
                } else {
                    None
                }
            });
            [difference, other_position]
        };
        self.check_content(violations_of, report);
        let stored = self.stream.stored_ids();
        self.compare_with_upstreams(&stored, report);
        self.check_delivered_are_stored(&stored, report);
        self.check_purged(&stored, report);
    }

    /// Checks that purged messages were not copied again.
    fn check_purged(&self, stored: &BTreeSet<&str>, report: &mut CheckReport) {
        let stream = self.stream;
        let is_confirmed = |event| {
            stream.purges.iter().any(|(purge, _)| *purge > event)
                && stream.uncertain_deletions.is_empty()
        };
        let is_final = |event| {
            is_confirmed(event)
                && stream.delete_event < Some(event)
                && !self.can_undo_deletion(event)
        };
        let purged = stream.clients.purged.iter();
        let returned: Vec<_> = purged
            .filter(|(id, event)| stored.contains(**id) && is_final(**event))
            .collect();
        if let Some((id, _)) = returned.first() {
            report.metrics.unexpected += returned.len() as u64;
            let messages = count(returned.len() as u64, "message");
            let text = format!(
                "stream {}: it stores {messages} that a step purged ({id})",
                stream.name
            );
            report.fail(FindingKind::Unexpected, text);
        }
    }

    fn upstreams(&self) -> impl Iterator<Item = &'a StreamIndex<'a>> {
        let names = self.stream_rules.source.upstreams().iter();
        names.filter_map(|name| self.index.streams.get(name.as_str()))
    }

    /// Returns how a message violates the expectations: it was not published to an upstream, or it was altered.
    fn difference_to_upstream(&self, message: &Fingerprint) -> Option<Violation> {
        let id = message.id.as_str();
        let mut sent = self
            .upstreams()
            .filter_map(|upstream| Some((upstream, upstream.sent.get(id)?)));
        let Some((upstream, sent)) = sent.next() else {
            return Some((FindingKind::Unexpected, String::from("never published")));
        };
        if let Some(reason) = upstream.rejected.get(id) {
            let text = format!("rejected by {}: {reason}", upstream.name);
            return Some((FindingKind::Unexpected, text));
        }
        // Servers add a header with the upstream to sourced messages.
        let is_acknowledged_here = || {
            upstream.acknowledged.iter().any(|one| {
                (one.sequence, one.id) == (message.sequence, id)
                    && one.ack.stream.as_deref() == Some(self.stream.name)
            })
        };
        let has_wrong_headers = sent.headers != message.headers
            && !upstream.clients.has_mirrored_headers(message)
            && !matches!(self.stream_rules.source, StreamSource::Sources(_))
            && (!self.stream.may_be_copied(message.sequence) || is_acknowledged_here());
        let subjects = self.subjects_here(upstream.name, sent.subject);
        let subject = subjects.iter().find(|one| **one == message.subject);
        let Some(subject) = subject.or(subjects.first()) else {
            return Some((
                FindingKind::Unexpected,
                String::from("no filter selects it"),
            ));
        };
        let change = change_of(
            &SentMessage { subject, ..*sent },
            message,
            has_wrong_headers,
        )?;
        Some((FindingKind::Altered, change.to_owned()))
    }

    /// Returns the sequence and timestamp that each message must have in a mirror. Streams with sources have their
    /// own sequences, so there is nothing to compare.
    fn upstream_positions(&self) -> BTreeMap<&'a str, (u64, i64)> {
        if !matches!(self.stream_rules.source, StreamSource::Mirror(_)) {
            return BTreeMap::new();
        }
        // After its promotion, a mirror numbers its messages itself.
        let promotion = self.stream.promotion;
        let last_mirrored = promotion.map_or(u64::MAX, |promotion| promotion.last_sequence);
        let replicas = self.upstreams().flat_map(StreamIndex::complete_replicas);
        let messages = replicas.flat_map(|(_, replica)| &replica.messages);
        let messages = messages.filter(|message| message.sequence <= last_mirrored);
        messages
            .map(|message| (message.id.as_str(), (message.sequence, message.time_ns)))
            .collect()
    }

    /// Checks that the stream stores all acknowledged messages that its upstreams store.
    fn compare_with_upstreams(&self, stored: &BTreeSet<&str>, report: &mut CheckReport) {
        let (name, needed) = (self.stream.name, self.rules.min_acknowledged);
        let mut compared = 0;
        for upstream in self.upstreams() {
            if upstream.is_unread() {
                report.not_checked(format!(
                    "stream {name}: it was not compared with {}, of which no replica was read completely",
                    upstream.name
                ));
                continue;
            }
            let stored_upstream = upstream.stored_ids();
            let is_stored = |message: &&AckedMessage<'_>| stored.contains(message.id);
            let acknowledged = upstream.acknowledged.iter();
            let (expected, lost): (Vec<_>, Vec<_>) =
                acknowledged.partition(|message| stored_upstream.contains(message.id));
            compared += expected.len() as u64;
            // What a promoted mirror stores itself was never upstream.
            if self.stream.promotion.is_none() {
                report.metrics.ahead += lost.into_iter().filter(is_stored).count() as u64;
            }
            let limits = CopyLimits::new(self, upstream);
            let is_selected = |message: &&AckedMessage<'_>| {
                let sent = upstream.sent.get(message.id);
                sent.is_none_or(|sent| !self.subjects_here(upstream.name, sent.subject).is_empty())
            };
            let missing = expected.into_iter().filter(|message| !is_stored(message));
            let missing = missing.filter(is_selected);
            let mut missing: Vec<_> = missing.filter(|one| !limits.explain(one)).collect();
            report.metrics.behind += missing.len() as u64;
            if let Some(promotion) = self.stream.promotion
                && !self.stream.has_tail
            {
                // The mirror can't have what its upstream stored later. It is not lost either.
                missing.retain(|message| message.sequence <= promotion.last_sequence);
            }
            for (kind, messages) in group_by_loss_kind(upstream, missing, stored) {
                let location = if kind == FindingKind::LostPrefix {
                    "before its first message"
                } else if kind == FindingKind::LostSuffix {
                    "after its last message"
                } else {
                    "in the middle"
                };
                let text = format!(
                    "stream {name}: it lacks {} that {} stores, {location}",
                    describe("acknowledged message", &messages),
                    upstream.name
                );
                report.fail(FindingKind::MirrorBehind, text);
            }
        }
        // Interest and work-queue streams delete what their consumers acknowledged.
        let keeps_messages = |name: &String| {
            let rules = self.rules.streams.get(name);
            // The limits of a defined stream are not the choice of the scenario.
            let is_defined = self.stream.settings.created.is_some() && compared > 0;
            rules.is_none_or(|rules| {
                rules.retention.policy == RetentionPolicy::Limits
                    && !(is_defined && rules.retention.removes_messages())
            })
        };
        let mut names = self.stream_rules.source.upstreams().iter();
        let has_upstreams = self.stream.promotion.is_none()
            && !self.upstreams().any(StreamIndex::is_deleted)
            && !self.index.checks_only_backups();
        if compared < needed && has_upstreams && names.all(keeps_messages) {
            report.not_checked(format!(
                "stream {name}: its upstreams store only {}; the drill needs at least {needed}",
                count(compared, "acknowledged message")
            ));
        }
    }

    /// Checks that the stream still stores all messages that its consumers received. This does not apply to a
    /// stream that was deleted or restored, or to what a disk rollback or a power failure may undo.
    fn check_delivered_are_stored(&self, stored: &BTreeSet<&str>, report: &mut CheckReport) {
        let stream = self.stream;
        let is_recreated = stream.delete_event.is_some() || !stream.restores.is_empty();
        if stream.is_missing || is_recreated {
            return;
        }
        let is_undone = |event| self.may_be_undone((event, event), usize::MAX);
        let deliveries = stream.deliveries.iter();
        let deliveries = deliveries.filter(|delivery| !is_undone(delivery.event));
        let delivered: BTreeMap<&str, u64> = deliveries
            .map(|delivery| (delivery.message.id.as_str(), delivery.message.sequence))
            .collect();
        let lost = delivered
            .iter()
            .filter(|(id, _)| !stored.contains(**id) && !stream.clients.purged.contains_key(**id));
        let mut lost: Vec<_> = lost.collect();
        if self.stream_rules.retention.removes_messages() {
            // Without an acknowledgement, the age of a message and its place in the upstream are unknown.
            let mut kept = BTreeSet::new();
            for upstream in self.upstreams() {
                let limits = CopyLimits::new(self, upstream);
                let messages = upstream.acknowledged.iter();
                kept.extend(
                    messages
                        .filter(|one| !limits.explain(one))
                        .map(|one| one.id),
                );
            }
            lost.retain(|(id, _)| kept.contains(**id));
        }
        if let Some((id, sequence)) = lost.first() {
            let text = format!(
                "stream {}: no replica stores {} that its consumers received ({id} at sequence {sequence})",
                stream.name,
                count(lost.len() as u64, "message")
            );
            report.fail(FindingKind::LostMiddle, text);
        }
    }
}

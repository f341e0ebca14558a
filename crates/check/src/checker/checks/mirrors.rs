//! Checks mirrors and streams with sources: each must store the messages of its upstreams that its filters select and its
//! limits keep, and no others. Messages that a mirror still stores after its upstream lost them are no violation, and are counted.
//!
//! After the promotion of a mirror, a message is lost if neither stream stores it. A message is duplicated if the
//! promoted mirror acknowledged it and the former upstream stores it too.

use std::collections::BTreeMap;

use super::message_loss::{ACKED, describe, group_by_loss_kind};
use super::replicas::{Violation, change_of};
use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{Client, EventNumber, Key, SentMessage};
use crate::checker::state::{CopyFate, StreamCheck};
use crate::model::StreamSource;
use lifeboat_model::internal::{Fingerprint, RetentionPolicy, count};

impl<'a> StreamCheck<'a> {
    pub(super) fn check_mirror(&self, out: &mut Subject<'_>) {
        let change_on_delivery =
            |message: &Fingerprint| Some(self.difference_to_upstream(message)?.1);
        self.check_deliveries(change_on_delivery, out);
        if self.stream.is_unread() {
            return;
        }
        let expected = self.upstream_positions();
        let violations_of = |message: &'a Fingerprint| {
            let key = self.key_of(message);
            let difference = match key {
                Key::Id(_) => (self.difference_to_upstream(message))
                    .map(|(kind, text)| (kind, format!(": {text}"))),
                // Servers add a header with the upstream to sourced messages.
                Key::Recorded(_) | Key::Foreign(..) => {
                    let origins = self.upstreams().filter(|_| !self.is_sourced());
                    let sent = (origins.chain([*self])).find_map(|one| one.stream.recorded(key));
                    sent.and_then(|sent| self.changed_headers(sent, message))
                }
            };
            let position = expected.get(&key);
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
        self.check_content(violations_of, out);
        self.compare_with_upstreams(out);
        self.check_delivered_are_stored(out);
        self.check_purged(out);
        let lost = Vec::from_iter(self.lost_copies());
        if !lost.is_empty() {
            let messages = describe("message", &lost);
            let text = format!(
                "it has lost at least {messages} that it had copied, and that no other stream stores any more"
            );
            out.fail(FindingKind::LostPrefix, &text);
        }
    }

    /// Checks that purged messages were not copied again.
    fn check_purged(&self, out: &mut Subject<'_>) {
        let stream = self.stream;
        let is_confirmed = |event| {
            stream.purges.iter().any(|(purge, _)| *purge > event)
                && stream.uncertain_deletions.is_empty()
        };
        let is_final = |event| {
            is_confirmed(event)
                && stream.delete_events.last() < Some(&event)
                && !self.can_undo(event)
        };
        let purged = stream.clients.purged.iter();
        let returned: Vec<_> = purged
            .filter(|(id, event)| self.state.stored.contains(&Key::Id(id)) && is_final(**event))
            .collect();
        out.report.metrics.unexpected += returned.len() as u64;
        let text = |all, (id, _): &_| format!("it stores {all} that a step purged ({id})");
        out.fail_for(FindingKind::Unexpected, &returned, "message", text);
    }

    /// Returns how a message violates the expectations: it was not published to an upstream, or it was altered.
    fn difference_to_upstream(&self, message: &Fingerprint) -> Option<Violation> {
        let id = message.id.as_str();
        let mut sent = self
            .upstreams()
            .filter_map(|upstream| Some((upstream.stream, upstream.stream.sent.get(id)?)));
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
                    && one.acked_by == Some(self.stream.name)
            })
        };
        let has_wrong_headers = sent.headers != message.headers
            && !upstream.clients.has_mirrored_headers(message)
            && !matches!(self.stream_rules.source, StreamSource::Sources(_))
            && (!self.stream.is_after_promotion(message.sequence) || is_acknowledged_here());
        let subjects = (self.stream.settings.routing).copied(upstream.name, sent.subject);
        let subject = subjects.iter().find(|one| **one == message.subject);
        let Some(subject) = subject.or(subjects.first()) else {
            return Some((FindingKind::Unexpected, "no filter selects it".into()));
        };
        let sent = SentMessage { subject, ..*sent };
        let change = change_of(&sent, message, has_wrong_headers)?;
        Some((FindingKind::Altered, change.to_owned()))
    }

    /// Returns the sequence and timestamp that each message must have in a mirror. Streams with sources have their
    /// own sequences, so there is nothing to compare.
    fn upstream_positions(&self) -> BTreeMap<Key<'a>, (u64, i64)> {
        if !matches!(self.stream_rules.source, StreamSource::Mirror(_)) {
            return BTreeMap::new();
        }
        // After its promotion, a mirror numbers its messages itself.
        let last_mirrored = self.stream.promotion.unwrap_or(u64::MAX);
        let messages = self.upstreams().flat_map(|upstream| {
            let messages = upstream
                .stored()
                .filter(move |message| message.sequence <= last_mirrored);
            messages.map(move |one| (upstream.key_of(one), (one.sequence, one.time_ns)))
        });
        messages.collect()
    }

    /// Checks that the stream stores all acknowledged messages that its upstreams store.
    fn compare_with_upstreams(&self, out: &mut Subject<'_>) {
        let mut compared = 0;
        for origin in self.upstreams() {
            let upstream = origin.stream;
            if upstream.is_unread() {
                out.not_checked(&format!(
                    "it was not compared with {}, of which no replica was read completely",
                    upstream.name
                ));
                continue;
            }
            let copies = self.copies().filter(|copy| copy.upstream == upstream.name);
            let copies = copies.filter(|copy| match copy.original.client {
                Client::Workload => true,
                // A source has other sequences, so only the payload identifies a message.
                Client::App(..) => {
                    !self.is_sourced() || upstream.payload_of(copy.original).is_some()
                }
                Client::Initial { .. } => false,
            });
            let (expected, gone): (Vec<_>, Vec<_>) =
                copies.partition(|copy| origin.state.stored.contains(&copy.original.key));
            let ahead = gone.iter().filter(|copy| copy.fate == CopyFate::Stored);
            // The copy of a message that its upstream has removed is compared with the publish.
            let kept = ahead
                .clone()
                .filter(|copy| !origin.fate(copy.original).is_loss());
            compared += (expected.len() + kept.count()) as u64;
            // What a promoted mirror stores itself was never upstream.
            if self.stream.promotion.is_none() {
                out.report.metrics.ahead += ahead.count() as u64;
            }
            let missing = expected
                .iter()
                .filter(|copy| copy.fate == CopyFate::Lacking);
            let mut missing: Vec<_> = missing.map(|copy| copy.original).collect();
            out.report.metrics.behind += missing.len() as u64;
            if let Some(promotion) = self.stream.promotion
                && !self.stream.has_tail
            {
                // The mirror can't have what its upstream stored later. It is not lost either.
                missing.retain(|message| message.sequence <= promotion);
            }
            for (kind, messages) in
                group_by_loss_kind(upstream, missing, |key| self.state.stored.contains(&key))
            {
                let location = if kind == FindingKind::LostPrefix {
                    "before its first message"
                } else if kind == FindingKind::LostSuffix {
                    "after its last message"
                } else {
                    "in the middle"
                };
                let all = describe(ACKED, &messages);
                let text = format!("it lacks {all} that {} stores, {location}", upstream.name);
                out.fail(FindingKind::MirrorBehind, &text);
            }
        }
        self.check_compared(compared, out);
    }

    /// With too few messages to compare, the drill shows nothing.
    fn check_compared(&self, compared: u64, out: &mut Subject<'_>) {
        let needed = self.rules.min_acknowledged;
        // Interest and work-queue streams delete what their consumers acknowledged.
        let keeps_messages = |name: &String| {
            let rules = self.rules.streams.get(name);
            // The limits of a defined stream are not the choice of the scenario.
            let is_defined = self.stream.settings.created.is_some() && compared > 0;
            rules.is_none_or(|rules| {
                // A bucket stores no more than the history of its keys, however long the workload runs.
                let is_bucket = rules.retention.per_subject.is_some() && compared > 0;
                rules.retention.policy == RetentionPolicy::Limits
                    && !(is_bucket || (is_defined && rules.retention.removes_messages()))
            })
        };
        let mut names = self.stream_rules.source.upstreams().iter();
        let has_upstreams = self.stream.promotion.is_none()
            && !self.upstreams().any(|one| one.stream.is_deleted())
            && self.needs_messages();
        if compared < needed && has_upstreams && names.all(keeps_messages) {
            out.not_checked(&format!(
                "its upstreams store only {}; the drill needs at least {needed} (`min_acknowledged` in [expect])",
                count(compared, ACKED)
            ));
        }
    }

    /// Checks that the stream still stores all messages that its consumers received. This does not apply to a
    /// stream that was deleted or restored, or to what a disk rollback or a power failure may undo.
    fn check_delivered_are_stored(&self, out: &mut Subject<'_>) {
        let stream = self.stream;
        if stream.is_missing || !stream.delete_events.is_empty() || !stream.restores.is_empty() {
            return;
        }
        let deliveries = (self.state.consumers.values()).flat_map(|one| &one.deliveries);
        let mut lost: BTreeMap<_, _> = deliveries
            .filter(|one| !self.state.stored.contains(&one.key))
            .filter(|one| !self.state.lives.is_rolled_back(one.event, EventNumber::MAX))
            .map(|one| (one.key, one))
            .collect();
        let copies = self
            .copies()
            .filter(|copy| lost.contains_key(&copy.original.key));
        let kept = BTreeMap::from_iter(copies.map(|copy| {
            (
                copy.original.key,
                !matches!(copy.fate, CopyFate::Removed | CopyFate::Unknown),
            )
        }));
        // Without an acknowledgement, the age of a message and its place in the upstream are unknown.
        let keeps_all =
            !self.stream_rules.retention.removes_messages() && self.state.unknown_setting.is_none();
        lost.retain(|key, _| {
            let is_kept = || {
                keeps_all && matches!(key, Key::Id(id) if !stream.clients.purged.contains_key(id))
            };
            kept.get(key).copied().unwrap_or_else(is_kept)
        });
        let lost: Vec<_> = lost.into_values().collect();
        out.fail_for(FindingKind::LostMiddle, &lost, "message", |all, first| {
            format!("no replica stores {all} that its consumers received ({first})")
        });
    }
}

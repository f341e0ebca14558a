//! Checks the messages that a stream has rightly removed by the end: consumers and copies had to get them before that.

use std::collections::BTreeSet;

use super::message_loss::{ACKED, describe};
use super::subject::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{AckedMessage, Client, EventNumber, Fault};
use crate::checker::state::{Consumer, CopyLimits, END, ExpectedState, Reason, StreamCheck, Write};
use crate::history::{AppEvent, Event, PublishOutcome};
use lifeboat_archive::model::count;

impl<'a> StreamCheck<'a> {
    /// Checks that the stream still had the messages that were removed later.
    pub(super) fn check_lost_before_removal(&self, out: &mut Subject<'_>) {
        let (mut lost, mut doubtful) = (Vec::new(), Vec::new());
        for absence in self.early_absences() {
            if !absence.is_certain {
                doubtful.push(absence.message);
                continue;
            }
            let metrics = &mut out.report.metrics;
            metrics.lost += 1;
            match absence.reason == Reason::Deleted {
                true => metrics.removed -= 1,
                false => metrics.evicted -= 1,
            }
            lost.push(absence.message);
        }
        let text = |all| {
            format!(
                "it lacked {} before anything had removed them",
                describe(ACKED, all)
            )
        };
        if let Some(first) = lost.first() {
            let kind = match first.client {
                Client::App(..) => FindingKind::AppLost,
                Client::Workload | Client::Initial { .. } => FindingKind::LostMiddle,
            };
            out.fail(kind, &text(&lost));
        }
        if !doubtful.is_empty() {
            out.not_checked(&format!(
                "servers reported that {}; finish the drill before you clean up",
                text(&doubtful)
            ));
        }
    }

    /// Checks that a consumer passed no message, from a sequence on, that the stream still had at that time.
    pub(super) fn check_skipped_before_removal(
        &self,
        consumer: &Consumer<'a>,
        first: u64,
        out: &mut Subject<'_>,
    ) {
        let (stream, lives) = (self.stream, &self.state.lives);
        // Earlier releases did not always record the deliveries that did not arrive.
        if consumer.is_of_workload && !stream.settings.gaps.contains_key(consumer.name) {
            return;
        }
        let is_due = |one: &AckedMessage<'a>| {
            let subject = stream.subject_of(one);
            let time_ns = match one.client {
                Client::Initial { message, .. } => message.time_ns,
                Client::Workload | Client::App(..) => {
                    self.index.wall_time_ns(one.sent_at_us).unwrap_or(0)
                }
            };
            one.sequence >= first
                && one.has_new_sequence()
                && !consumer.received.contains_key(&one.key)
                && consumer.wants(&subject, || Some(one.sent_event))
                && (stream.settings).selects(consumer.name, one.sequence, &subject, time_ns)
                && lives.state(one) == ExpectedState::Stored
        };
        let removed = self.absences().filter(|(_, one, reason)| {
            !reason.is_loss() && *reason != Reason::Consumed && is_due(one)
        });
        let mut removed: Vec<_> = removed.map(|(_, one, _)| one).collect();
        // A script can take deliveries too, so those that did not arrive after its restore excuse nothing.
        let by_script = (consumer.restores.iter()).find(|one| one.saved.is_some());
        if removed.len() as u64 <= consumer.missed && by_script.is_none() {
            return;
        }
        // The deliveries that went further than all before them. A client can record a batch of an earlier life late, so only
        // messages of the last one count.
        let own =
            (stream.acknowledged.iter()).filter(|one| !lives.is_renumbered(one.sent_event, END));
        let own: Option<BTreeSet<_>> = lives
            .is_renumbered(0, END)
            .then(|| own.map(|one| one.key).collect());
        let (mut furthest, mut advances) = (0, Vec::new());
        for one in (consumer.deliveries.iter())
            .filter(|one| own.as_ref().is_none_or(|own| own.contains(&one.key)))
        {
            advances.extend((one.sequence > furthest).then_some((one.sequence, one.event)));
            furthest = furthest.max(one.sequence);
        }
        let may_be_removed = self.earliest_removals();
        let passed_at = |one: &AckedMessage<'a>| {
            let next = advances.partition_point(|(own, _)| *own <= one.sequence);
            advances.get(next).map(|(_, event)| *event)
        };
        removed.retain(|one| {
            passed_at(one).is_some_and(|at| one.sent_event < at && !may_be_removed(one, at))
        });
        let is_backlog = |one: &&AckedMessage<'a>| {
            by_script
                .is_some_and(|own| one.sent_event < own.end && passed_at(one) > Some(own.start))
        };
        let text = || {
            let all = describe("message", &removed);
            format!("it has passed {all} that no client received, before the stream removed them")
        };
        if removed.len() as u64 > consumer.missed {
            out.fail(FindingKind::Undelivered, &text());
        } else if removed.iter().any(is_backlog) {
            out.not_checked(&(text() + "; a script took them, or their deliveries got lost"));
        }
    }

    /// Checks that a mirror or a stream with sources has kept the copies of messages that its upstreams no longer have. Only
    /// the size that its leader reported shows that it had got them.
    pub(super) fn check_only_copies(&self, out: &mut Subject<'_>) {
        if self.upstreams().any(|one| one.stream.is_unread())
            || self.upstreams().all(|one| one.state.absences.is_empty())
        {
            return;
        }
        let losses = self.sizes().into_iter().map(|size| self.lost_copies(size));
        if let Some((lost @ 1.., gone)) = losses.max_by_key(|(lost, _)| *lost) {
            out.report.metrics.lost += lost;
            let (lost, all) = (count(lost, "message"), describe(ACKED, &gone));
            let text = format!(
                "it has lost at least {lost} that it had copied, and no stream stores {all} any more"
            );
            out.fail(FindingKind::LostPrefix, &text);
        }
    }

    /// Returns the least number of lost copies, given its size at an event, and the messages among which they are.
    fn lost_copies(&self, (event, had): (EventNumber, u64)) -> (u64, Vec<&'a AckedMessage<'a>>) {
        let at_us = self.index.events[event].at_us;
        let of_apps = self.index.apps.events.values().flatten().filter(|(_, what)| {
            matches!(what, AppEvent::Published(own) if own.sent_at_us <= at_us && matches!(own.outcome, PublishOutcome::Unknown { .. }))
        });
        let mut possible =
            self.state.by_sequence.len() + self.state.absences.len() + of_apps.count();
        let (mut gone, mut later) = (Vec::new(), 0);
        for origin in self.upstreams() {
            let (upstream, limits) = (origin.stream, CopyLimits::new(*self, origin.stream));
            let is_stored = |one: &AckedMessage<'a>| self.state.stored.contains(&one.key);
            // Several sources can select one message.
            let copies = |one: &AckedMessage<'a>| self.subjects_here(upstream, one).len();
            let is_lacking = |one: &AckedMessage<'a>| {
                one.sent_event < event && !is_stored(one) && copies(one) > 0
            };
            let all = || upstream.acknowledged.iter();
            later += all()
                .filter(|one| event < one.sent_event && is_stored(one))
                .count();
            let unknown = upstream
                .unknown
                .iter()
                .filter_map(|id| upstream.sent.get(id));
            let routing = &self.stream.settings.routing;
            let unknown = (unknown.filter(|one| one.event < event))
                .map(|one| routing.copied(upstream.name, one.subject).len());
            let lacking = (all().filter(|one| one.sent_event < event))
                .map(|one| copies(one).saturating_sub(is_stored(one).into()));
            possible += unknown.chain(lacking).sum::<usize>();
            let removed = origin.absences().filter(|(_, one, reason)| {
                !reason.is_loss()
                    && *reason != Reason::Deleted
                    && is_lacking(one)
                    && !one.is_initial()
                    && origin.state.lives.state(one) == ExpectedState::Stored
                    && limits.removal_of(one).is_none()
            });
            gone.extend(removed.map(|(_, one, _)| one));
        }
        let others = possible.saturating_sub(later + gone.len()) as u64;
        (had.saturating_sub(others).min(gone.len() as u64), gone)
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

//! Checks that an application runs to the end of the drill, and is connected, publishes and consumes after the last step.

use std::collections::BTreeSet;
use std::time::Duration;

use super::activity::Activity;
use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{HistoryIndex, LAG_US};
use crate::history::{AppEvent, AppPublish, Backlog, Event, OutsideOperation, PublishOutcome};
use crate::model::matches as matches_subject;
use lifeboat_model::internal::count;

pub(crate) struct AppCheck<'a> {
    pub(crate) name: &'a str,
    index: &'a HistoryIndex<'a>,
    pub(crate) events: &'a [(u64, &'a AppEvent)],
    /// Until the drill stopped it at the end.
    pub(crate) activity: Activity,
    /// When the drill stopped it at the end.
    pub(crate) end_us: u64,
    /// The end of the last fault, restore, failover or restart.
    pub(crate) disrupted_us: Option<u64>,
}

impl<'a> AppCheck<'a> {
    pub(crate) fn all(index: &'a HistoryIndex<'a>) -> impl Iterator<Item = Self> {
        let apps = index.apps.events.iter();
        apps.map(move |(name, events)| {
            let (mut activity, mut end_us) = (Activity::default(), 0);
            for (at_us, event) in events {
                end_us = *at_us;
                if activity.awaited_us.is_some() && **event == AppEvent::Stopped {
                    break;
                }
                activity.add(*at_us, event);
            }
            let starts = events.iter();
            let starts = starts.filter(|(_, event)| matches!(event, AppEvent::Started(_)));
            let restart = starts.skip(1).last().map(|(at_us, _)| *at_us);
            Self {
                name,
                index,
                events,
                activity,
                end_us,
                disrupted_us: last_disruption(index).max(restart),
            }
        })
    }

    pub(crate) fn check(&self, out: &mut Subject<'_>) {
        let activity = &self.activity;
        let (mut exits, mut gaps) = (Vec::new(), BTreeSet::new());
        for (_, event) in self.events {
            if let AppEvent::Exited { reason } = event {
                exits.push(reason);
            } else if let AppEvent::Unrecorded { reason } = event {
                gaps.insert(reason);
            }
        }
        if let Some(reason) = exits.first() {
            let text = format!("it was not stopped, but {reason}");
            out.fail(FindingKind::AppExited, &text);
        }
        for reason in &gaps {
            out.not_checked(reason);
        }
        if !exits.is_empty() || !gaps.is_empty() || activity.is_guest() {
            return;
        }
        if activity.connections == 0 {
            out.not_checked("it never connected to $NATS_URL");
        } else if activity.acknowledged + activity.delivered == 0 {
            let failure = self.last_failure().map(|why| format!(" ({why})"));
            out.not_checked(&format!(
                "no stream acknowledged a message of it, and no consumer delivered one to it{}",
                failure.unwrap_or_default()
            ));
        } else if activity.is_running {
            match activity.awaited_us {
                Some(awaited_us) => self.check_end(awaited_us, out),
                None => out.not_checked("the drill ended before it could show that it works"),
            }
        }
    }

    fn check_end(&self, awaited_us: u64, out: &mut Subject<'_>) {
        let waited = Duration::from_micros(self.end_us.saturating_sub(awaited_us));
        let stalled = |out: &mut Subject<'_>, what: String| {
            let text = format!("{waited:.1?} after the last step, {what}");
            out.fail(FindingKind::AppStalled, &text);
        };
        if self.activity.owes_connection() {
            return stalled(out, String::from("it had not reconnected"));
        }
        if self.activity.owes_publish() && !self.may_wait_for_input() {
            let hint = "if it publishes only now and then, set `publishes = false`";
            let why = self.last_failure().unwrap_or_else(|| hint.to_owned());
            stalled(out, format!("it had not published again ({why})"));
        }
        let mut is_silence_explained = false;
        for consumer in self.activity.silent_consumers() {
            let (stream, name) = (consumer.name.stream.as_str(), &consumer.name.name);
            let index = self.index.streams.get(stream);
            if index.is_some_and(|stream| stream.is_deleted() || stream.successor.is_some()) {
                continue;
            }
            let state = match consumer.backlog {
                Some(Backlog::Messages(0)) | None => continue,
                Some(Backlog::Missing) if consumer.has_successor => continue,
                Some(Backlog::Messages(number)) => {
                    format!("has {}", count(number, "unprocessed message"))
                }
                Some(Backlog::Ahead(number)) => format!(
                    "is beyond the end of the stream, and skips the next {}",
                    count(number, "message")
                ),
                Some(Backlog::Missing) if consumer.is_ephemeral => String::from(
                    "no longer exists, so the watcher has stopped for good. Restart the application after a recovery, or let it watch again",
                ),
                Some(Backlog::Missing) => String::from("no longer exists"),
                Some(Backlog::Unknown(reason)) => {
                    is_silence_explained = true;
                    out.not_checked(&format!(
                        "it received nothing from consumer {name} of {stream}, whose state is unknown: {reason}"));
                    continue;
                }
            };
            let what = format!("it had not consumed again: consumer {name} of {stream} {state}");
            stalled(out, what);
            is_silence_explained = true;
        }
        let is_unproven = self.activity.last_delivery_us <= self.disrupted_us;
        if self.activity.consumes() && is_unproven && !is_silence_explained {
            out.not_checked("it received nothing after the last fault or restore, and no consumer had messages for it; \
                 publish some afterwards, or set `consumes = false`");
        }
    }

    /// The streams to which it published until a fault or its stop, and never after the last disruption.
    pub(crate) fn abandoned_streams(&self) -> Vec<String> {
        let stops = self
            .events
            .iter()
            .filter(|(_, event)| **event == AppEvent::Stopped);
        let faults = self.index.faults.iter().map(|fault| fault.start_us);
        let breaks: Vec<_> = stops.map(|(at_us, _)| *at_us).chain(faults).collect();
        let silent = self.activity.silent_streams().into_iter();
        let abandoned = silent.filter(|(name, last_us)| {
            let stream = self.index.streams.get(name.as_str());
            Some(*last_us) < self.disrupted_us
                && breaks
                    .iter()
                    .any(|at_us| at_us.abs_diff(*last_us) <= LAG_US)
                && stream.is_some_and(|one| {
                    !one.is_deleted() && one.successor.is_none() && one.copied_after.is_none()
                })
        });
        abandoned.map(|(name, _)| name).collect()
    }

    /// Whether it may publish only in response to deliveries, has received none since the last step, and worked before.
    fn may_wait_for_input(&self) -> bool {
        self.activity.lacks_delivery()
            && self.activity.last_publish_us > self.disrupted_us
            && self.last_failure().is_none()
    }

    /// Describes its newest publish, unless that was acknowledged.
    fn last_failure(&self) -> Option<String> {
        let last = self.publishes().max_by_key(|publish| publish.sent_at_us)?;
        let (PublishOutcome::Rejected { reason } | PublishOutcome::Unknown { reason }) =
            &last.outcome
        else {
            return None;
        };
        Some(format!("its last publish, to {}: {reason}", last.subject))
    }

    /// Its publishes to streams. Requests to other clients look the same if they get no response.
    pub(crate) fn publishes(&self) -> impl Iterator<Item = &'a AppPublish> {
        let streams = self.index.streams.values();
        let filters: Vec<_> = streams
            .flat_map(|stream| stream.subject_filters())
            .collect();
        self.events.iter().filter_map(move |(_, event)| {
            let AppEvent::Published(publish) = event else {
                return None;
            };
            let is_for_stream = matches!(publish.outcome, PublishOutcome::Acknowledged(_))
                || (filters.iter()).any(|filter| matches_subject(filter, &publish.subject));
            is_for_stream.then_some(publish)
        })
    }
}

/// When the last fault, restore or failover ended.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "most events disrupt nothing"
)]
pub(crate) fn last_disruption(index: &HistoryIndex<'_>) -> Option<u64> {
    let times = index.events.iter().filter_map(|timed| match &timed.event {
        Event::FaultInjected { .. }
        | Event::RestoreFinished { .. }
        | Event::MirrorPromoted { .. }
        | Event::FailedBack { .. }
        | Event::App {
            what: AppEvent::Moved,
            ..
        } => Some(timed.at_us),
        Event::Outside {
            operation: OutsideOperation::Restore { ended_us, .. },
            ..
        } => Some(*ended_us),
        _ => None,
    });
    let faults = index.faults.iter().map(|fault| fault.start_us);
    times.chain(faults).max()
}

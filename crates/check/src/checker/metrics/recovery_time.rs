//! Finds the moment from which everything worked again: the streams, their consumers and the applications.
//!
//! An application has recovered when it has published and received a message after the last fault, restore or failover,
//! as far as it does either. There is no recovery time if a stream with room rejects the workload until the end, if a
//! server has hung or exited on its own, or if a release on Kubernetes has failed its last checks.

use std::collections::{BTreeMap, BTreeSet};

use super::replica_timeline::StreamTimeline;
use crate::checker::apps::{AppCheck, last_disruption};
use crate::checker::index::{Fault, HistoryIndex, StreamIndex};
use crate::checker::state::Model;
use crate::history::{
    AppEvent, Event, LossScope, NodeStatus, Observation, PublishOutcome, TimedEvent,
};
use crate::model::is_stream_full;

/// Two polls take that long.
const WITH_STREAM_US: u64 = 1_000_000;
/// What has worked for this long after the return of its stream has recovered.
const SETTLED_US: u64 = 2_000_000;

/// Returns the times of the first fault and of the end of the recovery, in microseconds since the drill started.
pub fn recovery_span(model: &Model<'_>) -> Option<(u64, u64)> {
    let index = model.index;
    // A stream that lost all its messages has not recovered, even if it accepts new ones.
    let fault = first_disaster(index).filter(|_| model.rules.lost != LossScope::BeforeFault)?;
    let is_aborted = |one: &TimedEvent| matches!(one.event, Event::DrillAborted { .. });
    if index.events.iter().any(is_aborted) {
        return None;
    }
    let mut last = None;
    for check in model.streams() {
        let (stream, mut observations) = (check.stream, index.observations.iter());
        let timeline = StreamTimeline::new(index, fault, stream, check.stream_rules.replicas);
        // A stream that an application creates later has nothing to recover.
        let until = if check.is_declared() {
            usize::MAX
        } else {
            fault.end_event.unwrap_or(usize::MAX)
        };
        let is_observed =
            observations.any(|(event, seen)| *event < until && seen.stream(stream.name).is_some());
        if is_observed && !stream.is_missing && !timeline.stays_degraded() {
            let recovered_us = timeline.recovered_at_us()?;
            let led_us = consumers_back_at(index, fault, stream.name, recovered_us);
            let back_us = workload_back_at(stream, led_us);
            if timeline.is_after_failure(back_us) || ends_without_writes(stream, back_us) {
                return None;
            }
            last = last.max(Some(back_us));
        }
    }
    let mut last = last.or(index.recovered_at_us)?;
    let disrupted_us = last_disruption(index).unwrap_or(fault.start_us);
    for app in AppCheck::all(index).filter(|app| app.activity.is_running) {
        last = last.max(app_back_at(model, &app, disrupted_us)?);
    }
    Some((began_at(index, fault), last))
}

/// Returns when a fault began. That of a script is recorded when it is seen, which can be after a stream has stopped.
fn began_at(index: &HistoryIndex<'_>, fault: &Fault) -> u64 {
    let step = (index.step_starts.iter()).rfind(|event| **event <= fault.start_event);
    let step_us = step.map_or(fault.start_us, |event| index.events[*event].at_us);
    let outages = index.streams.values().filter_map(|stream| {
        let acks = stream.of_workload().map(|one| one.acked_at_us);
        let last_us = acks.take_while(|at_us| *at_us < fault.start_us).last()?;
        failures(stream)
            .filter(|at_us| *at_us > last_us.max(step_us))
            .min()
    });
    outages.fold(fault.start_us, u64::min)
}

/// Returns when the messages of the workload were sent that a stream did not acknowledge, although it had room.
fn failures<'a>(stream: &'a StreamIndex<'_>) -> impl Iterator<Item = u64> + 'a {
    let rejected = (stream.rejected.iter()).filter(|(_, reason)| !is_stream_full(reason));
    let failed = rejected
        .map(|(id, _)| *id)
        .chain(stream.unknown.iter().copied());
    failed.filter_map(|id| Some(stream.sent.get(id)?.at_us))
}

/// Returns the first fault, unless it only stopped or paused a node for the backup of a script, and the cluster worked again.
fn first_disaster<'a>(index: &'a HistoryIndex<'_>) -> Option<&'a Fault> {
    let streams = || index.streams.values();
    let restored = streams().filter(|one| one.outside_backup().is_some());
    let after_backup = || {
        let backup = (restored.filter_map(|one| index.after_restored_backup(one))).min()?;
        let (planned, later) =
            (index.faults).split_at(index.faults.partition_point(|one| one.start_event < backup));
        let is_planned = |one: &Fault| matches!(&index.events[one.start_event].event, Event::FaultStarted { fault, .. } if fault == "stop" || fault == "pause");
        let between = backup..later.first()?.start_event;
        let is_whole = |seen: &Observation| {
            seen.nodes
                .iter()
                .all(|one| one.state == NodeStatus::Running)
        };
        let has_worked = (index.observations.range(between.clone()))
            .any(|(_, seen)| is_whole(seen))
            || (streams().flat_map(|one| &one.acknowledged))
                .any(|one| between.contains(&one.acked_event));
        later
            .first()
            .filter(|_| has_worked && planned.iter().all(is_planned))
    };
    after_backup().or(index.faults.first())
}

/// Returns when the consumers of a recovered stream had their leaders, and were not paused. Other checks report one that never returns.
fn consumers_back_at(
    index: &HistoryIndex<'_>,
    fault: &Fault,
    stream: &str,
    recovered_us: u64,
) -> u64 {
    let all = index.observed_consumers.iter();
    let all: Vec<_> = all
        .map(|(event, seen)| (index.events[*event].at_us, *seen))
        .collect();
    let current = all
        .partition_point(|(at_us, _)| *at_us <= recovered_us)
        .saturating_sub(1);
    let before = all.iter().take_while(|(at_us, _)| *at_us < fault.start_us);
    let needed = (all.last().into_iter().flat_map(|(_, seen)| *seen))
        .filter(|one| one.0 == stream && before.clone().any(|(_, seen)| seen.contains(one)));
    let returns = needed.filter_map(|consumer| {
        let mut later = all[current..].iter();
        let (since_us, _) = later.find(|(_, seen)| !seen.contains(consumer))?;
        let (back_us, _) = later.find(|(_, seen)| seen.contains(consumer))?;
        (*since_us <= recovered_us.saturating_add(SETTLED_US)).then_some(*back_us)
    });
    returns.fold(recovered_us, u64::max)
}

/// Returns when a stream that has its leaders accepted the messages of the workload.
fn workload_back_at(stream: &StreamIndex<'_>, led_us: u64) -> u64 {
    let acks = || {
        stream
            .of_workload()
            .skip_while(|one| one.acked_at_us < led_us)
    };
    let Some(first_us) = acks().next().map(|one| one.acked_at_us) else {
        return led_us;
    };
    let mut failed: Vec<_> = failures(stream).collect();
    failed.sort_unstable();
    let (mut since_us, mut published_us) = (led_us, led_us);
    for at_us in acks().map(|one| one.acked_at_us) {
        // A publish that fails at once after an election can have been on its way.
        let late = failed.partition_point(|own| *own < since_us.saturating_add(WITH_STREAM_US));
        if failed.get(late).is_some_and(|own| *own < at_us) {
            published_us = at_us;
        }
        since_us = at_us;
        if at_us >= first_us.max(published_us).saturating_add(SETTLED_US) {
            break;
        }
    }
    published_us
}

/// Whether the messages of the workload failed until its end, although the stream had recovered and had room.
fn ends_without_writes(stream: &StreamIndex<'_>, back_us: u64) -> bool {
    let last_us = stream
        .of_workload()
        .next_back()
        .map_or(0, |one| one.acked_at_us);
    let accepts_messages = stream
        .account
        .intended
        .is_none_or(|one| one.accepts_messages);
    accepts_messages
        && failures(stream).any(|at_us| at_us > last_us.max(back_us).saturating_add(SETTLED_US))
}

/// Returns when an application had published and consumed after the last disruption, as far as it does that.
fn app_back_at(model: &Model<'_>, app: &AppCheck<'_>, disrupted_us: u64) -> Option<u64> {
    let later = app.events.iter().filter(|(at_us, _)| *at_us > disrupted_us);
    let published = later.clone().find(|(_, event)| {
        matches!(event, AppEvent::Published(own)
            if own.sent_at_us > disrupted_us && matches!(own.outcome, PublishOutcome::Acknowledged(_)))
    });
    let connected = later
        .clone()
        .find(|(_, event)| matches!(event, AppEvent::Connected { .. }));
    let deliveries = app.events.iter().filter_map(|(at_us, event)| {
        let AppEvent::Delivered(delivery) = event else {
            return None;
        };
        let stored_ns = delivery.time_ns.zip(model.index.wall_time_ns(0));
        let stored_us =
            stored_ns.and_then(|(own, start)| u64::try_from(own.saturating_sub(start) / 1000).ok());
        Some((&delivery.consumer, *at_us, stored_us))
    });
    // The first delivery of each consumer after the disruption, and the consumers that it read before.
    let (mut first, mut earlier) = (BTreeMap::new(), BTreeSet::new());
    for (consumer, at_us, stored_us) in deliveries {
        if at_us > disrupted_us {
            first.entry(consumer).or_insert((at_us, stored_us));
        } else {
            earlier.insert(consumer);
        }
    }
    let back_at = |&(at_us, stored_us): &(u64, Option<u64>)| {
        // If it got a new message at once, it had been waiting for one since it connected.
        let was_idle = stored_us
            .is_some_and(|own| own > disrupted_us && own.saturating_add(WITH_STREAM_US) > at_us);
        let ready_us = connected.map_or(disrupted_us, |(own, _)| *own).min(at_us);
        if was_idle { ready_us } else { at_us }
    };
    let delivered = first.values().min().map(|fastest| {
        // The others count if they had a message for it by then.
        let had_message = |own: Option<u64>| own <= Some(fastest.0.saturating_add(WITH_STREAM_US));
        let others = first
            .iter()
            .filter(|(name, own)| earlier.contains(*name) && had_message(own.1));
        others
            .map(|(_, own)| back_at(own))
            .fold(back_at(fastest), u64::max)
    });
    let published = match app.activity.publishes() {
        true => published?.0,
        false => 0,
    };
    match app.activity.consumes() {
        true => Some(published.max(delivered?)),
        false => Some(published),
    }
}

//! Waits until the applications work after the last step, and reads the streams that only they use.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use lifeboat_harness::StreamMembers;
use lifeboat_wait::{Probe, until};

use super::absence::is_stream_absent;
use super::final_read::{PATIENCE, SettledStream, record_bounds};
use super::replica_read_api;
use crate::checker::{Activity, SilentConsumer};
use crate::environment::{App, DrillContext, has_copied_all, replicas_equal, running_members};
use crate::history::{AppConsumer, AppEvent, Backlog, ConsumerRules, Event};

/// A consumer without a backlog gets this time to have one, because publishers may just be resuming.
const QUIET: Duration = Duration::from_secs(2);

/// An application that works gets this time to publish to each of its other streams.
const RESUMES_WITHIN: Duration = Duration::from_secs(5);

/// The consumers whose state is requested at once.
const PARALLEL_REQUESTS: usize = 16;

/// Gives the applications time to show that they work, and then stops them.
pub(super) async fn finish_apps(context: &DrillContext<'_>) {
    // After a failed step, the cluster may be in no state to serve them.
    if !context.apps.all().is_empty() && context.intent.lock().is_finished() {
        let listener = &context.recorder.listener;
        listener.stage("waiting until the applications work");
        join_all(context.apps.all().iter().map(|app| await_app(context, app))).await;
    }
    context.apps.end().await;
}

async fn await_app(context: &DrillContext<'_>, app: &App) {
    app.record(AppEvent::Awaited);
    let (started, backlogs) = (Instant::now(), RefCell::new(BTreeMap::new()));
    // The checker decides from the events.
    let _works = until(app.spec.within, || async {
        if !app.is_running() {
            return Probe::Ready(());
        }
        let silent = app.activity(Activity::silent_consumers);
        let states = join_all(silent.iter().map(|one| backlog(context, one))).await;
        let mut is_served = match silent.is_empty() {
            true => !app.activity(Activity::lacks_delivery),
            false => started.elapsed() >= QUIET,
        };
        for (consumer, state) in silent.into_iter().zip(states) {
            is_served &= state == Backlog::Messages(0)
                || (state == Backlog::Missing && consumer.has_successor);
            backlogs.borrow_mut().insert(consumer.name, state);
        }
        is_served &= started.elapsed() >= RESUMES_WITHIN
            || app.activity(Activity::silent_streams).is_empty();
        match is_served && app.activity(|all| !all.owes_connection() && !all.owes_publish()) {
            true => Probe::Ready(()),
            false => Probe::Pending(String::new()),
        }
    })
    .await;
    let mut backlogs = backlogs.into_inner();
    for consumer in app.activity(Activity::silent_consumers) {
        let state = backlogs.remove(&consumer.name);
        let state = state.unwrap_or_else(|| Backlog::Unknown(String::from("no response")));
        app.record(AppEvent::Backlog(consumer.name, state));
    }
    let consumers = futures_util::stream::iter(app.activity(Activity::durable_consumers));
    let record = |consumer| record_ack_floor(context, app, consumer);
    consumers
        .for_each_concurrent(PARALLEL_REQUESTS, record)
        .await;
}

/// Records the settings of a consumer, and up to which sequence it is done.
async fn record_ack_floor(context: &DrillContext<'_>, app: &App, name: AppConsumer) {
    let found = until(PATIENCE, || async {
        let Ok(connection) = context.connection().await else {
            return Probe::Pending(String::from("no connection"));
        };
        match connection.consumer(&name.stream, &name.name).info().await {
            Ok(info) => Probe::Ready(Some(info)),
            Err(error) if error.is_consumer_not_found() || error.is_stream_not_found() => {
                Probe::Ready(None)
            }
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    match found.await {
        Ok(Some(info)) => {
            let rules = ConsumerRules::with_config(info.config, false);
            let floor =
                AppEvent::AckFloor(name.clone(), rules.filters.clone(), info.ack_floor.stream);
            app.record(AppEvent::ConsumerFound(name, rules));
            app.record(floor);
        }
        Ok(None) => app.record(AppEvent::Backlog(name, Backlog::Missing)),
        Err(timed_out) => {
            let reason = format!(
                "the position of {} of {} is unknown: {timed_out}",
                name.name, name.stream
            );
            app.record(AppEvent::Unrecorded { reason });
        }
    }
}

async fn backlog(context: &DrillContext<'_>, silent: &SilentConsumer) -> Backlog {
    let connection = match context.connection().await {
        Ok(connection) => connection,
        Err(error) => return Backlog::Unknown(error.reason().to_owned()),
    };
    let consumer = connection.consumer(&silent.name.stream, &silent.name.name);
    match consumer.info().await {
        // The stream is read later, so it can only have grown.
        Ok(info) if info.num_pending == 0 && !(silent.owes_acks && info.num_ack_pending > 0) => {
            match connection.stream_info(&silent.name.stream).await {
                Ok(stream) if info.delivered.stream > stream.state.last_seq => {
                    Backlog::Ahead(info.delivered.stream - stream.state.last_seq)
                }
                Ok(_) => Backlog::Messages(0),
                Err(error) => Backlog::Unknown(error.to_string()),
            }
        }
        Ok(info) if silent.owes_acks => {
            Backlog::Messages(info.num_pending.saturating_add(info.num_ack_pending))
        }
        Ok(info) => Backlog::Messages(info.num_pending),
        Err(error) if error.is_consumer_not_found() || error.is_stream_not_found() => {
            Backlog::Missing
        }
        Err(error) => Backlog::Unknown(error.to_string()),
    }
}

/// Reads the streams that applications use and that are not `declared`, like those in memory.
pub(super) async fn read_app_streams(context: &DrillContext<'_>, declared: &[SettledStream]) {
    // They still run if the drill was aborted. It then reads no stream.
    context.apps.end().await;
    if declared.is_empty() && !context.setup.streams.is_empty() {
        return;
    }
    let mut streams = BTreeMap::new();
    for app in context.apps.all() {
        let names = app.activity(|activity| activity.streams.clone());
        streams.extend(names.into_iter().map(|name| (name, app.clone())));
    }
    streams.retain(|name, _| declared.iter().all(|stream| stream.spec.name != *name));
    let reads = streams.iter().map(async |(stream, app)| {
        if let Err(reason) = read_stream(context, stream, app).await {
            context.note(format!("{stream} could not be read: {reason}"));
        }
    });
    join_all(reads).await;
}

async fn read_stream(context: &DrillContext<'_>, stream: &str, app: &App) -> Result<(), String> {
    let connection = context.connection().await;
    let connection = connection.map_err(|error| error.reason().to_owned())?;
    let found = until(PATIENCE, || async {
        match connection.stream_info(stream).await {
            Ok(info) => match context.cluster().stream_members(stream).await {
                Ok(members) if members.leader.is_some() => {
                    Probe::Ready(Some((members, info.config)))
                }
                Ok(_) => Probe::Pending(String::from("it has no leader")),
                Err(error) => Probe::Pending(error.to_string()),
            },
            Err(error)
                if error.is_stream_not_found() && is_stream_absent(context, stream).await =>
            {
                Probe::Ready(None)
            }
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    let name = stream.to_owned();
    let Some((members, config)) = found.await.map_err(|timed_out| timed_out.to_string())? else {
        context.record(Event::StreamMissing { stream: name });
        return Ok(());
    };
    let nodes = running_members(context.cluster(), &members);
    let expected = (context.setup.expected_replicas).or(config["num_replicas"].as_u64());
    let config = config.as_object().cloned().unwrap_or_default();
    // The checker reports copies that stay behind, and replicas that stay different.
    let _caught_up = until(PATIENCE, || has_copied_all(&connection, stream, &config)).await;
    app.record(AppEvent::StreamFound {
        stream: name,
        config,
    });
    let _equal = until(PATIENCE, || replicas_equal(context.cluster(), stream)).await;
    record_bounds(context, stream).await;
    replica_read_api::read(context, stream, &nodes).await;
    if expected.is_some_and(|expected| (nodes.len() as u64) < expected) {
        record_missing_replica(context, stream, &members, &nodes);
    }
    Ok(())
}

/// Keeps a stream from passing with fewer replicas than it should have.
fn record_missing_replica(
    context: &DrillContext<'_>,
    stream: &str,
    members: &StreamMembers,
    running: &[String],
) {
    let stopped = members
        .all()
        .into_iter()
        .find(|node| !running.contains(node));
    let (node, reason) = match stopped {
        Some(node) => (node, "its server does not run"),
        None => (String::from("a removed node"), "no node has replaced it"),
    };
    context.record(Event::ReplicaUnreadable {
        stream: stream.to_owned(),
        node,
        reason: format!(
            "{reason}; if that is intended, set `replicas = {}` in [expect]",
            running.len()
        ),
    });
}

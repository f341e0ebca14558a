//! Prepares the final read of the streams that only applications use.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use lifeboat_harness::StreamMembers;
use lifeboat_wait::{Probe, until};

use super::absence::is_stream_absent;
use super::final_read::{SettledStream, patience, record_bounds};
use super::replica_read_api;
use crate::environment::{App, DrillContext, has_copied_all, replicas_equal, running_members};
use crate::history::{AppEvent, Event};
use lifeboat_model::internal::RemovalRules;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_spec::internal::StreamSpec;

/// Finds the streams that applications use and that are not `declared`. Returns those to read from disk, and reads the others.
pub(super) async fn read_app_streams(
    context: &DrillContext<'_>,
    declared: &[SettledStream],
) -> Vec<SettledStream> {
    // They still run if the drill was aborted. It then reads no stream.
    context.apps.end().await;
    if declared.is_empty() && !context.setup.streams.is_empty() {
        return Vec::new();
    }
    let mut streams = BTreeMap::new();
    for app in context.apps.all() {
        let names = app.activity(|activity| activity.streams.clone());
        streams.extend(names.into_iter().map(|name| (name, app.clone())));
    }
    streams.retain(|name, _| declared.iter().all(|stream| stream.spec.name != *name));
    let reads = streams.iter().map(async |(stream, app)| {
        let read = read_stream(context, stream, app).await;
        read.inspect_err(|reason| context.note(format!("{stream} could not be read: {reason}")))
            .ok()?
    });
    join_all(reads).await.into_iter().flatten().collect()
}

async fn read_stream(
    context: &DrillContext<'_>,
    stream: &str,
    app: &App,
) -> Result<Option<SettledStream>, String> {
    let connection = context.connection().await;
    let connection = connection.map_err(|error| error.reason().to_owned())?;
    let found = until(patience(context), || async {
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
        return Ok(None);
    };
    let nodes = running_members(context.cluster(), &members);
    let expected =
        (context.setup.expected_replicas).or(StreamConfig::of(&config).stated_replicas());
    let config = config.as_object().cloned().unwrap_or_default();
    // The checker reports copies that stay behind, and replicas that stay different.
    let _caught_up = until(patience(context), || {
        has_copied_all(&connection, stream, &config)
    })
    .await;
    let spec = StreamSpec::of_client(stream, &config);
    app.record(AppEvent::StreamFound {
        stream: name,
        config,
    });
    let equal = until(patience(context), || {
        replicas_equal(context.cluster(), stream)
    })
    .await;
    record_bounds(context, stream).await;
    if expected.is_some_and(|expected| (nodes.len() as u64) < expected) {
        record_missing_replica(context, stream, &members, &nodes);
    }
    if has_timers(context, &spec) || !context.clusters.is_on_readable_disks(&spec) {
        replica_read_api::read(context, stream, &nodes).await;
        return Ok(None);
    }
    Ok(Some(SettledStream {
        spec,
        nodes,
        absent_nodes: Vec::new(),
        is_settled: equal.is_ok(),
        is_missing: false,
    }))
}

/// Whether servers can add or remove single messages until they stop, so that the disks of the replicas would differ.
fn has_timers(context: &DrillContext<'_>, stream: &StreamSpec) -> bool {
    let rules = RemovalRules::of(&stream.config);
    let has_lifetimes =
        rules.allows_ttls && context.apps.total(|activity| activity.messages_with_ttl) > 0;
    rules.has_expiring_markers || has_lifetimes || rules.allows_schedules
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

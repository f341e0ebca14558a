//! The final read: the content of every replica, from the disks of the stopped servers.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_harness::{Error as HarnessError, NodeState, StoreArea};
use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value};

use crate::environment::{
    DrillContext, have_same_end, holders, is_caught_up, is_complete, leader_state,
    newest_in_first_cluster, replicas_equal, running_members,
};
use crate::history::Event;
use crate::spec::StreamSpec;
use lifeboat_archive::model::RetentionPolicy;
use lifeboat_archive::{StreamDirectory, read_stream_directory};

/// How long replicas may take to become equal at the end, and consumers may make no progress. Elections and catching up take
/// less, even on a busy machine.
const PATIENCE: Duration = Duration::from_secs(45);
/// The most time for mirrors to catch up. Servers ask an upstream less often the longer it is unavailable: after many minutes,
/// every 150 seconds.
const MAX_MIRROR_PATIENCE: Duration = Duration::from_secs(180);
/// How long a replica may keep messages that all consumers have acknowledged. Servers remove those that they missed every
/// 120 to 150 seconds (`defaultCheckInterestStateT` in their `stream.go`).
const CLEANUP_PATIENCE: Duration = Duration::from_secs(160);
/// How long a mirror or source may take to acknowledge the messages that it has copied.
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(10);
/// How often a consumer that makes progress gets that time again.
const MAX_ROUNDS: usize = 20;
const STREAM_NOT_FOUND: u32 = 10059;

/// Waits until consumers have received everything, and records their positions. The steps ran for `steps_took`, so no
/// outage was longer.
pub(super) async fn drain_consumers(context: &DrillContext<'_>, steps_took: Duration) {
    let mirror_patience = (PATIENCE + steps_took).min(MAX_MIRROR_PATIENCE);
    // The consumers of mirrors are still missing what the mirrors are missing.
    let streams = &context.setup.streams;
    let mirrors = streams.iter().filter(|one| !one.source.is_published());
    let catching_up = mirrors.map(async |stream| {
        let caught_up = until(mirror_patience, || is_caught_up(context, stream)).await;
        if let Err(timed_out) = caught_up {
            context.note(format!("{} did not catch up: {timed_out}", stream.name));
        }
    });
    join_all(catching_up).await;
    // In parallel, because a consumer without a leader takes the whole time.
    let consumers = streams.iter().flat_map(|stream| {
        let names = stream.consumers.iter();
        names.map(move |name| (stream.name.as_str(), name.as_str()))
    });
    let draining = consumers.map(async |(stream, name)| {
        let drained = drain_consumer(context, stream, name).await;
        (stream, name, drained)
    });
    for (stream, name, drained) in join_all(draining).await {
        match drained {
            Ok(event) => context.record(event),
            Err(reason) => context.note(format!("{name} of {stream}: {reason}")),
        }
    }
}

/// Waits for a consumer as long as it makes progress. Returns its position.
async fn drain_consumer(
    context: &DrillContext<'_>,
    stream: &str,
    name: &str,
) -> Result<Event, String> {
    let connection = context.connection().await;
    let connection = connection.map_err(|error| error.reason().to_owned())?;
    let consumer = connection.consumer(stream, name);
    let event = |position, undelivered, last_sequence| Event::ConsumerPosition {
        stream: stream.to_owned(),
        position,
        undelivered,
        last_sequence,
    };
    let mut last_floor = None;
    for _ in 0..MAX_ROUNDS {
        let drained = until(PATIENCE, || async {
            let info = connection.stream_info(stream).await;
            match (info, consumer.position().await) {
                (Ok(info), Ok((position, unacknowledged, undelivered))) => {
                    // A consumer that was just assigned reports for a moment that nothing is pending, so it also has
                    // to be at the end of the stream.
                    let (floor, last) = (position.ack_floor.stream, info.state.last_seq);
                    if unacknowledged + undelivered == 0 && floor >= last {
                        return Probe::Ready((position, last));
                    }
                    Probe::Pending(format!(
                        "{undelivered} undelivered, {unacknowledged} unacknowledged, ack floor {floor} of {last}"
                    ))
                }
                (Err(error), _) | (_, Err(error)) => Probe::Pending(error.to_string()),
            }
        })
        .await;
        let timed_out = match drained {
            Ok((position, last)) => return Ok(event(position, 0, Some(last))),
            Err(timed_out) => timed_out,
        };
        let response = consumer.position().await;
        // A consumer that does not respond twice in a row makes no progress either.
        let floor = response
            .as_ref()
            .ok()
            .map(|(position, ..)| position.ack_floor);
        if last_floor.replace(floor) == Some(floor) {
            let (position, _, undelivered) =
                response.map_err(|error| format!("its position is unknown: {error}"))?;
            context.note(format!("{name} of {stream} did not finish: {timed_out}"));
            return Ok(event(position, undelivered, None));
        }
    }
    Err(String::from(
        "it was still receiving messages when the drill ended",
    ))
}

/// Waits for the last acknowledgements that remove messages from a stream. They would otherwise reach only some
/// replicas while the servers stop.
async fn wait_until_consumed(context: &DrillContext<'_>, stream: &StreamSpec) {
    let is_empty = async || match leader_state(context.cluster(), &stream.name).await {
        Ok(state) if state.messages == 0 => Probe::Ready(()),
        Ok(state) => Probe::Pending(format!("{} messages", state.messages)),
        Err(error) => Probe::Pending(error),
    };
    if let Err(timed_out) = until(ACKNOWLEDGED_WITHIN, is_empty).await {
        context.note(format!("{} did not become empty: {timed_out}", stream.name));
    }
}

/// Waits until the replicas of each stream are equal, and returns which nodes hold them. If they do not become equal
/// within [`PATIENCE`], or [`CLEANUP_PATIENCE`] for consumed messages, the checkers find it in their content.
pub(super) async fn settle(context: &DrillContext<'_>) -> Vec<(StreamSpec, Vec<String>)> {
    let mut holders_of = Vec::new();
    for stream in &context.setup.streams {
        let name = &stream.name;
        let is_settled = async || match is_complete(context, stream, stream.replicas).await {
            Probe::Ready(()) => replicas_equal(context.cluster(), name).await,
            pending @ Probe::Pending(_) => pending,
        };
        let is_consumed = stream.retention.policy != RetentionPolicy::Limits
            && !stream.consumers.is_empty()
            && stream.idle_consumers.is_empty();
        if is_consumed {
            wait_until_consumed(context, stream).await;
        }
        let mut settled = until(PATIENCE, is_settled).await;
        if settled.is_err() && is_consumed && have_same_end(context.cluster(), stream).await {
            context.note(format!(
                "waiting for the servers to remove the consumed messages of {name}"
            ));
            settled = until(CLEANUP_PATIENCE.saturating_sub(PATIENCE), is_settled).await;
        }
        if let Err(timed_out) = settled {
            context.note(format!(
                "the replicas of {name} did not become equal: {timed_out}"
            ));
        }
        record_bounds(context, name).await;
        if stream.has_standby {
            record_first_cluster(context, stream).await;
        }
        let members = match context.cluster().stream_members(name).await {
            Ok(members) => running_members(context.cluster(), &members),
            Err(HarnessError::Rejected { err_code, .. }) if err_code == STREAM_NOT_FOUND => {
                context.record(Event::StreamMissing {
                    stream: name.clone(),
                });
                Vec::new()
            }
            Err(error) => {
                context.note(format!("the replicas of {name} are unknown: {error}"));
                find_copies(context, name).await
            }
        };
        let mut others = holders(context.cluster(), name).await.unwrap_or_default();
        others.retain(|node| !members.contains(node));
        if !others.is_empty() {
            let others = others.join(", ");
            context.note(format!("{others} have copies of {name} but are no members"));
        }
        holders_of.push((stream.clone(), members));
    }
    holders_of
}

/// Finds the nodes with a copy of a stream whose members are unknown, because there is no meta leader.
async fn find_copies(context: &DrillContext<'_>, stream: &str) -> Vec<String> {
    // On a busy machine, a server may not respond in time.
    let found = until(PATIENCE, || async {
        match holders(context.cluster(), stream).await {
            Ok(copies) => Probe::Ready(copies),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    found.await.unwrap_or_else(|timed_out| {
        context.note(format!("no replica of {stream} was found: {timed_out}"));
        Vec::new()
    })
}

/// Records the first and last sequence that the leader reports. Evicted messages are outside of them.
async fn record_bounds(context: &DrillContext<'_>, stream: &str) {
    let connection = match context.connection().await {
        Ok(connection) => connection,
        Err(error) => return context.note(error.reason().to_owned()),
    };
    // A stream without a leader is reported elsewhere.
    if let Ok(info) = connection.stream_info(stream).await {
        context.record(Event::StreamBounds {
            stream: stream.to_owned(),
            first_sequence: info.state.first_seq,
            last_sequence: info.state.last_seq,
            bytes: Some(info.state.bytes),
        });
    }
}

/// Records the newest message of a stream in the first cluster, if that runs again after a failover.
async fn record_first_cluster(context: &DrillContext<'_>, stream: &StreamSpec) {
    let newest = until(PATIENCE, || async {
        match newest_in_first_cluster(context, stream).await {
            Ok(newest) => Probe::Ready(newest),
            Err(error) => Probe::Pending(error),
        }
    });
    match newest.await {
        Ok(Some(newest)) => context.record(Event::NewestInFirstCluster {
            stream: stream.name.clone(),
            id: newest.id().to_owned(),
        }),
        Ok(None) => {}
        Err(timed_out) => context.record(Event::DrillAborted {
            reason: format!("{} in the first cluster: {timed_out}", stream.name),
        }),
    }
}

pub(super) async fn read_replicas(
    context: &DrillContext<'_>,
    holders: Vec<(StreamSpec, Vec<String>)>,
) {
    for (stream, nodes) in holders {
        for node in nodes {
            match read_replica(context, &stream, &node).await {
                Ok((directory, defect)) => {
                    record_replica(context, &stream.name, &node, directory, defect);
                }
                Err(reason) => context.record(Event::ReplicaUnreadable {
                    stream: stream.name.clone(),
                    node,
                    reason,
                }),
            }
        }
    }
}

/// Reads a replica. Returns its content, and a defect of its configuration.
async fn read_replica(
    context: &DrillContext<'_>,
    spec: &StreamSpec,
    node: &str,
) -> Result<(StreamDirectory, Option<String>), String> {
    let stream = &spec.name;
    let handle = context.cluster().node(node);
    let state = handle.state().map_err(|error| error.to_string())?;
    if state != NodeState::Stopped {
        return Err(format!("the node is still {state}"));
    }
    let area = StoreArea::Stream {
        account: context.cluster().credentials().account.clone(),
        stream: stream.clone(),
    };
    let target = context.artifacts.store(stream, node);
    let copied = handle.copy_store(&area, &target).await;
    if !copied.map_err(|error| error.to_string())? {
        // A member without files is an empty replica.
        return Ok((StreamDirectory::default(), None));
    }
    let config = spec.config.clone();
    tokio::task::spawn_blocking(move || {
        let defect = repair_config(&target, config).map_err(|error| error.to_string())?;
        let directory = read_stream_directory(&target).map_err(|error| error.to_string())?;
        Ok((directory, defect))
    })
    .await
    .map_err(|error| error.to_string())?
}

/// Replaces the configuration in a copied store if it has not the name of the stream, because the checksums of
/// messages depend on it. Returns the defect that it had.
fn repair_config(copy: &Path, config: Map<String, Value>) -> io::Result<Option<String>> {
    let path = copy.join("meta.inf");
    let stored = match fs::read(&path) {
        Ok(stored) => stored,
        // The reader reports a missing file.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let defect = match serde_json::from_slice::<Value>(&stored) {
        Ok(stored) if stored.get("name") == config.get("name") => return Ok(None),
        Ok(_) => String::from("it names another stream"),
        Err(error) => error.to_string(),
    };
    fs::rename(&path, copy.join("meta.inf.found"))?;
    fs::write(&path, Value::Object(config).to_string())?;
    Ok(Some(format!("meta.inf: {defect}")))
}

fn record_replica(
    context: &DrillContext<'_>,
    stream: &str,
    node: &str,
    directory: StreamDirectory,
    defect: Option<String>,
) {
    let defects = directory.defects.iter().map(ToString::to_string);
    let defects = defect.into_iter().chain(defects).collect();
    let messages = directory.messages.len() as u64;
    for message in directory.messages {
        context.record(Event::ReplicaMessage {
            stream: stream.to_owned(),
            node: node.to_owned(),
            message,
        });
    }
    context.record(Event::ReplicaRead {
        stream: stream.to_owned(),
        node: node.to_owned(),
        messages,
        defects,
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_invalid_configuration_is_reported_and_replaced() {
        let copy = tempfile::tempdir().unwrap();
        let path = copy.path().join("meta.inf");
        let config = json!({ "name": "S", "subjects": ["s"] });
        let repair = || repair_config(copy.path(), config.as_object().unwrap().clone()).unwrap();
        assert_eq!(repair(), None);
        for (stored, is_defect) in [
            (&br#"{"name":"S","num_replicas":1}"#[..], false),
            (br#"{"name":"R"}"#, true),
            (b"{\"name\":\"\xff\"}", true),
        ] {
            fs::write(&path, stored).unwrap();
            assert_eq!(repair().is_some(), is_defect);
            let repaired: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            assert_eq!(repaired["name"], "S");
        }
    }
}

//! Whether a mirror, or a stream with sources, has the last messages of its upstreams. The lag that servers report
//! is also zero when replication has stopped, so messages are compared.

use lifeboat_wait::Probe;
use serde_json::{Map, Value};

use super::replica_health::{leader_state, replicas_complete};
use crate::environment::context::DrillContext;
use crate::environment::workload::connect;
use crate::model::Routing;
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_model::internal::{RemovalRules, StoredMessage, upstreams};
use lifeboat_spec::internal::StreamSpec;

/// Whether a stream has `replicas` complete replicas, and the last messages of its upstreams. Its standby, if it has one,
/// must have its last messages as well.
pub(crate) async fn is_complete(
    context: &DrillContext<'_>,
    stream: &StreamSpec,
    replicas: usize,
) -> Probe<()> {
    match replicas_complete(context.cluster(), stream, replicas).await {
        Probe::Ready(()) if !stream.source.is_published() => is_caught_up(context, stream).await,
        Probe::Ready(()) if stream.has_standby => {
            let lag = check_standby(context, stream).await;
            lag.map_or_else(Probe::Pending, Probe::Ready)
        }
        probe @ (Probe::Ready(()) | Probe::Pending(_)) => probe,
    }
}

async fn check_standby(context: &DrillContext<'_>, stream: &StreamSpec) -> Result<(), String> {
    let Some(cluster) = context.clusters.standby_of(stream) else {
        return Ok(());
    };
    let last = leader_state(context.cluster(), &stream.name)
        .await?
        .last_seq;
    let standby = leader_state(cluster, &stream.name).await?.last_seq;
    if standby < last {
        let name = &stream.name;
        return Err(format!(
            "the standby of {name} has sequence {standby} of {last}"
        ));
    }
    Ok(())
}

/// Returns the newest message of a stream in the first cluster, if that runs again after a failover.
pub(crate) async fn newest_in_first_cluster(
    context: &DrillContext<'_>,
    stream: &StreamSpec,
) -> Result<Option<StoredMessage>, String> {
    let cluster = context.clusters.first();
    let has_returned = context.clusters.has_failed_over() && !cluster.running().is_empty();
    let several = (!stream.details.subjects.is_empty()).then_some(">");
    let Some(subject) = several.or(subject_pattern(stream)).filter(|_| has_returned) else {
        return Ok(None);
    };
    let connection = connect(cluster, cluster.client_urls()).await?;
    let newest = connection.last_message(&stream.name, subject).await;
    newest.map_err(|error| error.to_string())
}

/// Whether a stream has the last messages of its upstreams. A promoted mirror has none.
pub(crate) async fn is_caught_up(context: &DrillContext<'_>, stream: &StreamSpec) -> Probe<()> {
    if context.promotions.get(&stream.name).is_some() {
        return Probe::Ready(());
    }
    let connections = match context.connections().await {
        Ok(connections) => connections,
        Err(error) => return Probe::Pending(error.reason().to_owned()),
    };
    let own = Follower {
        connection: &connections[stream.details.account],
        name: &stream.name,
        upstreams: stream.source.upstreams().len(),
        removes_messages: stream.retention.removes_messages(),
    };
    for upstream in stream.source.upstreams() {
        let origin = &connections[context.account_of(upstream)];
        let patterns = context.stream(upstream).map(StreamSpec::stored_patterns);
        for pattern in patterns.unwrap_or_default() {
            for copied in stream.details.routing.copied(upstream, &pattern) {
                match find_lag(origin, own, &copied, upstream, &pattern).await {
                    Ok(None) => {}
                    Ok(Some(lag)) => return Probe::Pending(lag),
                    Err(error) => return Probe::Pending(error.to_string()),
                }
            }
        }
    }
    Probe::Ready(())
}

/// The same for a stream that the scenario does not declare.
pub(crate) async fn has_copied_all(
    connection: &Connection,
    name: &str,
    config: &Map<String, Value>,
) -> Probe<()> {
    let own = Follower {
        connection,
        name,
        upstreams: upstreams(config).count(),
        removes_messages: RemovalRules::of(config).can_remove_plain_messages(),
    };
    let has_only_copies = Routing::of(config).is_identity() && !config.contains_key("subjects");
    for upstream in upstreams(config) {
        let lag = if has_only_copies {
            find_lag(connection, own, ">", upstream, ">").await
        } else {
            reported_lag(connection, name, upstream).await
        };
        match lag {
            Ok(None) => {}
            Ok(Some(lag)) => return Probe::Pending(lag),
            Err(error) => return Probe::Pending(error.to_string()),
        }
    }
    Probe::Ready(())
}

/// A mirror, or a stream with sources.
#[derive(Clone, Copy)]
struct Follower<'a> {
    connection: &'a Connection,
    name: &'a str,
    upstreams: usize,
    removes_messages: bool,
}

/// Compares the last messages of a subject in the upstream and of the subject that it has in the stream.
/// `origin` leads to the account of the upstream.
async fn find_lag(
    origin: &Connection,
    stream: Follower<'_>,
    own_subject: &str,
    upstream: &str,
    subject: &str,
) -> Result<Option<String>, RequestError> {
    let (name, connection) = (stream.name, stream.connection);
    let last = match origin.last_message(upstream, subject).await {
        Err(error) if error.is_stream_not_found() => return Ok(None),
        response => response?,
    };
    let Some(last) = last else { return Ok(None) };
    let own = connection.last_message(name, own_subject).await?;
    // The stream may have removed the message, or store those of another upstream under the same subject.
    let is_unknown = match &own {
        Some(own) => stream.upstreams > 1 && source_of(own).is_some_and(|one| one != upstream),
        None => stream.removes_messages || connection.stream_info(name).await?.state.first_seq > 1,
    };
    if is_unknown {
        return reported_lag(connection, name, upstream).await;
    }
    let Some(own) = own else {
        return Ok(Some(format!("{name} has no message of {upstream}")));
    };
    let sequence = upstream_sequence(&own);
    if sequence < last.sequence {
        return Ok(Some(format!(
            "{name} has {upstream} up to sequence {sequence} of {}",
            last.sequence
        )));
    }
    // If the upstream was rolled back, its sequences now belong to other messages.
    let upstream_message = origin.message_at(upstream, sequence).await?;
    let is_same = match upstream_message {
        Some(message) => message.id() == own.id(),
        // The upstream has deleted the message since.
        None => sequence <= origin.stream_info(upstream).await?.state.last_seq,
    };
    Ok((!is_same).then(|| {
        let id = own.id();
        format!("{name} has message {id}, and sequence {sequence} of {upstream} is another one")
    }))
}

async fn reported_lag(
    connection: &Connection,
    stream: &str,
    upstream: &str,
) -> Result<Option<String>, RequestError> {
    let info = connection.stream_info_json(stream).await?;
    let sources = info["sources"].as_array().into_iter().flatten();
    let mut entries = sources.chain([&info["mirror"]]);
    let is_behind = entries.any(|one| {
        let is_silent = one["active"].as_i64().is_none_or(|since| since < 0);
        one["name"] == upstream && (is_silent || one["lag"] != 0)
    });
    Ok(is_behind.then(|| format!("{stream} reports that it is behind {upstream}")))
}

/// The stream from which a message was sourced. A hash follows the name of one in another account or domain.
fn source_of(message: &StoredMessage) -> Option<&str> {
    message
        .header("Nats-Stream-Source")?
        .split([' ', ':'])
        .next()
}

fn subject_pattern(stream: &StreamSpec) -> Option<&str> {
    stream.config.get("subjects")?.get(0)?.as_str()
}

/// The sequence that a message has in the upstream. Sourced messages have it in a header, after the name of the
/// stream; mirrored ones have the same sequence.
fn upstream_sequence(message: &StoredMessage) -> u64 {
    let source = message.header("Nats-Stream-Source");
    let sequence = source.and_then(|source| source.split(' ').nth(1));
    let sequence = sequence.and_then(|sequence| sequence.parse().ok());
    sequence.unwrap_or(message.sequence)
}

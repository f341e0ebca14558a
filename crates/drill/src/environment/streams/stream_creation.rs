//! Creates the streams of a drill, with their consumers and standbys.

use std::time::Duration;

use lifeboat_harness::Cluster;
use serde_json::{Map, Value, json};

use super::consumer_requests::ConsumerRequests;
use super::initial_data::restore_initial;
use super::stream_update::repeat;
use crate::environment::clusters::{placement_tag, upstream_in_first_cluster};
use crate::environment::context::DrillContext;
use crate::environment::workload::connect;
use crate::history::{AccountFact, Event};
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_spec::internal::StreamSpec;

/// How long a new cluster may take to create a stream.
const CREATED_WITHIN: Duration = Duration::from_secs(30);

/// The error codes of a stream configuration that no further attempt can create: a bad request, invalid JSON, an invalid
/// configuration, and overlapping subjects.
const INVALID_STREAM: [u32; 4] = [10003, 10025, 10052, 10065];

type Config = Map<String, Value>;

/// Creates the streams that no step creates, and records what the drill does not judge.
pub(crate) async fn create_streams(context: &DrillContext<'_>) -> Result<(), String> {
    for text in context.setup.out_of_scope() {
        record(context, AccountFact::OutOfScope { text });
    }
    for spec in &context.setup.streams {
        if let Some(reason) = spec.unjudged_reason() {
            let stream = spec.name.clone();
            record(context, AccountFact::Unjudged { stream, reason });
        }
    }
    for stream in (context.setup.streams.iter()).filter(|stream| !stream.details.is_later) {
        let connection = context.recorder.clients.of(stream.details.account).admin();
        if stream.details.has_data {
            let config = placed_config(stream, context.setup.cluster.nodes);
            let config = config.unwrap_or_else(|| stream.config.clone());
            restore_initial(context, &connection, stream, config).await?;
        }
        let exists = stream.details.has_data;
        create_stream(context, &connection, (stream, exists), CREATED_WITHIN).await?;
    }
    Ok(())
}

fn record(context: &DrillContext<'_>, fact: AccountFact) {
    context.record(Event::Account { fact });
}

/// Creates a stream with its consumers and its standby. One that `exists` gets their configurations.
pub(crate) async fn create_stream(
    context: &DrillContext<'_>,
    connection: &Connection,
    (stream, exists): (&StreamSpec, bool),
    within: Duration,
) -> Result<(), String> {
    let nodes = context.setup.cluster.nodes;
    let config = match exists {
        true => {
            let update = || connection.put_stream(&stream.name, &stream.config, false);
            let updated = repeat(within, update, is_invalid_stream).await;
            updated.map_err(|error| format!("stream {} was not updated: {error}", stream.name))?
        }
        false => put_stream(connection, stream, nodes, within).await?,
    };
    if stream.is_plain() && StreamConfig::of(&stream.config).max_bytes().is_some() {
        let (stream, bytes) = (
            stream.name.clone(),
            context.setup.workload.payload_bytes as u64,
        );
        record(context, AccountFact::PayloadSize { stream, bytes });
    }
    if !stream.is_plain() || stream.details.unjudged.is_some() {
        let fact = AccountFact::StreamCreated {
            stream: stream.name.clone(),
            config: stream.config_for_checkers(),
            is_judged: stream.details.unjudged.is_none(),
            payload_bytes: context.setup.workload.payload_bytes as u64,
        };
        record(context, fact);
    }
    context.intent.lock().create_stream(&stream.name, config);
    for name in stream.initial_consumers() {
        let requests = ConsumerRequests {
            context,
            connection: connection.clone(),
            stream,
            name,
            within,
        };
        requests.create(stream.consumer_fields(name)).await?;
    }
    if let Some(cluster) = context.clusters.standby_of(stream) {
        create_standby(cluster, stream).await?;
    }
    if let Ok(publisher) = context.publisher(&stream.name) {
        publisher.enable();
    }
    Ok(())
}

/// Creates a lost stream and its consumers as another client would. The intended account does not change.
pub(crate) async fn create_if_missing(
    context: &DrillContext<'_>,
    connection: &Connection,
    stream: &StreamSpec,
    within: Duration,
) -> Result<(), String> {
    let name = &stream.name;
    let consumers = context.intent.lock().existing_consumers(stream);
    let create = || async {
        if connection.stream_config(name).await?.is_none() {
            try_put_stream(connection, stream, context.setup.cluster.nodes).await?;
        }
        for (consumer, requested) in &consumers {
            if connection.consumer_config(name, consumer).await?.is_none() {
                connection.create_consumer(name, &json!(requested)).await?;
            }
        }
        Ok(())
    };
    repeat(within, create, is_invalid_stream)
        .await
        .map_err(|error| format!("stream {name} was not created: {error}"))
}

/// Creates a stream in a cluster with that many nodes. Returns its configuration with the defaults of the server.
async fn put_stream(
    connection: &Connection,
    stream: &StreamSpec,
    nodes: usize,
    within: Duration,
) -> Result<Config, String> {
    let create = || try_put_stream(connection, stream, nodes);
    let created = repeat(within, create, is_invalid_stream).await;
    let place = match placed_config(stream, nodes) {
        Some(_) => format!(" on its `nodes` ({})", stream.nodes.join(", ")),
        None => String::new(),
    };
    created.map_err(|error| format!("stream {} was not created{place}: {error}", stream.name))
}

fn is_invalid_stream(error: &RequestError) -> bool {
    (error.err_code()).is_some_and(|code| INVALID_STREAM.contains(&code))
}

/// Creates the mirror of a stream in the recovery cluster.
async fn create_standby(cluster: &Cluster, stream: &StreamSpec) -> Result<(), String> {
    let mut standby = stream.clone();
    standby.nodes.clear();
    standby.config.remove("subjects");
    // Servers refuse it for mirrors. The promotion sets it.
    standby.config.remove("allow_atomic");
    // The other cluster has other nodes.
    standby.config.remove("placement");
    let mirror = upstream_in_first_cluster(&stream.name);
    standby.config.insert(String::from("mirror"), mirror);
    let connection = connect(cluster, cluster.client_urls()).await?;
    let created = put_stream(&connection, &standby, cluster.nodes().len(), CREATED_WITHIN).await;
    created
        .map(drop)
        .map_err(|error| format!("in the recovery cluster, {error}"))
}

async fn try_put_stream(
    connection: &Connection,
    stream: &StreamSpec,
    nodes: usize,
) -> Result<Config, RequestError> {
    // Servers of 2.12.1 and 2.12.2 that are killed soon after an update delete the stream (fixed in 2.12.3). Without a
    // choice of nodes, none is needed.
    let placed = placed_config(stream, nodes);
    if let Some(placed) = &placed {
        (connection.create_stream(&stream.name, &json!(placed))).await?;
    }
    (connection.put_stream(&stream.name, &stream.config, placed.is_none())).await
}

/// Returns a configuration that chooses the first nodes of a stream, if the scenario does. It has to be replaced afterwards,
/// because it must not restrict which nodes replace them.
fn placed_config(stream: &StreamSpec, nodes: usize) -> Option<Config> {
    if stream.nodes.is_empty() || stream.nodes.len() == nodes {
        return None;
    }
    let mut placed = stream.config.clone();
    let placement = placed.entry("placement").or_insert_with(|| json!({}));
    let mut tags = placement["tags"].as_array().cloned().unwrap_or_default();
    tags.push(json!(placement_tag(&stream.name)));
    if let Value::Object(placement) = placement {
        placement.insert(String::from("tags"), Value::Array(tags));
    }
    Some(placed)
}

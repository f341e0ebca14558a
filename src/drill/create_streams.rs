//! Creates the streams of a drill, with their consumers and standbys.

use std::time::Duration;

use lifeboat_harness::Cluster;
use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value, json};

use crate::environment::{
    DrillContext, connect, create_consumer, placement_tag, upstream_in_first_cluster,
};
use crate::spec::StreamSpec;
use lifeboat_engine::jetstream::Connection;

/// How long a new cluster may take to create a stream.
const CREATED_WITHIN: Duration = Duration::from_secs(30);

/// The configurations of a new stream and of its consumers, with the defaults of the server.
struct Created {
    config: Map<String, Value>,
    consumers: Vec<(String, Map<String, Value>)>,
}

/// Creates all streams with their consumers and standbys.
pub(super) async fn create_streams(context: &DrillContext<'_>) -> Result<(), String> {
    let (connection, nodes) = (
        context.recorder.clients.admin(),
        context.setup.cluster.nodes,
    );
    for stream in &context.setup.streams {
        let created = create_stream(&connection, stream, nodes).await?;
        context.intent().create_stream(&stream.name, created.config);
        for (name, config) in created.consumers {
            context
                .intent()
                .create_consumer(&stream.name, &name, config);
        }
        if let Some(cluster) = context.clusters.standby_of(stream) {
            create_standby(cluster, stream).await?;
        }
    }
    Ok(())
}

/// Creates a stream and its consumers in a cluster with that many nodes. A new cluster may need several attempts.
async fn create_stream(
    connection: &Connection,
    stream: &StreamSpec,
    nodes: usize,
) -> Result<Created, String> {
    let created = until(CREATED_WITHIN, || async {
        match try_create_stream(connection, stream, nodes).await {
            Ok(created) => Probe::Ready(created),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    let created = created.await;
    created.map_err(|timed_out| format!("stream {} was not created: {timed_out}", stream.name))
}

/// Creates the mirror of a stream in the recovery cluster.
async fn create_standby(cluster: &Cluster, stream: &StreamSpec) -> Result<(), String> {
    let mut standby = stream.clone();
    standby.nodes.clear();
    // Mirrors do not copy the consumers of their upstream.
    standby.consumers.clear();
    standby.idle_consumers.clear();
    standby.external_consumers.clear();
    standby.config.remove("subjects");
    // The other cluster has other nodes.
    standby.config.remove("placement");
    let mirror = upstream_in_first_cluster(&stream.name);
    standby.config.insert(String::from("mirror"), mirror);
    let connection = connect(cluster, cluster.client_urls()).await?;
    let created = create_stream(&connection, &standby, cluster.nodes().len()).await;
    created
        .map(drop)
        .map_err(|error| format!("in the recovery cluster, {error}"))
}

async fn try_create_stream(
    connection: &Connection,
    stream: &StreamSpec,
    nodes: usize,
) -> lifeboat_engine::jetstream::Result<Created> {
    // Servers of 2.12.1 and 2.12.2 that are killed soon after an update delete the stream (fixed in 2.12.3). Without a
    // choice of nodes, none is needed.
    let config = if stream.nodes.is_empty() || stream.nodes.len() == nodes {
        connection
            .put_stream(&stream.name, &stream.config, true)
            .await?
    } else {
        // The placement only chooses the first nodes. It must not restrict which nodes replace them.
        let mut placed = stream.config.clone();
        let placement = placed.entry("placement").or_insert_with(|| json!({}));
        let mut tags = placement["tags"].as_array().cloned().unwrap_or_default();
        tags.push(json!(placement_tag(&stream.name)));
        if let Value::Object(placement) = placement {
            placement.insert(String::from("tags"), Value::Array(tags));
        }
        let placed = Value::Object(placed);
        connection.create_stream(&stream.name, &placed).await?;
        let updated = connection.put_stream(&stream.name, &stream.config, false);
        updated.await?
    };
    let mut consumers = Vec::new();
    for consumer in stream.initial_consumers() {
        let config = stream.consumer_config(consumer);
        let config = create_consumer(connection, &stream.name, &config).await?;
        consumers.push((consumer.clone(), config));
    }
    Ok(Created { config, consumers })
}

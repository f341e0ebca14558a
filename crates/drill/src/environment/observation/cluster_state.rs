//! Asks each server for its own streams, consumers and health. A leader's response would hide what a follower lacks.

use futures_util::future::join_all;
use lifeboat_harness::{Cluster, MetaView, Node, PeerView};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::history::{ClusterState, GroupName, ReplicaReport};

pub(crate) const JSZ: &str = "/jsz?accounts=true&streams=true&consumers=true&config=true";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Jsz {
    meta_cluster: MetaView,
    account_details: Vec<Account>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Account {
    name: String,
    stream_detail: Vec<Asset>,
}

/// A stream or a consumer.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Asset {
    name: String,
    config: Config,
    cluster: Option<Group>,
    consumer_detail: Vec<Asset>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Config {
    durable_name: String,
    num_replicas: usize,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Group {
    leader: Option<String>,
    replicas: Vec<PeerView>,
    desired: Option<IgnoredAny>,
}

/// Reads the replicas of all servers, without their health.
pub(crate) async fn read_replica_reports(cluster: &Cluster) -> ClusterState {
    let nodes = members(cluster).await;
    let responses = join_all(
        nodes
            .iter()
            .map(async |node| node.monitor()?.get::<Jsz>(JSZ).await),
    )
    .await;

    let mut state = ClusterState::default();
    for (node, response) in nodes.iter().map(Node::name).zip(responses) {
        match response {
            Ok(jsz) => {
                state.peers = state.peers.max(jsz.meta_cluster.cluster_size).max(1);
                state.servers.insert(node.to_owned());
                state.replicas.extend(replicas_on(cluster, node, &jsz));
            }
            Err(error) => state.silent.extend([(node.to_owned(), error.to_string())]),
        }
    }
    state
}

pub(crate) async fn read_cluster_state(cluster: &Cluster) -> ClusterState {
    let mut state = read_replica_reports(cluster).await;
    let responses = join_all(
        state
            .servers
            .iter()
            .map(async |node| cluster.node(node).monitor()?.health().await),
    )
    .await;

    for (node, response) in state.servers.clone().into_iter().zip(responses) {
        match response {
            Ok(health) if health.is_ok() => {}
            Ok(health) => state
                .unhealthy
                .extend([(node, health.error.unwrap_or(health.status))]),
            Err(error) => {
                state.servers.remove(&node);
                state.silent.insert(node, error.to_string());
            }
        }
    }
    state
}

/// A server that was removed from the meta group turns JetStream off. Only the meta leader knows of a removal by a script.
async fn members(cluster: &Cluster) -> Vec<Node<'_>> {
    let peers = cluster.meta_peers().await;
    let mut nodes = cluster.reachable();
    nodes.retain(|node| match &peers {
        Some(peers) => peers.contains(node.name()),
        None => matches!(node.is_removed(), Ok(false)),
    });
    nodes
}

fn replicas_on(cluster: &Cluster, node: &str, jsz: &Jsz) -> Vec<ReplicaReport> {
    let mut replicas = Vec::new();
    for account in &jsz.account_details {
        // A script can create a stream of the same name in another account.
        let is_meant =
            |stream: &&Asset| cluster.stream_credentials(&stream.name).account == account.name;
        for stream in account.stream_detail.iter().filter(is_meant) {
            let durable = stream
                .consumer_detail
                .iter()
                .filter(|consumer| !consumer.config.durable_name.is_empty());
            replicas.push(report(node, stream, None));
            replicas.extend(durable.map(|consumer| report(node, stream, Some(consumer))));
        }
    }
    replicas
}

fn report(node: &str, stream: &Asset, consumer: Option<&Asset>) -> ReplicaReport {
    let standalone = Group {
        leader: Some(node.to_owned()),
        ..Group::default()
    };
    let group = consumer
        .unwrap_or(stream)
        .cluster
        .as_ref()
        .unwrap_or(&standalone);
    let name_of = |peer: &PeerView| peer.name.clone();
    ReplicaReport {
        group: GroupName {
            stream: stream.name.clone(),
            consumer: consumer.map(|consumer| consumer.name.clone()),
        },
        node: node.to_owned(),
        leader: group.leader.clone(),
        members: group
            .replicas
            .iter()
            .map(name_of)
            .chain([node.to_owned()])
            .collect(),
        lagging: group
            .replicas
            .iter()
            .filter(|peer| !peer.current)
            .map(name_of)
            .collect(),
        follows_stream: consumer.is_some_and(|consumer| consumer.config.num_replicas == 0),
        // A stream that has lost a member for good desires another one for ever.
        is_moving: group.desired.is_some()
            && group.replicas.len() + 1 >= stream.config.num_replicas,
    }
}

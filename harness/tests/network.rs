//! Tests of partitions and latency between nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use async_nats::Client;
use futures_util::StreamExt as _;
use lifeboat_harness::wait::{Probe, pause_for, until};
use lifeboat_harness::{Cluster, Error, Tap, TappedProxies};
use serde_json::json;

use crate::support::{
    TIMEOUT, connect, create_stream, options, publish, request, start, wait_replica,
};

/// How long the tests publish to an isolated leader, which must not acknowledge anything.
const ISOLATED_PUBLISH_TIME: Duration = Duration::from_secs(8);

/// Waits until a stream has a leader other than `old`, and returns its name.
async fn wait_new_leader(cluster: &Cluster, stream: &str, old: &str) -> String {
    until(TIMEOUT, || async {
        let members = cluster.stream_members(stream).await;
        match members.map(|members| members.leader) {
            Ok(Some(leader)) if leader != old => Probe::Ready(leader),
            leader => Probe::Pending(format!("{leader:?}")),
        }
    })
    .await
    .unwrap()
}

/// Publishes to an isolated node for a while, and returns the acknowledgements. There should be none.
async fn publish_isolated(client: &Client, subject: &str) -> Vec<String> {
    let started = Instant::now();
    let mut acknowledgements = Vec::new();
    while started.elapsed() < ISOLATED_PUBLISH_TIME {
        if let Ok(response) = request(client, subject, &json!({})).await {
            acknowledgements.push(response.to_string());
        }
        pause_for(Duration::from_millis(100)).await;
    }
    acknowledgements
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_is_replaced_acknowledges_nothing_and_catches_up() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let old = create_stream_with_messages(&cluster).await;
    let isolated = connect(&cluster, &old).await;
    cluster.around(&[&old]).unwrap().partition().await.unwrap();

    let new = wait_new_leader(&cluster, "S", &old).await;
    let majority = connect(&cluster, &new).await;
    publish(&majority, "S", 5).await;
    assert_eq!(publish_isolated(&isolated, "S.a").await, [""; 0]);
    // This must come from the majority. The isolated node may still consider itself the meta leader.
    assert_ne!(cluster.meta_leader().await.as_ref(), Some(&old));

    cluster.heal().await;
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let members = cluster.stream_members("S").await.unwrap().all();
    assert_eq!(members.len(), 3);
    for node in members {
        wait_replica(&cluster, &node, "S", 15).await;
    }
}

/// Creates a stream with three replicas and ten messages, and returns the name of its leader.
async fn create_stream_with_messages(cluster: &Cluster) -> String {
    let client = connect(cluster, "n1").await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 10).await;
    wait_new_leader(cluster, "S", "").await
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_can_only_receive_is_replaced() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let old = create_stream_with_messages(&cluster).await;
    let network = cluster.around(&[&old]).unwrap();
    network.partition_one_way().await.unwrap();
    let new = wait_new_leader(&cluster, "S", &old).await;
    let majority = connect(&cluster, &new).await;
    publish(&majority, "S", 5).await;
    network.heal().await.unwrap();
    for node in ["n1", "n2", "n3"] {
        wait_replica(&cluster, node, "S", 15).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn latency_delays_acknowledgements_of_replicated_streams() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let leader = create_stream_with_messages(&cluster).await;
    let client = connect(&cluster, &leader).await;
    let measure_publish = async || {
        let started = Instant::now();
        request(&client, "S.a", &json!({})).await.unwrap();
        started.elapsed()
    };
    let latency = Duration::from_millis(60);
    let network = cluster.around(&[&leader]).unwrap();
    network.set_latency(latency).await.unwrap();
    // An acknowledgement needs a round trip to a follower.
    let elapsed = measure_publish().await;
    assert!(elapsed >= 2 * latency, "{elapsed:?}");
    network.set_latency(Duration::ZERO).await.unwrap();
    until(TIMEOUT, || async {
        match measure_publish().await {
            elapsed if elapsed < latency => Probe::Ready(()),
            elapsed => Probe::Pending(format!("{elapsed:?}")),
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn bandwidth_limit_holds_back_large_messages_until_it_is_removed() {
    let cluster = start(Cluster::builder().nodes(2)).await;
    let (sender, receiver) = (connect(&cluster, "n1").await, connect(&cluster, "n2").await);
    let mut messages = receiver.subscribe("large").await.unwrap();
    let network = cluster.around(&["n1"]).unwrap();
    network.set_bandwidth(Some(10_000)).await.unwrap();
    // Small messages pass, as soon as the other server knows of the subscription.
    let mut arrives = async |bytes: Option<usize>, within| {
        if let Some(bytes) = bytes {
            sender
                .publish("large", vec![0; bytes].into())
                .await
                .unwrap();
        }
        let matching = async {
            while messages.next().await.unwrap().payload.is_empty() != (bytes == Some(0)) {}
        };
        tokio::time::timeout(within, matching).await.is_ok()
    };
    let mut attempts = 0..300;
    while !arrives(Some(0), Duration::from_millis(100)).await {
        attempts.next().unwrap();
    }
    // It needs 90 seconds.
    assert!(!arrives(Some(900_000), Duration::from_secs(1)).await);
    network.set_bandwidth(None).await.unwrap();
    assert!(arrives(None, TIMEOUT).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn partition_affects_clients_only_on_request() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let client = connect(&cluster, "n1").await;
    let network = cluster.around(&["n1"]).unwrap();
    network.partition().await.unwrap();
    let mut echo = client.subscribe("echo").await.unwrap();
    let mut receives_echo = async |within| {
        client.publish("echo", "".into()).await.unwrap();
        tokio::time::timeout(within, echo.next()).await.is_ok()
    };
    assert!(receives_echo(TIMEOUT).await);
    network.with_clients().partition().await.unwrap();
    assert!(!receives_echo(Duration::from_secs(1)).await);
    cluster.heal().await;
    assert!(receives_echo(TIMEOUT).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_sets_of_nodes_are_rejected() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let error = |from: &[&str], to: &[&str]| cluster.between(from, to).unwrap_err();
    assert!(matches!(error(&["n1"], &["n4"]), Error::UnknownNode { .. }));
    assert!(matches!(error(&["n1"], &["n1"]), Error::BadPartition(_)));
    assert!(matches!(error(&[], &["n1"]), Error::BadPartition(_)));
    let all_nodes = cluster.around(&["n1", "n2", "n3"]).unwrap_err();
    assert!(matches!(all_nodes, Error::BadPartition(_)), "{all_nodes}");
}

/// Counts the bytes that clients receive.
struct Counter(Arc<AtomicUsize>);

impl Tap for Counter {
    fn client_sent(&mut self, _bytes: &[u8]) {}

    fn client_receives(&mut self, bytes: &[u8]) {
        self.0.fetch_add(bytes.len(), Ordering::SeqCst);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tapped_address_has_the_faults_of_its_node_and_leads_to_another_one() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let received = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&received);
    let proxies = TappedProxies::bind(1, move || Box::new(Counter(Arc::clone(&counter))));
    let proxies = proxies.await.unwrap();
    proxies.lead_to(&cluster.nodes()).unwrap();
    let connected = options(cluster.credentials()).connect(proxies.urls());
    let client = connected.await.unwrap();
    assert_eq!(client.server_info().connect_urls, [""; 0]);
    let mut echoes = client.subscribe("echo").await.unwrap();
    let network = cluster.around(&["n1"]).unwrap().with_clients();
    network.partition().await.unwrap();
    client
        .publish("echo", "x".repeat(100_000).into())
        .await
        .unwrap();
    let blocked = tokio::time::timeout(Duration::from_millis(500), echoes.next()).await;
    assert!(blocked.is_err() && received.load(Ordering::SeqCst) < 100_000);
    network.heal().await.unwrap();
    tokio::time::timeout(TIMEOUT, echoes.next()).await.unwrap();
    assert!(received.load(Ordering::SeqCst) > 100_000);
    let reaches = |node: &'static str| {
        let client = &client;
        until(TIMEOUT, move || async move {
            match client.server_info().server_name {
                name if name == node => Probe::Ready(()),
                name => Probe::Pending(name),
            }
        })
    };
    cluster.node("n1").kill().await.unwrap();
    reaches("n2").await.unwrap();
    proxies.lead_to(&[cluster.node("n3")]).unwrap();
    reaches("n3").await.unwrap();
}

//! Tests of superclusters: regions that are connected by gateways.

use std::time::Duration;

use lifeboat_harness::wait::{Probe, until};
use lifeboat_harness::{Cluster, Error};
use serde_json::{Value, json};

use crate::support::{TIMEOUT, connect, create_stream, publish, request, start, wait_replica};

/// How long a mirror may take to continue after a fault. It usually takes seconds, but its retries can wait a minute.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(120);

/// Waits until the mirror `COPY` has this many messages.
async fn wait_mirror(cluster: &Cluster, messages: u64) {
    let client = connect(cluster, "west-1").await;
    until(MIRROR_TIMEOUT, || async {
        let info = request(&client, "$JS.API.STREAM.INFO.COPY", &json!({})).await;
        match info.map(|info| info["state"]["messages"].as_u64()) {
            Ok(Some(found)) if found == messages => Probe::Ready(()),
            seen => Probe::Pending(format!("{seen:?}")),
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn mirror_lacks_what_a_lost_region_could_not_send() {
    let builder = Cluster::builder().region("east", 3).region("west", 3);
    let cluster = start(builder.region("arbiter", 1)).await;
    let east = cluster.region("east").unwrap();
    let in_east = connect(&cluster, "east-1").await;
    create_stream(&in_east, "S", 3).await;
    publish(&in_east, "S", 10).await;
    let in_west = connect(&cluster, "west-1").await;
    let mirror = json!({ "name": "COPY", "mirror": { "name": "S" }, "num_replicas": 3 });
    let created = request(&in_west, "$JS.API.STREAM.CREATE.COPY", &mirror).await;
    assert_eq!(created.unwrap()["cluster"]["name"], "west");
    wait_mirror(&cluster, 10).await;

    // The region still accepts messages while it is isolated. A partition would deliver them to the mirror when it heals.
    let network = east.network().unwrap();
    network.reject().await.unwrap();
    for node in ["east-1", "east-2", "east-3"] {
        wait_connected(&cluster, (node, "west"), false).await;
    }
    publish(&in_east, "S", 5).await;
    east.kill().await.unwrap();
    // The two other regions are a majority of the meta group.
    create_stream(&in_west, "T", 3).await;
    wait_mirror(&cluster, 10).await;

    network.heal().await.unwrap();
    east.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    for node in ["east-1", "east-2", "east-3"] {
        wait_replica(&cluster, node, "S", 15).await;
    }
    wait_mirror(&cluster, 15).await;
}

/// Returns whether a node has a connection to another region.
async fn is_connected(cluster: &Cluster, node: &str, region: &str) -> bool {
    let monitor = cluster.node(node).monitor().unwrap();
    let gateways: Value = monitor.get("/gatewayz").await.unwrap();
    !gateways["outbound_gateways"][region].is_null()
}

async fn wait_connected(cluster: &Cluster, (node, region): (&str, &str), expected: bool) {
    until(TIMEOUT, || async {
        match is_connected(cluster, node, region).await {
            found if found == expected => Probe::Ready(()),
            found => Probe::Pending(format!("connected: {found}")),
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn regions_can_be_disconnected_and_extended() {
    let builder = Cluster::builder().region("east", 1).region("west", 2);
    let cluster = start(builder).await;
    let (east, west) = (
        cluster.region("east").unwrap(),
        cluster.region("west").unwrap(),
    );
    wait_connected(&cluster, ("west-1", "east"), true).await;
    let network = east.network_to(&west).unwrap();
    network.reject().await.unwrap();
    wait_connected(&cluster, ("west-1", "east"), false).await;
    network.heal().await.unwrap();
    wait_connected(&cluster, ("west-1", "east"), true).await;

    let unclear = cluster.add_node().await.unwrap_err();
    assert!(
        unclear.to_string().contains("Region::add_node"),
        "{unclear}"
    );
    assert_eq!(east.add_node().await.unwrap().name(), "east-2");
    let unknown = cluster.region("north").unwrap_err();
    assert!(matches!(unknown, Error::BadCluster(_)), "{unknown}");
    assert!(unknown.to_string().contains("it has east, west"));
}

/// The other two regions know open proxies to each other, and would pass their addresses on.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn isolated_region_finds_no_way_through_a_third_one() {
    let builder = Cluster::builder().region("east", 1).region("west", 1);
    let cluster = start(builder.region("north", 1)).await;
    for region in ["west", "north"] {
        wait_connected(&cluster, ("east-1", region), true).await;
    }
    let east = cluster.region("east").unwrap();
    east.network().unwrap().reject().await.unwrap();
    wait_connected(&cluster, ("east-1", "west"), false).await;
    // A server tries one of its addresses each second.
    let reconnected = until(Duration::from_secs(10), || async {
        match is_connected(&cluster, "east-1", "west").await {
            true => Probe::Ready(()),
            false => Probe::Pending(String::new()),
        }
    });
    assert!(reconnected.await.is_err(), "east has reached west");
}

/// A mirror in another domain can have the name of its origin, and be promoted after that has been lost.
#[tokio::test(flavor = "multi_thread")]
async fn leaf_cluster_keeps_a_mirror_of_its_lost_hub() {
    let hub = start(Cluster::builder().domain("east").accept_leaf_nodes()).await;
    let leaf = start(Cluster::builder().domain("west").leaf_of(&hub)).await;
    let in_hub = connect(&hub, "n1").await;
    create_stream(&in_hub, "S", 3).await;
    publish(&in_hub, "S", 10).await;
    let in_leaf = connect(&leaf, "n1").await;
    let mirror = json!({ "name": "S", "external": { "api": "$JS.east.API" } });
    let mirror = json!({ "name": "S", "mirror": mirror, "num_replicas": 3 });
    let created = request(&in_leaf, "$JS.API.STREAM.CREATE.S", &mirror).await;
    created.unwrap();
    wait_replica(&leaf, "n1", "S", 10).await;

    hub.region(hub.name()).unwrap().kill().await.unwrap();
    let own = json!({ "name": "S", "subjects": ["S.>"], "num_replicas": 3 });
    until(TIMEOUT, || async {
        match request(&in_leaf, "$JS.API.STREAM.UPDATE.S", &own).await {
            Ok(_) => Probe::Ready(()),
            Err(error) => Probe::Pending(format!("{error:?}")),
        }
    })
    .await
    .unwrap();
    publish(&in_leaf, "S", 5).await;
    wait_replica(&leaf, "n1", "S", 15).await;
}

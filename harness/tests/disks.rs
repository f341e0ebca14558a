//! Tests of copied and replaced stores, and of nodes that start with another server version.

use std::fs;
use std::path::Path;

use lifeboat_harness::{
    Capability, Cluster, Error, Runtime, ServerRequest, StoreArea, parse_version,
};

use crate::support::{TIMEOUT, connect, create_stream, followers, publish, start, wait_replica};

/// Returns a version other than the one under test.
fn other_version(cluster: &Cluster) -> semver::Version {
    let candidates = ["2.12.8", "2.14.6"].map(|text| parse_version(text).unwrap());
    let own = &cluster.binary().version;
    candidates
        .into_iter()
        .find(|version| version != own)
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_store_has_the_messages_of_the_copy() {
    let cluster = start(Cluster::builder().nodes(1)).await;
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 1).await;
    publish(&client, "S", 5).await;
    let node = cluster.node("n1");
    let copies = tempfile::tempdir().unwrap();
    let earlier = copies.path().join("earlier");
    let running = node.copy_store(&StoreArea::All, &earlier).await;
    assert!(matches!(running, Err(Error::IllegalTransition { .. })));
    node.pause().await.unwrap();
    assert!(node.copy_store(&StoreArea::All, &earlier).await.unwrap());
    node.resume().await.unwrap();
    publish(&client, "S", 7).await;
    let running = node.replace_store(&StoreArea::All, &earlier).await;
    assert!(matches!(running, Err(Error::IllegalTransition { .. })));

    node.kill().await.unwrap();
    node.replace_store(&StoreArea::All, &earlier).await.unwrap();
    node.start().await.unwrap();
    wait_replica(&cluster, "n1", "S", 5).await;

    // Replace only one stream. The other one keeps its messages.
    publish(&client, "S", 1).await;
    create_stream(&client, "T", 1).await;
    publish(&client, "T", 3).await;
    node.stop().await.unwrap();
    let area = StoreArea::Stream {
        account: cluster.credentials().account.clone(),
        stream: String::from("S"),
    };
    let stream = earlier
        .join("jetstream")
        .join("APP")
        .join("streams")
        .join("S");
    node.replace_store(&area, &stream).await.unwrap();
    let copy = copies.path().join("copy");
    assert!(node.copy_store(&area, &copy).await.unwrap());
    let block = |stream: &Path| fs::read(stream.join("msgs/1.blk")).unwrap();
    assert_eq!(block(&copy), block(&stream));
    node.start().await.unwrap();
    wait_replica(&cluster, "n1", "S", 5).await;
    wait_replica(&cluster, "n1", "T", 3).await;

    // Replace a wiped store.
    node.kill().await.unwrap();
    node.wipe().await.unwrap();
    let missing = copies.path().join("missing");
    assert!(node.replace_store(&area, &missing).await.is_err());
    node.replace_store(&StoreArea::All, &earlier).await.unwrap();
    node.start().await.unwrap();
    wait_replica(&cluster, "n1", "S", 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_recovers_a_wiped_meta_group_from_its_peers() {
    let cluster = start(Cluster::builder()).await;
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 5).await;
    let node = followers(&cluster).await.remove(0);
    wait_replica(&cluster, node.name(), "S", 5).await;
    node.kill().await.unwrap();
    let copies = tempfile::tempdir().unwrap();
    let copy = |to: &str| copies.path().join(to);
    let meta = &StoreArea::MetaGroup;
    assert!(node.copy_store(meta, &copy("meta")).await.unwrap());
    assert!(copy("meta/peers.idx").is_file());
    node.wipe_area(meta).await.unwrap();
    assert!(!node.copy_store(meta, &copy("gone")).await.unwrap());
    // The rest of the store still exists.
    assert!(
        node.copy_store(&StoreArea::All, &copy("all"))
            .await
            .unwrap()
    );
    assert!(copy("all/jetstream/APP/streams/S/msgs").is_dir());
    node.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    wait_replica(&cluster, node.name(), "S", 5).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn start_with_changes_the_server_of_later_starts_too() {
    let cluster = start(Cluster::builder().nodes(1)).await;
    let version = other_version(&cluster);
    let request = ServerRequest {
        version: Some(version.clone()),
        ..ServerRequest::from_env().unwrap()
    };
    let request = ServerRequest {
        path: None,
        ..request
    };
    let other = request.locate().unwrap();
    let node = cluster.node("n1");
    assert_eq!(node.binary().unwrap(), *cluster.binary());
    let running = node.start_with(&other).await;
    if Runtime::from_env().unwrap() != Runtime::Process {
        let missing = Capability::MixedVersions;
        assert!(
            matches!(running, Err(Error::Unsupported { capability, .. }) if capability == missing),
            "{running:?}"
        );
        return;
    }
    assert!(matches!(running, Err(Error::IllegalTransition { .. })));
    for first in [true, false] {
        node.stop().await.unwrap();
        if first {
            node.start_with(&other).await.unwrap();
        } else {
            node.start().await.unwrap();
        }
        let client = connect(&cluster, "n1").await;
        assert_eq!(client.server_info().version, version.to_string());
        assert_eq!(node.binary().unwrap().version, version);
    }
}

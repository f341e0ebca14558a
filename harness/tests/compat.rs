//! A program that uses the names of release 1b3dcf3.

#![expect(deprecated, reason = "these are the tests of the old names")]

use std::time::Duration;

use lifeboat_harness::wait::{Probe, until};
use lifeboat_harness::{Between, Capability, Cluster, Error, Fault, Result, Runtime, StoreArea};

use crate::support::{TIMEOUT, connect, create_stream, publish, start, wait_replica};

#[tokio::test(flavor = "multi_thread")]
async fn old_methods_configure_and_break_a_cluster() {
    let root = tempfile::tempdir().unwrap();
    let builder = Cluster::builder().nodes(1).account("SHOP");
    let builder = builder.scratch_root(root.path()).reserve(1 << 30, 1 << 20);
    let cluster = start(builder.ready_within(TIMEOUT).needs([Fault::Network])).await;
    assert!(cluster.credentials_of("SHOP").is_some());
    assert_eq!(root.path().read_dir().unwrap().count(), 1);
    assert_eq!(cluster.urls_to_ask(), cluster.client_urls());
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 1).await;
    publish(&client, "S", 3).await;

    let (node, saved) = (cluster.node("n1"), tempfile::tempdir().unwrap());
    let area = StoreArea::All;
    node.stop().await.unwrap();
    let store = saved.path().join("store");
    node.copy_store(&area, &store).await.unwrap();
    node.wipe().await.unwrap();
    node.put_store(&area, &store).await.unwrap();
    node.start().await.unwrap();
    wait_replica(&cluster, "n1", "S", 3).await;
    assert!(cluster.ended_by_themselves().await.unwrap().is_empty());
    let evidence = saved.path().join("evidence");
    cluster.copy_evidence(&evidence).await.unwrap();
    assert_ne!(evidence.read_dir().unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn old_methods_partition_the_network() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let old = cluster.meta_leader().await.unwrap();
    let path: Between<'_> = cluster.around(&[&old]).unwrap();
    path.delay(Duration::from_millis(1)).await.unwrap();
    path.cut().await.unwrap();
    let elected = until(TIMEOUT, || async {
        match cluster.meta_leader().await {
            Some(leader) if leader != old => Probe::Ready(()),
            leader => Probe::Pending(format!("{leader:?}")),
        }
    });
    elected.await.unwrap();
}

#[test]
fn old_variant_is_a_value_and_a_pattern() {
    assert!(matches!(Capability::MixedVersions, Fault::OtherServer));
    assert!(Runtime::Process.check_possible(Fault::OtherServer).is_ok());
    assert!(Runtime::Process.check_possible(Fault::MemoryLimit).is_err());
}

#[tokio::test]
async fn timeout_becomes_an_error() {
    let waited = until(Duration::ZERO, || async { Probe::Pending("seen".into()) }).await;
    let result: Result<()> = waited.map_err(|timed_out| timed_out.awaiting("a leader"));
    assert!(
        matches!(&result, Err(Error::Timeout { what, last_seen, .. }) if what == "a leader" && last_seen == "seen"),
        "{result:?}"
    );
}

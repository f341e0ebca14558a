//! Tests of power failures, and of disks that fail or are slow.
//!
//! They use the runtime in `LIFEBOAT_RUNTIME`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use async_nats::Client;
use lifeboat_harness::wait::{Probe, until};
use lifeboat_harness::{Capability, Cluster, ClusterBuilder, Error, NodeState, StoreArea};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::support::{
    TIMEOUT, connect, create_stream, find_processes, publish, request, start, wait_replica,
};

const CHILD_DIRECTORY: &str = "LIFEBOAT_TEST_CHILD_DIRECTORY";
const CHILD_READY: &str = "the disk of the child is stalled";

fn single_node() -> ClusterBuilder {
    Cluster::builder().nodes(1).require([Capability::SlowDisk])
}

/// Starts a server whose stream has ten synced messages.
async fn start_synced(builder: ClusterBuilder) -> (Cluster, Client) {
    let cluster = start(builder).await;
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 1).await;
    publish(&client, "S", 10).await;
    cluster.node("n1").sync_disk().await.unwrap();
    (cluster, client)
}

async fn is_acknowledged(client: &Client) -> bool {
    let body = json!({});
    let response = timeout(Duration::from_secs(1), request(client, "S.a", &body)).await;
    matches!(response, Ok(Ok(ack)) if ack["error"].is_null())
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_disks_can_be_torn_but_cannot_lose_their_power() {
    let cluster = start(Cluster::builder().nodes(1)).await;
    let (node, client) = (cluster.node("n1"), connect(&cluster, "n1").await);
    let refused = node.power_off().await;
    assert!(
        matches!(refused, Err(Error::Unsupported { .. })),
        "{refused:?}"
    );
    create_stream(&client, "S", 1).await;
    publish(&client, "S", 10).await;
    assert!(!node.lame_duck(Duration::from_millis(200)).await.unwrap());
    let (account, stream) = (cluster.credentials().account.clone(), String::from("S"));
    let (area, block) = (
        StoreArea::Stream { account, stream },
        Path::new("msgs/1.blk"),
    );
    for (file, length) in [(block, 1 << 20), (Path::new("../S/meta.inf"), 0)] {
        assert!(node.truncate_file(&area, file, length).await.is_err());
    }
    node.truncate_file(&area, block, 3).await.unwrap();
    let copy = tempfile::tempdir().unwrap();
    node.copy_store(&area, copy.path()).await.unwrap();
    assert_eq!(fs::read(copy.path().join(block)).unwrap().len(), 3);
}

/// This is not a test, but the main function of the child process that the next test kills.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "another test runs this in a child process"]
async fn child_with_stalled_disk() {
    let Some(root) = std::env::var_os(CHILD_DIRECTORY) else {
        return;
    };
    let (cluster, client) = start_synced(single_node().temp_dir(root)).await;
    cluster.node("n1").slow_disk(0).await.unwrap();
    assert!(!is_acknowledged(&client).await);
    println!("{CHILD_READY}");
    let wait = || std::io::stdin().read_line(&mut String::new());
    let _read = tokio::task::spawn_blocking(wait).await;
}

/// Returns the entries of a directory.
fn entries(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(path).unwrap();
    entries.map(|entry| entry.unwrap().path())
}

/// Returns the loop devices with an image in a directory. A mount would keep its device.
fn devices(root: &Path) -> Vec<PathBuf> {
    let has_image = |device: &PathBuf| {
        let image = fs::read_to_string(device.join("loop/backing_file"));
        image.is_ok_and(|image| Path::new(&image).starts_with(root))
    };
    entries("/sys/block".as_ref()).filter(has_image).collect()
}

mod needs_root {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root"]
    async fn power_failure_loses_what_was_not_synced_and_a_kill_does_not() {
        let (cluster, client) = start_synced(single_node()).await;
        let node = cluster.node("n1");
        publish(&client, "S", 5).await;
        node.power_off().await.unwrap();
        assert_eq!(node.state().unwrap(), NodeState::Stopped);
        node.start().await.unwrap();
        wait_replica(&cluster, "n1", "S", 10).await;

        publish(&connect(&cluster, "n1").await, "S", 7).await;
        node.kill().await.unwrap();
        node.start().await.unwrap();
        wait_replica(&cluster, "n1", "S", 17).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root"]
    async fn server_that_always_syncs_loses_nothing() {
        let (cluster, client) = start_synced(single_node().sync_interval("always")).await;
        publish(&client, "S", 5).await;
        cluster.power_off(&["n1"]).await.unwrap();
        cluster.node("n1").start().await.unwrap();
        wait_replica(&cluster, "n1", "S", 15).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root"]
    async fn failed_and_stalled_disks_accept_nothing_until_they_are_repaired() {
        let (cluster, client) = start_synced(single_node().disk_size(64 << 20)).await;
        let node = cluster.node("n1");
        node.slow_disk(0).await.unwrap();
        assert!(!is_acknowledged(&client).await);
        assert!(node.fill_disk().await.is_err());
        assert!(!node.repair_disk().await.unwrap());
        wait_replica(&cluster, "n1", "S", 11).await;
        node.slow_disk(1 << 20).await.unwrap();
        publish(&client, "S", 4).await;

        node.fail_disk().await.unwrap();
        assert!(!is_acknowledged(&client).await);
        assert!(node.repair_disk().await.unwrap());
        wait_replica(&cluster, "n1", "S", 15).await;
        node.fill_disk().await.unwrap();
        node.free_disk().await.unwrap();

        node.slow_disk(0).await.unwrap();
        assert!(!is_acknowledged(&connect(&cluster, "n1").await).await);
        node.kill().await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root"]
    async fn sigkill_leaves_no_device_mount_or_control_group() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "power::child_with_stalled_disk"])
            .args(["--ignored", "--nocapture"])
            .env(CHILD_DIRECTORY, root)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        while !(lines.next_line().await.unwrap().unwrap()).contains(CHILD_READY) {}
        assert_eq!(devices(root).len(), 1);
        let mut links = entries(root).flat_map(|cluster| entries(&cluster));
        let group = links.find_map(|link| fs::read_link(link).ok()).unwrap();
        assert!(group.exists());
        child.start_kill().unwrap();
        until(TIMEOUT, || async {
            let files: Vec<_> = entries(root).collect();
            let left = (devices(root), find_processes(root), files, group.exists());
            match left == Default::default() {
                true => Probe::Ready(()),
                false => Probe::Pending(format!("{left:?}")),
            }
        })
        .await
        .unwrap();
    }
}

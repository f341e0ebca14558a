//! Tests of faults that need a capability: full disks, read-only stores and memory limits.
//!
//! They use the runtime in `LIFEBOAT_RUNTIME`.

use std::time::Duration;

use async_nats::Client;
use lifeboat_harness::wait::{Probe, until};
use lifeboat_harness::{Capability, Cluster, Error, NodeState, Runtime, StoreArea};
use serde_json::{Value, json};

use crate::support::{TIMEOUT, connect, create_stream, publish, request, start, wait_replica};

/// The disk size. It is small enough to be filled up quickly, and large enough for the files of the server.
const DISK_SIZE: u64 = 16 << 20;

/// Starts a cluster that requires a capability.
async fn start_with(required: Capability) -> Cluster {
    let builder = Cluster::builder().require([required]);
    let builder = if required == Capability::FullDisk {
        builder.disk_size(DISK_SIZE)
    } else {
        builder
    };
    builder.start().await.unwrap()
}

/// Like [`start_with`], and creates a stream with three replicas and ten messages. Also returns a client of `n1`.
async fn start_with_stream(required: Capability) -> (Cluster, Client) {
    let cluster = start_with(required).await;
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 10).await;
    (cluster, client)
}

/// Whether the server of a node has disabled `JetStream`.
async fn is_jetstream_disabled(cluster: &Cluster, node: &str) -> bool {
    let monitor = cluster.node(node).monitor().unwrap();
    let jsz: Value = monitor.get("/jsz").await.unwrap();
    jsz["disabled"] == json!(true)
}

#[tokio::test(flavor = "multi_thread")]
async fn fill_disk_requires_a_disk_size() {
    let cluster = start(Cluster::builder().nodes(1)).await;
    let filled = cluster.node("n1").fill_disk().await;
    assert!(
        matches!(&filled, Err(Error::Unsupported { reason, .. }) if reason.contains("no size")),
        "{filled:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn wiping_a_stream_keeps_the_other_streams() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let client = connect(&cluster, "n1").await;
    for stream in ["A", "B", "C"] {
        create_stream(&client, stream, 3).await;
        publish(&client, stream, 10).await;
        wait_replica(&cluster, "n2", stream, 10).await;
    }
    let node = cluster.node("n2");
    node.kill().await.unwrap();
    let area = |stream: &str| StoreArea::Stream {
        account: cluster.credentials().account.clone(),
        stream: stream.to_owned(),
    };
    let copies = tempfile::tempdir().unwrap();
    let has_stream = async |stream: &str| {
        let copy = copies.path().join(stream);
        node.copy_store(&area(stream), &copy).await.unwrap()
    };
    node.wipe_area(&area("A")).await.unwrap();
    node.wipe_area(&area("B")).await.unwrap();
    assert!(!has_stream("A").await);
    assert!(!has_stream("B").await);
    assert!(has_stream("C").await);
    node.start().await.unwrap();
    for stream in ["A", "B", "C"] {
        wait_replica(&cluster, "n2", stream, 10).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_node_start_leaves_no_server() {
    let cluster = start(Cluster::builder().nodes(3)).await;
    let node = cluster.node("n3");
    for delay in [1, 20, 60] {
        if node.state().unwrap() == NodeState::Running {
            node.kill().await.unwrap();
        }
        let start = tokio::time::timeout(Duration::from_millis(delay), node.start());
        drop(start.await);
    }
    if node.state().unwrap() == NodeState::Running {
        node.kill().await.unwrap();
    }
    // If an earlier server still ran, there would be two with this name, and `kill` would signal the wrong one.
    node.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    node.kill().await.unwrap();
    assert_eq!(node.state().unwrap(), NodeState::Stopped);
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_exit_times_out_while_the_server_runs() {
    let cluster = start(Cluster::builder().nodes(1)).await;
    let node = cluster.node("n1");
    let waited = node.wait_exit(Duration::from_millis(200)).await;
    assert!(matches!(waited, Err(Error::Timeout { .. })), "{waited:?}");
    assert_eq!(node.state().unwrap(), NodeState::Running);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_capability_prevents_the_start() {
    let builder = Cluster::builder().runtime(Runtime::Process);
    let error = builder
        .require([Capability::MemoryLimit])
        .start()
        .await
        .err();
    assert!(
        matches!(&error, Some(Error::Unsupported { capability: Capability::MemoryLimit, reason }) if reason.contains("container")),
        "{error:?}"
    );
}

mod needs_root {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root or containers"]
    async fn full_disk_disables_jetstream_until_a_restart() {
        let (cluster, client) = start_with_stream(Capability::FullDisk).await;
        let node = cluster.node("n2");
        node.fill_disk().await.unwrap();
        // The server notices at its next write.
        until(TIMEOUT, || async {
            let _response = request(&client, "S.a", &json!({})).await;
            if is_jetstream_disabled(&cluster, "n2").await {
                Probe::Ready(())
            } else {
                Probe::Pending(String::from("JetStream is still enabled"))
            }
        })
        .await
        .unwrap();
        node.free_disk().await.unwrap();
        assert!(is_jetstream_disabled(&cluster, "n2").await);
        node.kill().await.unwrap();
        node.start().await.unwrap();
        cluster.wait_ready(TIMEOUT).await.unwrap();
        publish(&client, "S", 1).await;
        let leader = cluster.stream_members("S").await.unwrap().leader.unwrap();
        let account = &cluster.credentials().account;
        let view = cluster.node(&leader).monitor().unwrap().jetstream().await;
        let state = view.unwrap().stream(account, "S").unwrap();
        wait_replica(&cluster, "n2", "S", state.messages).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root or containers"]
    async fn wiped_disk_can_be_filled_again_after_a_restart() {
        let (cluster, _client) = start_with_stream(Capability::FullDisk).await;
        let node = cluster.node("n2");
        node.kill().await.unwrap();
        node.wipe().await.unwrap();
        node.start().await.unwrap();
        wait_replica(&cluster, "n2", "S", 10).await;
        node.fill_disk().await.unwrap();
        node.free_disk().await.unwrap();
    }

    /// Without its disk, the directory of the node is on the disk of the machine.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root or containers"]
    async fn fill_disk_fails_after_a_wipe() {
        let cluster = start_with(Capability::FullDisk).await;
        let node = cluster.node("n2");
        node.kill().await.unwrap();
        node.wipe().await.unwrap();
        let error = node.fill_disk().await.unwrap_err();
        assert!(error.to_string().contains("wiped"), "{error}");
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root or containers"]
    async fn server_does_not_start_with_a_read_only_store() {
        let (cluster, _client) = start_with_stream(Capability::ReadOnlyStore).await;
        let node = cluster.node("n2");
        let running = node.set_read_only(true).await;
        assert!(matches!(running, Err(Error::IllegalTransition { .. })));
        node.kill().await.unwrap();
        node.set_read_only(true).await.unwrap();
        match node.start().await {
            Err(Error::Exited { log_tail, .. }) => {
                assert!(log_tail.contains("not writable"), "{log_tail}");
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(node.state().unwrap(), NodeState::Stopped);
        node.set_read_only(false).await.unwrap();
        node.start().await.unwrap();
        wait_replica(&cluster, "n2", "S", 10).await;
    }
}

mod needs_containers {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs containers"]
    async fn server_that_exceeds_its_memory_limit_is_killed() {
        let cluster = start_with(Capability::MemoryLimit).await;
        let client = connect(&cluster, "n1").await;
        let config = json!({
            "name": "M",
            "subjects": ["M.>"],
            "num_replicas": 3,
            "storage": "memory",
        });
        let created = request(&client, "$JS.API.STREAM.CREATE.M", &config).await;
        created.unwrap();
        let node = cluster.node("n2");
        node.limit_memory(Some(48 << 20)).await.unwrap();
        // The server cannot free memory by writing this stream to disk.
        let payload = "x".repeat(256 << 10);
        // Publishes fail during an election, so only those that are stored count.
        let mut stored = 0;
        let fill = async {
            while stored < 512 {
                let response = client.request("M.a", payload.clone().into()).await;
                stored +=
                    u32::from(response.is_ok_and(|ack| !ack.payload.starts_with(b"{\"error")));
            }
            std::future::pending().await
        };
        let status = tokio::select! {
            status = node.wait_exit(TIMEOUT) => status.unwrap(),
            never = fill => never,
        };
        assert!(status.contains("out of memory"), "{status}");
        assert_eq!(node.state().unwrap(), NodeState::Stopped);
        node.limit_memory(None).await.unwrap();
        node.start().await.unwrap();
        cluster.wait_ready(TIMEOUT).await.unwrap();
    }
}

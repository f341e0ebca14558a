//! Tests of the operations on nodes, and of the states in which they are rejected.

use std::collections::BTreeSet;
use std::time::Duration;

use lifeboat_harness::wait::{Probe, until};
use lifeboat_harness::{Cluster, ClusterBuilder, Error, NodeState, Result, Runtime, StoreArea};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{
    TIMEOUT, connect, connect_any, connect_as, create_stream, followers, options, publish, request,
    start, wait_replica,
};

fn set<const N: usize>(names: [&str; N]) -> BTreeSet<String> {
    names.into_iter().map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn started_cluster_is_ready() {
    let cluster = Cluster::builder().nodes(3).start().await.unwrap();
    assert_eq!(cluster.meta_peers().await, Some(set(["n1", "n2", "n3"])));
    assert_eq!(cluster.running().len(), 3);
    assert_eq!(cluster.client_urls().len(), 3);
    // The start has already waited for this.
    cluster.wait_ready(Duration::from_secs(1)).await.unwrap();
    let client = connect_any(&cluster).await;
    let streams = request(&client, "$JS.API.STREAM.NAMES", &json!({})).await;
    assert_eq!(streams.unwrap()["total"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_use_the_settings_of_the_builder() {
    let cluster = Cluster::builder()
        .nodes(2)
        .name("harbour")
        .accounts(["FLEET", "CREW"])
        .tags(["az:1", "disk:slow"])
        .domain("north")
        .sync_interval("always")
        .extra_config("max_payload: 2MB")
        .start()
        .await
        .unwrap();
    let monitor = cluster.node("n1").monitor().unwrap();
    let varz: Value = monitor.get("/varz").await.unwrap();
    assert_eq!(varz["server_name"], "n1");
    assert_eq!(varz["version"], cluster.binary().version.to_string());
    assert_eq!(varz["cluster"]["name"], "harbour");
    assert_eq!(varz["tags"], json!(["az:1", "disk:slow"]));
    assert_eq!(varz["max_payload"], 2 * 1024 * 1024);
    assert_eq!(varz["jetstream"]["config"]["domain"], "north");
    assert_eq!(varz["jetstream"]["config"]["sync_always"], true);
    assert_eq!(cluster.name(), "harbour");
    assert_eq!(cluster.credentials().account, "FLEET");

    // Accounts are separate: a stream of one does not exist in the other.
    let fleet = connect_any(&cluster).await;
    create_stream(&fleet, "SHIPS", 1).await;
    let crew = connect_as(&cluster, cluster.credentials_of("CREW").unwrap()).await;
    let missing = request(&crew, "$JS.API.STREAM.INFO.SHIPS", &json!({})).await;
    assert!(missing.unwrap_err().contains("stream not found"));
    create_stream(&crew, "SHIPS", 1).await;
    assert!(cluster.credentials_of("FISH").is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn reload_applies_new_lines_to_running_and_stopped_nodes() {
    let cluster = start(Cluster::builder()).await;
    let max_payload = async |node: &str| {
        let varz: Value = cluster
            .node(node)
            .monitor()
            .unwrap()
            .get("/varz")
            .await
            .unwrap();
        varz["max_payload"].as_u64().unwrap()
    };
    cluster.node("n3").kill().await.unwrap();
    cluster.reload("max_payload: 2MB").await.unwrap();
    assert_eq!(max_payload("n1").await, 2 << 20);
    let rejected = cluster
        .reload("max_payload: many")
        .await
        .unwrap_err()
        .to_string();
    assert!(rejected.contains("node `n1` rejects"), "{rejected}");
    cluster.node("n3").start().await.unwrap();
    assert_eq!(max_payload("n3").await, 2 << 20);
    cluster.wait_ready(TIMEOUT).await.unwrap();
}

/// For tests that need the files or the ports of this machine, whatever `LIFEBOAT_RUNTIME` selects.
fn processes() -> ClusterBuilder {
    Cluster::builder().runtime(Runtime::Process)
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_can_use_tls() {
    let directory = tempfile::tempdir().unwrap();
    let (certificate, key) = (
        directory.path().join("server.pem"),
        directory.path().join("server.key"),
    );
    let generated = rcgen::generate_simple_self_signed([String::from("127.0.0.1")]).unwrap();
    std::fs::write(&certificate, generated.cert.pem()).unwrap();
    std::fs::write(&key, generated.signing_key.serialize_pem()).unwrap();
    let lines =
        format!("tls {{ cert_file: {certificate:?}, key_file: {key:?} }}\nallow_non_tls: true");
    let cluster = start(processes().nodes(1).extra_config(lines)).await;
    // The harness leaves the choice of a provider to the program.
    assert!(async_nats::rustls::crypto::CryptoProvider::get_default().is_none());
    lifeboat_tls::install_crypto_provider();
    let options = options(cluster.credentials())
        .require_tls(true)
        .add_root_certificates(certificate);
    let client = options.connect(cluster.client_urls()).await.unwrap();
    create_stream(&client, "ORDERS", 1).await;
}

/// Other users of the machine can connect to every port, and can read the name of the cluster from `/varz`.
#[tokio::test(flavor = "multi_thread")]
async fn routes_require_a_password() {
    let cluster = processes().nodes(2).start().await.unwrap();
    let monitor = cluster.node("n1").monitor().unwrap();
    let varz: Value = monitor.get("/varz").await.unwrap();
    let port = varz["cluster"]["cluster_port"].as_u64().unwrap();
    let port = u16::try_from(port).unwrap();
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let info = json!({ "server_id": "X", "name": "X", "cluster": cluster.name(), "headers": true });
    let messages = format!("INFO {info}\r\nCONNECT {info}\r\nPING\r\n");
    stream.write_all(messages.as_bytes()).await.unwrap();
    let mut response = String::new();
    let read = stream.read_to_string(&mut response);
    let closed = tokio::time::timeout(TIMEOUT, read).await;
    assert!(
        closed.is_ok(),
        "the server does not close the connection: {response}"
    );
    assert!(response.contains("Authorization Violation"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn standalone_server_restarts_and_rejects_new_nodes() {
    let cluster = Cluster::builder().nodes(1).start().await.unwrap();
    let client = connect_any(&cluster).await;
    create_stream(&client, "S", 1).await;
    publish(&client, "S", 5).await;
    let node = cluster.node("n1");
    node.kill().await.unwrap();
    node.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    wait_replica(&cluster, "n1", "S", 5).await;
    assert_eq!(cluster.meta_leader().await, None);
    let second = cluster.add_node().await.map(|_| ());
    assert!(matches!(&second, Err(Error::BadCluster(_))), "{second:?}");
    assert_eq!(cluster.nodes().len(), 1);
}

/// Tests SIGKILL, lame duck mode and SIGTERM.
#[tokio::test(flavor = "multi_thread")]
async fn stopped_node_restarts_with_its_store() {
    let cluster = Cluster::builder().start().await.unwrap();
    let client = connect_any(&cluster).await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 5).await;
    for operation in ["kill", "stop", "terminate"] {
        let node = followers(&cluster).await.remove(0);
        let url = node.client_url().unwrap();
        match operation {
            "kill" => node.kill().await.unwrap(),
            "stop" => node.stop().await.unwrap(),
            _ => node.terminate().await.unwrap(),
        }
        assert_eq!(node.state().unwrap(), NodeState::Stopped, "{operation}");
        assert_eq!(cluster.running().len(), 2, "{operation}");
        cluster.wait_ready(TIMEOUT).await.unwrap();
        node.start().await.unwrap();
        assert_eq!(node.state().unwrap(), NodeState::Running, "{operation}");
        cluster.wait_ready(TIMEOUT).await.unwrap();
        wait_replica(&cluster, node.name(), "S", 5).await;
        // The server listens on other ports now, but the URL stays the same.
        assert_eq!(node.client_url().unwrap(), url, "{operation}");
        connect(&cluster, node.name()).await.flush().await.unwrap();
    }
    let node = followers(&cluster).await.remove(0);
    let runs = async || {
        let log = node.log().await.unwrap();
        log.matches("Starting nats-server").count()
    };
    let before = runs().await;
    node.restart().await.unwrap();
    assert_eq!(runs().await, before + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_meta_leader_is_replaced() {
    let cluster = Cluster::builder().start().await.unwrap();
    let leader = cluster.meta_leader().await.unwrap();
    cluster.node(&leader).kill().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let next = cluster.meta_leader().await.unwrap();
    assert_ne!(next, leader);
    assert_eq!(cluster.meta_peers().await, Some(set(["n1", "n2", "n3"])));
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_node_does_not_respond_and_catches_up_after_resume() {
    let cluster = Cluster::builder().start().await.unwrap();
    let client = connect_any(&cluster).await;
    create_stream(&client, "S", 3).await;
    let leader = cluster.stream_members("S").await.unwrap().leader;
    // Pause a node that leads neither the stream nor the meta group, so that no election is necessary.
    let mut candidates = followers(&cluster).await;
    candidates.retain(|node| Some(node.name()) != leader.as_deref());
    let node = candidates.remove(0);

    node.pause().await.unwrap();
    assert_eq!(node.state().unwrap(), NodeState::Paused);
    let health = node.monitor().unwrap().health().await;
    assert!(
        matches!(&health, Err(Error::Monitor { endpoint, .. }) if endpoint == "/healthz"),
        "{health:?}"
    );
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let running = cluster.running().remove(0);
    publish(&connect(&cluster, running.name()).await, "S", 5).await;

    node.resume().await.unwrap();
    assert_eq!(node.state().unwrap(), NodeState::Running);
    assert!(node.monitor().unwrap().health().await.is_ok());
    cluster.wait_ready(TIMEOUT).await.unwrap();
    wait_replica(&cluster, node.name(), "S", 5).await;

    node.pause().await.unwrap();
    node.kill().await.unwrap();
    assert_eq!(node.state().unwrap(), NodeState::Stopped);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn wiped_node_rejoins_under_its_name() {
    let cluster = Cluster::builder().start().await.unwrap();
    let client = connect_any(&cluster).await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 5).await;
    let node = followers(&cluster).await.remove(0);
    wait_replica(&cluster, node.name(), "S", 5).await;

    node.kill().await.unwrap();
    let copies = tempfile::tempdir().unwrap();
    let copy = |to: &str| copies.path().join(to);
    let stream = StoreArea::Stream {
        account: cluster.credentials().account.clone(),
        stream: String::from("S"),
    };
    assert!(node.copy_store(&stream, &copy("stream")).await.unwrap());
    assert!(copy("stream/msgs").is_dir());
    node.wipe_area(&stream).await.unwrap();
    assert!(!node.copy_store(&stream, &copy("nothing")).await.unwrap());
    // The rest of the store still exists.
    let all = &StoreArea::All;
    assert!(node.copy_store(all, &copy("all")).await.unwrap());
    node.wipe().await.unwrap();
    assert!(!node.copy_store(all, &copy("nothing")).await.unwrap());
    assert!(!copy("nothing").exists());
    // Wiping an empty store is not an error.
    node.wipe().await.unwrap();

    node.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    assert_eq!(cluster.meta_peers().await, Some(set(["n1", "n2", "n3"])));
    wait_replica(&cluster, node.name(), "S", 5).await;
}

/// Replaces a lost node by a new one, and by the same machine with a new name.
#[tokio::test(flavor = "multi_thread")]
async fn lost_node_is_removed_and_replaced() {
    let cluster = Cluster::builder().start().await.unwrap();
    let client = connect_any(&cluster).await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 5).await;
    let lost = followers(&cluster).await.remove(0);
    lost.kill().await.unwrap();
    lost.wipe().await.unwrap();
    cluster.peer_remove(lost.name()).await.unwrap();
    let peers = cluster.meta_peers().await.unwrap();
    assert!(
        peers.len() == 2 && !peers.contains(lost.name()),
        "{peers:?}"
    );

    let replacement = cluster.add_node().await.unwrap();
    assert_eq!(replacement.name(), "n4");
    assert_eq!(replacement.state().unwrap(), NodeState::Running);
    wait_replica(&cluster, "n4", "S", 5).await;
    let mut expected = peers;
    expected.insert(String::from("n4"));
    until(TIMEOUT, || async {
        match cluster
            .stream_members("S")
            .await
            .map(|members| members.all())
        {
            Ok(members) if members.iter().eq(&expected) => Probe::Ready(()),
            members => Probe::Pending(format!("{members:?}")),
        }
    })
    .await
    .unwrap();

    let renamed = lost.start_as("n5").await.unwrap();
    assert_eq!(renamed.name(), "n5");
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let peers = cluster.meta_peers().await.unwrap();
    assert!(peers.len() == 4 && peers.contains("n5"), "{peers:?}");
    assert!(matches!(lost.state(), Err(Error::UnknownNode { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn old_name_of_a_renamed_node_can_be_removed() {
    let cluster = Cluster::builder().start().await.unwrap();
    let client = connect_any(&cluster).await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 5).await;
    let old = followers(&cluster).await.remove(0);
    old.stop().await.unwrap();
    old.start_as("m1").await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let mut peers = cluster.meta_peers().await.unwrap();
    assert_eq!(peers, set(["m1", "n1", "n2", "n3"]));

    cluster.peer_remove(old.name()).await.unwrap();
    peers.remove(old.name());
    assert_eq!(cluster.meta_peers().await, Some(peers));
    wait_replica(&cluster, "m1", "S", 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn step_down_elects_another_leader() {
    let cluster = Cluster::builder().start().await.unwrap();
    create_stream(&connect_any(&cluster).await, "S", 3).await;
    let names = set(["n1", "n2", "n3"]);

    // Test this before the meta leader changes: a new one may not respond to the first requests.
    let unknown = cluster.step_down_stream("NOPE").await;
    assert!(
        matches!(&unknown, Err(Error::Rejected { code: 404, .. })),
        "{unknown:?}"
    );

    let before = cluster.stream_members("S").await.unwrap();
    assert_eq!(before.all(), names.iter().cloned().collect::<Vec<_>>());
    let after = cluster.step_down_stream("S").await.unwrap();
    assert_ne!(before.leader.as_ref(), Some(&after));
    assert!(names.contains(&after), "{after}");

    let before = cluster.meta_leader().await.unwrap();
    let after = cluster.step_down_meta().await.unwrap();
    assert_ne!(before, after);
    assert!(names.contains(&after), "{after}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn all_nodes_restart_with_their_stores_after_stop_all() {
    let cluster = Cluster::builder().start().await.unwrap();
    let client = connect_any(&cluster).await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 5).await;
    drop(client);
    // A paused server cannot handle SIGTERM, and must be stopped nevertheless.
    cluster.node("n3").pause().await.unwrap();
    cluster.stop_all().await.unwrap();
    for node in cluster.nodes() {
        assert_eq!(node.state().unwrap(), NodeState::Stopped, "{}", node.name());
    }
    for node in cluster.nodes() {
        node.start().await.unwrap();
    }
    cluster.wait_ready(TIMEOUT).await.unwrap();
    for node in cluster.nodes() {
        wait_replica(&cluster, node.name(), "S", 5).await;
    }

    let copies = tempfile::tempdir().unwrap();
    cluster.copy_artifacts(copies.path()).await.unwrap();
    for file in ["server.conf", "server.log"] {
        assert!(copies.path().join("n3").join(file).is_file(), "{file}");
    }
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn unexpected_exit_is_reported_with_the_log() {
    use crate::support::find_processes;
    use rustix::process::{Signal, kill_process};

    let root = tempfile::tempdir().unwrap();
    let cluster = Cluster::builder()
        .runtime(Runtime::Process)
        .temp_dir(root.path())
        .start()
        .await
        .unwrap();
    let node = cluster.running().remove(0);
    let leader = cluster.meta_leader().await.unwrap();
    let servers = find_processes(root.path());
    let (pid, _) = servers
        .iter()
        .find(|(_, line)| line.contains("node-1/"))
        .unwrap();
    kill_process(*pid, Signal::KILL).unwrap();

    let reported = until(TIMEOUT, || async {
        match cluster.wait_ready(Duration::ZERO).await {
            Err(Error::Timeout { last_seen, .. }) if last_seen.contains("exited unexpectedly") => {
                Probe::Ready(last_seen)
            }
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    assert!(reported.contains("`n1`"), "{reported}");
    assert!(reported.contains("SIGKILL"), "{reported}");
    assert!(reported.contains("[INF]"), "{reported}");
    // `meta_leader` skips the first node, which does not respond.
    let next = until(TIMEOUT, || async {
        match cluster.meta_leader().await {
            Some(next) if next != "n1" => Probe::Ready(next),
            next => Probe::Pending(format!("{next:?}")),
        }
    })
    .await
    .unwrap();
    assert!(leader == "n1" || leader == next, "{leader}, then {next}");

    node.kill().await.unwrap();
    assert_eq!(node.state().unwrap(), NodeState::Stopped);
    node.start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
}

/// Checks that the operations on `n1` were rejected because of its state.
#[track_caller]
fn assert_rejected(results: &[(&str, Result<()>)], expected: NodeState) {
    for (name, result) in results {
        match result {
            Err(Error::IllegalTransition {
                node,
                operation,
                state,
            }) => assert_eq!((node.as_str(), *operation, *state), ("n1", *name, expected)),
            other => panic!("{name} while {expected}: {other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn operations_are_rejected_in_the_wrong_state() {
    let cluster = Cluster::builder().nodes(1).start().await.unwrap();
    let node = cluster.node("n1");
    let copies = tempfile::tempdir().unwrap();
    let copy = || async {
        let copied = node.copy_store(&StoreArea::All, copies.path()).await;
        copied.map(|_| ())
    };
    let running = [
        ("start", node.start().await),
        ("start", node.start_as("other").await.map(|_| ())),
        ("resume", node.resume().await),
        ("wipe", node.wipe().await),
        ("copy the store of", copy().await),
    ];
    assert_rejected(&running, NodeState::Running);

    node.pause().await.unwrap();
    let paused = [
        ("pause", node.pause().await),
        ("start", node.start().await),
        ("stop", node.stop().await),
        ("terminate", node.terminate().await),
        ("wipe", node.wipe().await),
    ];
    assert_rejected(&paused, NodeState::Paused);
    // A paused server does not write, so its store can be copied.
    copy().await.unwrap();
    node.resume().await.unwrap();

    node.kill().await.unwrap();
    let stopped = [
        ("kill", node.kill().await),
        ("stop", node.stop().await),
        ("terminate", node.terminate().await),
        ("pause", node.pause().await),
        ("resume", node.resume().await),
        ("monitor", node.monitor().map(|_| ())),
    ];
    assert_rejected(&stopped, NodeState::Stopped);
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_used_and_invalid_names_are_rejected() {
    let cluster = Cluster::builder().nodes(1).start().await.unwrap();
    let unknown = cluster.node("n9");
    let results = [
        ("kill", unknown.kill().await),
        ("start", unknown.start().await),
        ("wipe", unknown.wipe().await),
        ("state", unknown.state().map(|_| ())),
        ("monitor", unknown.monitor().map(|_| ())),
        ("client_url", unknown.client_url().map(|_| ())),
        ("peer_remove", cluster.peer_remove("n9").await),
    ];
    for (operation, result) in results {
        match result {
            Err(Error::UnknownNode { name, known }) => {
                assert_eq!((name.as_str(), known.as_str()), ("n9", "n1"), "{operation}");
            }
            other => panic!("{operation}: {other:?}"),
        }
    }

    for invalid in ["n1", "", "n 2", "n.2", "n2\"", "n*"] {
        let result = cluster.add_node_named(invalid).await.map(|_| ());
        assert!(
            matches!(&result, Err(Error::BadNodeName { name, .. }) if name == invalid),
            "{invalid}: {result:?}"
        );
    }
    assert_eq!(cluster.nodes().len(), 1);

    let node = cluster.node("n1");
    node.kill().await.unwrap();
    let result = node.start_as("n 2").await.map(|_| ());
    assert!(
        matches!(&result, Err(Error::BadNodeName { .. })),
        "{result:?}"
    );
    // A rejected operation does not change the node.
    assert_eq!(node.state().unwrap(), NodeState::Stopped);
}

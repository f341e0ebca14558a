//! Tests of the container runtime: the engine, images, and the cleanup of resources.

use std::collections::HashMap;
use std::process::Stdio;
use std::time::Duration;

use lifeboat_harness::wait::{Probe, pause_for, until};
use lifeboat_harness::{
    BinaryError, Cluster, ClusterBuilder, ContainerEngine, Error, Runtime, ServerSource,
    identify_image,
};
use rustix::process::{Pid, Signal, getpid, kill_process, kill_process_group};
use serde_json::Value;
use testcontainers::bollard::Docker;
use testcontainers::bollard::query_parameters::{
    InspectImageOptions, ListContainersOptionsBuilder, ListNetworksOptionsBuilder,
    ListVolumesOptionsBuilder, RemoveImageOptions, TagImageOptionsBuilder,
};
use testcontainers::core::client::docker_client_instance;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::support::{TIMEOUT, connect, create_stream, publish, start, wait_replica};

/// The environment variable that makes [`child_with_containers`] start a cluster.
const RUN_CHILD: &str = "LIFEBOAT_TEST_RUN_CHILD";
/// The line that the child process prints when its cluster is ready.
const CHILD_READY: &str = "the containers of the child are ready";
/// How long the cleanup may take after the owner was killed.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(15);

fn builder() -> ClusterBuilder {
    Cluster::builder().runtime(Runtime::Container)
}

async fn docker() -> Docker {
    docker_client_instance().await.unwrap()
}

/// Returns the names of all containers, networks and volumes that a process has created.
async fn resources_of(docker: &Docker, pid: Pid) -> Vec<String> {
    let filters = HashMap::from([("label", vec!["lifeboat.owner"])]);
    let is_owned = |labels: &HashMap<String, String>| {
        let owner = labels.get("lifeboat.owner").map(String::as_str);
        owner.is_some_and(|owner| owner.contains(&format!("/{}/", pid.as_raw_nonzero())))
    };
    let containers = ListContainersOptionsBuilder::new()
        .all(true)
        .filters(&filters)
        .build();
    let containers = docker.list_containers(Some(containers)).await.unwrap();
    let mut names = Vec::new();
    for container in containers {
        if container.labels.as_ref().is_some_and(is_owned) {
            names.extend(container.names.into_iter().flatten());
        }
    }
    let networks = ListNetworksOptionsBuilder::new().filters(&filters).build();
    for network in docker.list_networks(Some(networks)).await.unwrap() {
        if network.labels.as_ref().is_some_and(is_owned) {
            names.extend(network.name);
        }
    }
    let volumes = ListVolumesOptionsBuilder::new().filters(&filters).build();
    let volumes = docker.list_volumes(Some(volumes)).await.unwrap().volumes;
    for volume in volumes.into_iter().flatten() {
        if is_owned(&volume.labels) {
            names.push(volume.name);
        }
    }
    names
}

/// Waits until a process has left no resources in the engine.
async fn wait_cleanup(docker: &Docker, pid: Pid) {
    until(CLEANUP_TIMEOUT, || async {
        let remaining = resources_of(docker, pid).await;
        if remaining.is_empty() {
            Probe::Ready(())
        } else {
            Probe::Pending(format!("{remaining:?}"))
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn engine_reports_its_version() {
    assert_ne!(ContainerEngine::find().await.unwrap().version, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn drop_removes_containers_volumes_and_network() {
    let docker = docker().await;
    let cluster = start(builder().nodes(3)).await;
    // Three containers, three volumes and one network.
    let resources = resources_of(&docker, getpid()).await;
    assert_eq!(resources.len(), 7, "{resources:?}");
    for node in ["node-1", "node-2", "node-3"] {
        assert!(
            resources.iter().any(|name| name.ends_with(node)),
            "{resources:?}"
        );
    }
    drop(cluster);
    // The drop has waited for the cleanup.
    assert_eq!(resources_of(&docker, getpid()).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_run_the_same_binary_as_local_processes() {
    let docker = docker().await;
    let process = start(Cluster::builder().nodes(1).runtime(Runtime::Process)).await;
    let container = start(builder().nodes(1)).await;
    assert_eq!(process.binary(), container.binary());
    let monitor = container.node("n1").monitor().unwrap();
    let varz: Value = monitor.get("/varz").await.unwrap();
    assert_eq!(varz["version"], process.binary().version.to_string());
    let sha256 = &process.binary().sha256;
    let name = format!(
        "lifeboat/nats-server:{}-{}",
        process.binary().version,
        &sha256[..12]
    );
    let image = docker
        .inspect_image(&name, None::<InspectImageOptions>)
        .await
        .unwrap();
    let labels = image.config.unwrap().labels.unwrap();
    assert_eq!(labels.get("lifeboat.sha256"), Some(sha256));
    // The next cluster uses the same image.
    drop(start(builder().nodes(1)).await);
    assert_eq!(
        docker
            .inspect_image(&name, None::<InspectImageOptions>)
            .await
            .unwrap()
            .id,
        image.id
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_runs_an_existing_image() {
    let docker = docker().await;
    let binary = start(builder().nodes(1)).await.binary().clone();
    let name = format!(
        "lifeboat/nats-server:{}-{}",
        binary.version,
        &binary.sha256[..12]
    );
    let tag = TagImageOptionsBuilder::new()
        .repo("lifeboat-test/nats")
        .tag("named");
    docker.tag_image(&name, Some(tag.build())).await.unwrap();

    let image = identify_image("lifeboat-test/nats:named").await.unwrap();
    assert_eq!(
        (&image.version, image.source),
        (&binary.version, ServerSource::Image)
    );
    // This is the digest of the image, not of the binary.
    assert_ne!(image.sha256, binary.sha256);
    let cluster = start(builder().image("lifeboat-test/nats:named")).await;
    assert_eq!(cluster.binary(), &image);
    drop(cluster);
    let removed = docker
        .remove_image("lifeboat-test/nats:named", None::<RemoveImageOptions>, None)
        .await;
    removed.unwrap();

    let missing = identify_image("lifeboat-test/nats:missing").await;
    assert!(
        matches!(&missing, Err(Error::Binary(BinaryError::Unusable { reason, .. })) if reason.contains("`docker pull lifeboat-test/nats:missing`")),
        "{missing:?}"
    );
    assert_eq!(resources_of(&docker, getpid()).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_start_reports_the_log_and_keeps_only_the_artifacts() {
    let root = tempfile::tempdir().unwrap();
    let builder = builder().extra_config("no_such_setting: true");
    let Err(Error::StartFailed { artifacts, source }) = builder.temp_dir(root.path()).start().await
    else {
        panic!("the cluster started");
    };
    assert!(source.to_string().contains("no_such_setting"), "{source}");
    for file in ["server.conf", "server.log"] {
        assert!(artifacts.join("node-1").join(file).is_file(), "{file}");
    }
    assert_eq!(resources_of(&docker().await, getpid()).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn panic_keeps_the_artifacts_and_removes_the_containers() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().to_owned();
    let test = tokio::spawn(async move {
        let cluster = start(builder().temp_dir(path)).await;
        let client = connect(&cluster, "n1").await;
        create_stream(&client, "S", 3).await;
        panic!("expected by the test");
    });
    assert!(test.await.unwrap_err().is_panic());
    assert_eq!(resources_of(&docker().await, getpid()).await, [""; 0]);
    let kept = std::fs::read_dir(root.path()).unwrap().next().unwrap();
    let kept = kept.unwrap().path();
    for node in ["node-1", "node-2", "node-3"] {
        for file in ["server.conf", "server.log", "store/jetstream"] {
            let file = kept.join(node).join(file);
            assert!(file.exists(), "{}", file.display());
        }
    }
}

/// Callers cancel a start by dropping its future, which must be possible at any moment.
#[tokio::test(flavor = "multi_thread")]
async fn cancelled_start_leaves_nothing_behind() {
    let docker = docker().await;
    for delay in [50, 200, 400, 800] {
        let start = tokio::time::timeout(Duration::from_millis(delay), builder().start());
        drop(start.await);
        wait_cleanup(&docker, getpid()).await;
    }
}

/// A wiped node gets a new container.
#[tokio::test(flavor = "multi_thread")]
async fn node_log_includes_earlier_containers() {
    let cluster = start(builder()).await;
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 10).await;
    let node = cluster.node("n3");
    node.kill().await.unwrap();
    node.wipe().await.unwrap();
    node.start().await.unwrap();
    wait_replica(&cluster, "n3", "S", 10).await;
    let artifacts = tempfile::tempdir().unwrap();
    cluster.copy_artifacts(artifacts.path()).await.unwrap();
    let log = std::fs::read_to_string(artifacts.path().join("n3/server.log")).unwrap();
    assert_eq!(log.matches("Server is ready").count(), 2, "{log}");
}

/// This is not a test, but the main function of the child process that other tests kill.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "other tests run this in a child process"]
async fn child_with_containers() {
    if std::env::var_os(RUN_CHILD).is_none() {
        return;
    }
    let _cluster = start(builder()).await;
    println!("{CHILD_READY}");
    // Wait for the signal of the parent. If the parent dies first, the input is closed.
    let wait = || std::io::stdin().read_line(&mut String::new());
    let _read = tokio::task::spawn_blocking(wait).await;
}

/// Runs [`child_with_containers`] in a child process with its own process group.
fn spawn_child() -> (Child, Pid) {
    let child = Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            "needs_containers::child_with_containers",
            "--ignored",
            "--nocapture",
        ])
        .env(RUN_CHILD, "1")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let pid = Pid::from_raw(child.id().unwrap().try_into().unwrap()).unwrap();
    (child, pid)
}

/// Starts a child process, and waits until its cluster is ready.
async fn start_child() -> (Child, Pid) {
    let (mut child, pid) = spawn_child();
    let mut output = BufReader::new(child.stdout.take().unwrap()).lines();
    let ready = async {
        while let Some(line) = output.next_line().await.unwrap() {
            // The test runner may have printed text at the start of the line.
            if line.ends_with(CHILD_READY) {
                return;
            }
        }
        panic!("the child exited");
    };
    tokio::time::timeout(TIMEOUT, ready).await.unwrap();
    assert_eq!(resources_of(&docker().await, pid).await.len(), 7);
    (child, pid)
}

/// Sends a signal to the process group of the child, and waits for its exit.
async fn kill_child(mut child: Child, pid: Pid, signal: Signal) {
    kill_process_group(pid, signal).unwrap();
    tokio::time::timeout(TIMEOUT, child.wait())
        .await
        .unwrap()
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn sigkill_leaves_nothing_behind() {
    let (child, pid) = start_child().await;
    kill_child(child, pid, Signal::KILL).await;
    wait_cleanup(&docker().await, pid).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_leaves_nothing_behind() {
    let (child, pid) = start_child().await;
    kill_child(child, pid, Signal::INT).await;
    wait_cleanup(&docker().await, pid).await;
}

/// Kills the process while it creates networks, volumes and containers.
#[tokio::test(flavor = "multi_thread")]
async fn sigkill_during_the_start_leaves_nothing_behind() {
    let docker = docker().await;
    for delay in [100, 200, 400, 700] {
        let (child, pid) = spawn_child();
        pause_for(Duration::from_millis(delay)).await;
        kill_child(child, pid, Signal::KILL).await;
        wait_cleanup(&docker, pid).await;
    }
}

/// Returns the watchdog of a process.
fn find_watchdog(owner: Pid) -> Pid {
    let parent = format!("PPid:\t{}\n", owner.as_raw_nonzero());
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let found = processes.into_iter().find_map(|entry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let line = std::fs::read(entry.path().join("cmdline")).ok()?;
        let status = std::fs::read_to_string(entry.path().join("status")).ok()?;
        // The watchdog of the directory has another command line: it is a shell.
        let is_watchdog = line.starts_with(b"lifeboat-watchdog") && status.contains(&parent);
        is_watchdog.then_some(pid)
    });
    found.expect("the process has a watchdog")
}

/// Some systems send signals to all processes of a job.
#[tokio::test(flavor = "multi_thread")]
async fn watchdog_ignores_signals_and_removes_the_containers() {
    let (child, pid) = start_child().await;
    let watchdog = find_watchdog(pid);
    for signal in [Signal::TERM, Signal::HUP, Signal::INT] {
        kill_process(watchdog, signal).unwrap();
    }
    kill_child(child, pid, Signal::TERM).await;
    wait_cleanup(&docker().await, pid).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn next_cluster_removes_resources_if_the_watchdog_was_killed_too() {
    let (child, pid) = start_child().await;
    kill_process(find_watchdog(pid), Signal::KILL).unwrap();
    kill_child(child, pid, Signal::KILL).await;
    let docker = docker().await;
    assert_eq!(resources_of(&docker, pid).await.len(), 7);
    drop(start(builder().nodes(1)).await);
    assert_eq!(resources_of(&docker, pid).await, [""; 0]);
}

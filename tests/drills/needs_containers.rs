//! The container runtime: the program removes its containers, networks and volumes, also if it is killed.

use std::collections::HashMap;
use std::time::Duration;

use lifeboat_harness::{Cluster, Runtime};
use lifeboat_wait::{Probe, until};
use rustix::process::{Pid, Signal, kill_process};
use testcontainers::bollard::Docker;
use testcontainers::bollard::query_parameters::{
    ListContainersOptionsBuilder, ListNetworksOptionsBuilder, ListVolumesOptionsBuilder,
};
use testcontainers::core::client::docker_client_instance;

use crate::cli::leaks::start_drill;
use crate::drills::server_config::drill_with_production_file;
use crate::manual::guides::follow_with_containers;
use crate::support::{Lifeboat, entries};

/// How soon everything is removed. The engine removes containers one by one.
const REMOVED_WITHIN: Duration = Duration::from_secs(15);

/// Counts the containers, networks and volumes of a process.
async fn owned_by(docker: &Docker, pid: u32) -> usize {
    let filters = HashMap::from([("label", vec!["lifeboat.owner"])]);
    let owns = |labels: Option<&HashMap<String, String>>| {
        let owner = labels.and_then(|labels| labels.get("lifeboat.owner"));
        owner.is_some_and(|owner| owner.contains(&format!("/{pid}/")))
    };
    let containers = ListContainersOptionsBuilder::new()
        .all(true)
        .filters(&filters);
    let containers = docker
        .list_containers(Some(containers.build()))
        .await
        .unwrap();
    let networks = ListNetworksOptionsBuilder::new().filters(&filters).build();
    let networks = docker.list_networks(Some(networks)).await.unwrap();
    let volumes = ListVolumesOptionsBuilder::new().filters(&filters).build();
    let volumes = docker.list_volumes(Some(volumes)).await.unwrap().volumes;
    let labels = containers.iter().map(|one| one.labels.as_ref());
    let labels = labels.chain(networks.iter().map(|one| one.labels.as_ref()));
    let volumes = volumes.unwrap_or_default();
    let labels = labels.chain(volumes.iter().map(|one| Some(&one.labels)));
    labels.filter(|labels| owns(*labels)).count()
}

/// Sends a signal to the program during a drill, waits until only artifacts remain, and returns the exit code.
async fn end_with(signal: Signal) -> Option<i32> {
    let docker = docker_client_instance().await.unwrap();
    let lifeboat = Lifeboat::new();
    let mut child = start_drill(&lifeboat, "container");
    let owner = child.id();
    // Four containers, and a volume for each node that was not wiped.
    assert!(owned_by(&docker, owner).await >= 7);
    kill_process(Pid::from_raw(owner.cast_signed()).unwrap(), signal).unwrap();
    let status = tokio::task::spawn_blocking(move || child.wait().unwrap());
    let status = status.await.unwrap();
    until(REMOVED_WITHIN, || async {
        let left = (
            owned_by(&docker, owner).await,
            entries(lifeboat.scratch.path()),
        );
        if left.0 == 0 && left.1.is_empty() {
            Probe::Ready(())
        } else {
            Probe::Pending(format!("{left:?}"))
        }
    })
    .await
    .unwrap();
    let runs = lifeboat.home.path().join("lifeboat-runs");
    assert_eq!(entries(&runs).len(), 1);
    status.code()
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_drill_leaves_no_containers() {
    assert_eq!(end_with(Signal::KILL).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_drill_leaves_no_containers() {
    assert_eq!(end_with(Signal::INT).await, Some(130));
}

/// Returns the name of an image with the default server.
async fn image() -> String {
    let builder = Cluster::builder().nodes(1).runtime(Runtime::Container);
    let server = builder.start().await.unwrap().binary().clone();
    // The cluster has built an image for its server binary.
    format!(
        "lifeboat/nats-server:{}-{}",
        server.version,
        &server.sha256[..12]
    )
}

#[tokio::test]
async fn container_commands_in_the_documentation_work() {
    follow_with_containers(&image().await);
}

#[tokio::test]
async fn image_checks_and_uses_a_server_configuration() {
    let options = ["--runtime", "container", "--image", &image().await];
    drill_with_production_file(&options);
    let lifeboat = Lifeboat::new();
    let file = lifeboat.scenario("nats.conf", "\nmax_paylod: 1");
    let up = [&["lab", "up", "--server-config", &file], &options[..]].concat();
    let error = lifeboat.call(&up).expect_code(2).stderr;
    assert!(
        error.contains("nats.conf:2: `max_paylod`: unknown field"),
        "{error}"
    );
}

#[cfg(target_os = "linux")]
mod needs_root {
    use std::process::Command;

    use crate::support::{Called, Lifeboat};

    /// Without the bridge among this machine's interfaces, the engine looks like a rootless one.
    const SCRIPT: &str = r#"
        mount -t tmpfs none /sys/class/net
        "$0" lab up --nodes 1 --runtime container >&2
        trap '"$0" lab down --discard >&2' EXIT
        docker ps --filter label=lifeboat.owner --format '{{.Ports}}'
    "#;

    #[test]
    fn a_rootless_engine_publishes_ports_on_loopback() {
        let mut shell = Command::new("unshare");
        shell.args([
            "--mount",
            "sh",
            "-ec",
            SCRIPT,
            env!("CARGO_BIN_EXE_lifeboat"),
        ]);
        let lifeboat = Lifeboat::new();
        let output = lifeboat.settle(&mut shell).output().unwrap();
        let ports = Called::from(output).expect_code(0).stdout;
        assert!(
            ports.contains("127.0.0.1:") && !ports.contains("0.0.0.0:"),
            "{ports}"
        );
    }
}

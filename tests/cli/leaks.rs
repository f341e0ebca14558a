//! The program leaves no processes, directories or connections, also if it is killed.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, ExitStatus, Stdio};
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use rustix::process::{Pid, Signal, kill_process};

use crate::support::{Lifeboat, entries, spawn_until};

/// How soon everything is removed.
const REMOVED_WITHIN: Duration = Duration::from_secs(2);

/// Starts a drill and returns after its fault.
pub(crate) fn start_drill(lifeboat: &Lifeboat, runtime: &str) -> Child {
    let mut command = lifeboat.command(&["drill", "run", "r3-not-removed", "--no-progress"]);
    command.env("LIFEBOAT_RUNTIME", runtime);
    spawn_until(&mut command, "gets no new replica")
}

/// Returns the processes with a directory in their arguments.
pub(crate) fn processes_of(scratch: &Path) -> Vec<String> {
    let scratch = scratch.to_str().unwrap();
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let Ok(command) = std::fs::read(entry.path().join("cmdline")) else {
            continue;
        };
        let command = String::from_utf8_lossy(&command).replace('\0', " ");
        if command.contains(scratch) {
            found.push(command);
        }
    }
    found
}

/// Sends a signal to the program during a drill, and waits until its processes and directories are gone.
async fn end_with(signal: Signal) -> (ExitStatus, Lifeboat) {
    let lifeboat = Lifeboat::new();
    let mut child = start_drill(&lifeboat, "process");
    let scratch = lifeboat.scratch.path().to_owned();
    let servers = processes_of(&scratch);
    assert!(
        servers.len() >= 3,
        "the servers are not running: {servers:?}"
    );
    let pid = Pid::from_raw(child.id().cast_signed()).unwrap();
    kill_process(pid, signal).unwrap();
    until(REMOVED_WITHIN, || async {
        let (left, directories) = (processes_of(&scratch), entries(&scratch));
        if left.is_empty() && directories.is_empty() {
            Probe::Ready(())
        } else {
            Probe::Pending(format!("{left:?} {directories:?}"))
        }
    })
    .await
    .unwrap();
    (child.wait().unwrap(), lifeboat)
}

#[tokio::test]
#[ignore = "slow"]
async fn killed_drill_leaves_no_processes_and_directories() {
    let (status, _lifeboat) = end_with(Signal::KILL).await;
    assert_eq!(status.code(), None);
}

#[tokio::test]
#[ignore = "slow"]
async fn interrupted_drill_leaves_only_artifacts() {
    let (status, lifeboat) = end_with(Signal::INT).await;
    assert_eq!(status.code(), Some(130));
    let runs = lifeboat.home.path().join("lifeboat-runs");
    assert_eq!(entries(&runs).len(), 1);
}

#[tokio::test]
#[ignore = "slow"]
async fn terminated_drill_leaves_only_artifacts() {
    let (status, lifeboat) = end_with(Signal::TERM).await;
    assert_eq!(status.code(), Some(130));
    assert_eq!(
        entries(&lifeboat.home.path().join("lifeboat-runs")).len(),
        1
    );
}

/// Clients that are not closed reconnect forever after their servers have ended.
#[test]
#[ignore = "slow"]
fn repeated_drills_close_their_connections() {
    let lifeboat = Lifeboat::new();
    let scenario = lifeboat.scenario(
        "short.toml",
        r#"
name = "short"
guarantee = "restore-r1"
about = "A server is killed and started again."

[cluster]
nodes = 1

[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
replicas = 1

[[step]]
kill = { node = "n1" }

[[step]]
start = { node = "n1" }

[expect]
lost = "nothing"
min_acknowledged = 1
"#,
    );
    let run = [
        "drill",
        "run",
        &*scenario,
        "--repeat",
        "8",
        "--jobs",
        "1",
        "--no-progress",
    ];
    let mut command = lifeboat.command(&run);
    command.env("LIFEBOAT_RUNTIME", "process");
    let mut child = command
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let descriptors = format!("/proc/{}/fd", child.id());
    let lines = BufReader::new(child.stderr.take().unwrap()).lines();
    // While the workload runs, each drill has the same connections.
    let killed = lines.filter(|line| line.as_ref().unwrap().ends_with("kill n1"));
    let counts: Vec<_> = killed
        .map(|_| entries(descriptors.as_ref()).len())
        .collect();
    assert!(child.wait().unwrap().success());
    assert_eq!(counts.len(), 8);
    assert!(counts[7] < counts[0] + 5, "{counts:?}");
}

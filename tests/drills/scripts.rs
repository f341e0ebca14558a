//! Scripts of users in drills: what they can reach, and that their processes end. `verdicts` judges their effects.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::Value;

use crate::support::{Called, Lifeboat, expect_valid};

const STREAMS: &str = "\
[[stream]]\nname = 'ORDERS'\nsubjects = ['orders.>']\nconsumers = ['billing']\nidle_consumers = ['audit']\n\
[[stream]]\nname = 'JOBS'\nsubjects = ['jobs.>']\nconsumers = ['worker']\nconfig = { retention = 'workqueue' }\n\
[[stream]]\nname = 'KV_settings'\nsubjects = ['$KV.settings.>']\nkeys = 10\nconfig = { max_msgs_per_subject = 1 }\n";

/// Lets scripts write beside the scenario.
const WRITABLE: &str = "confine.write = ['.']";

fn scenario(top: &str, steps: &[&str]) -> String {
    let steps: Vec<_> = steps
        .iter()
        .map(|step| ["[[step]]\n", step, "\n"].concat())
        .collect();
    format!(
        "name = 'runbook'\nguarantee = 'restore-r1'\nabout = 'A runbook.'\n{top}\ncluster = {{ nodes = 1 }}\n\
         workload = {{ rate = 50, size = '64B' }}\n{STREAMS}{}[expect]\nlost = 'nothing'\nmin_acknowledged = 1\n",
        steps.concat()
    )
}

/// Writes a scenario and its scripts to a directory that is not the working directory.
fn write(lifeboat: &Lifeboat, scenario: &str, scripts: &[(&str, &str)]) -> PathBuf {
    let directory = lifeboat.home.path().join("our drills");
    fs::create_dir_all(&directory).unwrap();
    for (name, text) in scripts {
        fs::write(
            directory.join(name),
            format!("#!/bin/sh\nset -eu\n{text}\n"),
        )
        .unwrap();
        fs::set_permissions(directory.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    fs::write(directory.join("runbook.toml"), scenario).unwrap();
    directory.join("runbook.toml")
}

fn run_of(called: Called, code: i32) -> Value {
    let mut document = called.expect_code(code).json();
    expect_valid("runs", &document);
    document["runs"][0].take()
}

#[test]
#[ignore = "slow"]
fn the_address_of_a_script_is_that_of_a_running_node() {
    let steps = [
        "exec = { command = 'echo $NATS_URL >first' }",
        "stop = { node = 'n1' }",
        "exec = { command = 'case $LIFEBOAT_URLS,$NATS_URL in *$(cat first)*) exit 1; esac' }",
        "start = { node = 'n1' }",
        "publish = { stream = 'ORDERS', messages = 10 }",
    ];
    let lifeboat = Lifeboat::new();
    let text = scenario(WRITABLE, &steps).replace("nodes = 1", "nodes = 3");
    let path = write(&lifeboat, &text, &[]);
    let _passed = lifeboat
        .call(&["drill", "run", path.to_str().unwrap()])
        .expect_code(0);
}

#[test]
fn a_script_reaches_only_the_cluster_of_the_drill() {
    let script = "\
        test -z \"${NATS_CREDS-}${NATS_CONTEXT-}\"\n\
        test \"$LIFEBOAT_NODE_VICTIM\" = n1\n\
        test ! -e \"$XDG_CONFIG_HOME/nats/context/mine.json\"\n\
        lifeboat backup stream ORDERS \"$LIFEBOAT_WORK/url\" --no-context --server \"$NATS_URL\"\n\
        lifeboat backup stream ORDERS \"$LIFEBOAT_WORK/variables\" --no-context\n\
        lifeboat backup stream ORDERS \"$LIFEBOAT_WORK/named\" --context prod\n\
        lifeboat verify \"$LIFEBOAT_BACKUP_OF_A_STEP\"\n\
        if lifeboat backup stream ORDERS \"$LIFEBOAT_WORK/system\" --context sys; then exit 1; fi\n\
        echo \"<b>the password is $NATS_PASSWORD</b>\" >&2";
    let steps = [
        "name_node = { node = 'leader of ORDERS', as = 'victim' }",
        "backup = { stream = 'ORDERS', as = 'of-a-step' }",
        "exec = { command = './check.sh' }",
    ];
    let text = scenario("contexts = { prod = 'streams', sys = 'system' }", &steps);
    let lifeboat = Lifeboat::new();
    let path = write(&lifeboat, &text, &[("check.sh", script)]);
    let own = lifeboat.home.path().join("own");
    fs::create_dir_all(own.join("nats/context")).unwrap();
    fs::write(own.join("nats/context/mine.json"), "{}").unwrap();
    let mut command = lifeboat.command(&["drill", "run", path.to_str().unwrap(), "--json"]);
    command.env("XDG_CONFIG_HOME", own);
    command.envs([("NATS_CREDS", "prod.creds"), ("NATS_CONTEXT", "mine")]);
    let run = run_of(command.output().unwrap().into(), 0);

    let artifacts = lifeboat
        .home
        .path()
        .join(run["artifacts"].as_str().unwrap());
    let log = artifacts.join("commands/exec-1.log");
    assert!(
        fs::read_to_string(&log)
            .unwrap()
            .ends_with("<b>the password is ***</b>\n")
    );
    assert_eq!(log.metadata().unwrap().permissions().mode() & 0o077, 0);
    let report = [
        "report",
        artifacts.to_str().unwrap(),
        "--output",
        "report.html",
    ];
    let _written = lifeboat.call(&report).expect_code(0);
    let page = fs::read_to_string(lifeboat.home.path().join("report.html")).unwrap();
    assert!(page.contains("&lt;b&gt;the password is ***"));
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

/// Starts a process in the background, and waits for ever.
const HANG: &str = "trap '' TERM; sleep 600 & echo $! >pid.new; mv pid.new pid; wait";

async fn wait_for(mut is_true: impl FnMut() -> bool) {
    let waited = until(Duration::from_secs(60), || {
        std::future::ready(match is_true() {
            true => Probe::Ready(()),
            false => Probe::Pending(String::new()),
        })
    });
    waited.await.unwrap();
}

fn has_exited(pid_file: &Path) -> bool {
    let pid = fs::read_to_string(pid_file).unwrap();
    let state = fs::read_to_string(format!("/proc/{}/stat", pid.trim()));
    !state.is_ok_and(|state| !state.contains(") Z "))
}

#[tokio::test]
#[ignore = "slow"]
async fn the_processes_of_a_command_end_at_its_limit() {
    let lifeboat = Lifeboat::new();
    let text = scenario(
        WRITABLE,
        &["exec = { command = './hang.sh', within = '3s' }"],
    );
    let path = write(&lifeboat, &text, &[("hang.sh", HANG)]);
    let run = run_of(
        lifeboat.call(&["drill", "run", path.to_str().unwrap(), "--json"]),
        10,
    );
    let finding = run["findings"][0]["text"].as_str().unwrap();
    assert!(finding.contains("did not end within 3s"), "{run}");
    wait_for(|| has_exited(&path.with_file_name("pid"))).await;
}

#[tokio::test]
async fn the_processes_of_a_command_end_when_the_drill_is_killed() {
    let lifeboat = Lifeboat::new();
    let text = scenario(
        WRITABLE,
        &["exec = { command = './hang.sh', within = '5m' }"],
    );
    let path = write(&lifeboat, &text, &[("hang.sh", HANG)]);
    let mut command = lifeboat.command(&["drill", "run", path.to_str().unwrap()]);
    let mut drill = command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let pid = path.with_file_name("pid");
    wait_for(|| pid.exists()).await;
    assert!(!has_exited(&pid));
    drill.kill().unwrap();
    drill.wait().unwrap();
    wait_for(|| has_exited(&pid)).await;
}

#[test]
fn checks_and_reports_run_no_command_and_labs_record_them() {
    let lifeboat = Lifeboat::new();
    let text = scenario(WRITABLE, &["exec = { command = 'echo ran >>marker' }"]);
    let path = write(&lifeboat, &text, &[]);
    let (marker, file) = (path.with_file_name("marker"), path.to_str().unwrap());
    let listed = lifeboat
        .call(&["drill", "check", file])
        .expect_code(0)
        .stdout;
    assert!(listed.contains("1. run `echo …`"), "{listed}");
    assert!(!marker.exists());

    let _up = lifeboat
        .call(&["lab", "up", "--scenario", file])
        .expect_code(0);
    let next = lifeboat.call(&["lab", "next"]);
    let exec = lifeboat.call(&["lab", "exec", "--", "echo", "two  words"]);
    let history = lifeboat.call(&["lab", "history"]);
    let run = run_of(lifeboat.call(&["lab", "down", "--json"]), 0);
    let _done = next.expect_code(0);
    assert!(exec.expect_code(0).stderr.contains("│ two  words"));
    assert!(
        history
            .stdout
            .contains("exec = { command = \"echo 'two  words'\" }")
    );
    let _written = lifeboat
        .call(&["report", run["artifacts"].as_str().unwrap()])
        .expect_code(0);
    assert_eq!(fs::read_to_string(marker).unwrap(), "ran\n");
}

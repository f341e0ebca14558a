//! Labs: `lifeboat lab`, and drills that repeat them.

use std::collections::BTreeSet;
use std::process::Stdio;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::{Called, Lifeboat, spawn_until};

/// How soon a lab that ended has removed everything.
const REMOVED_WITHIN: Duration = Duration::from_secs(2);
/// How soon the status shows a change.
const SHOWN_WITHIN: Duration = Duration::from_secs(30);

/// A lab that ends with the test.
pub(super) struct Lab {
    lifeboat: Lifeboat,
    /// What `lab up --json` printed.
    pub(super) up: Value,
}

impl Lab {
    pub(super) fn up(arguments: &[&str]) -> Self {
        let lifeboat = Lifeboat::new();
        let all = [&["lab", "up", "--json"], arguments].concat();
        let up = lifeboat.call(&all).expect_code(0).json();
        Self { lifeboat, up }
    }

    pub(super) fn call(&self, arguments: &[&str]) -> Called {
        self.lifeboat.call(&[&["lab"], arguments].concat())
    }

    /// Runs steps that have to succeed.
    #[track_caller]
    pub(super) fn steps(&self, steps: &[&[&str]]) {
        for step in steps {
            let _done = self.call(step).expect_code(0);
        }
    }

    fn status(&self) -> Value {
        self.call(&["status", "--json"]).expect_code(0).json()
    }

    /// The names of the nodes with a replica of a stream, starting with the leader.
    fn nodes_of(&self, stream: &str) -> Vec<String> {
        let status = self.status();
        let mut streams = status["seen"]["streams"].as_array().unwrap().iter();
        let stream = streams.find(|one| one["stream"] == stream).unwrap();
        let mut replicas = stream["replicas"].as_array().unwrap().clone();
        replicas.sort_by_key(|replica| replica["leads"] != true);
        let names = replicas.iter().map(|one| one["node"].as_str().unwrap());
        names.map(str::to_owned).collect()
    }

    /// Ends the lab, repeats it as a drill, and checks that the result and the findings are the same. Returns the
    /// recorded scenario and the result of the lab.
    #[track_caller]
    fn end_and_repeat(&self) -> (String, Value) {
        let path = self.lifeboat.home.path().join("recorded.toml");
        let path = path.to_str().unwrap();
        self.steps(&[&["history", "--write", path]]);
        let scenario = std::fs::read_to_string(path).unwrap();
        let lab = self.call(&["down", "--json"]);
        let drill = ["drill", "run", path, "--json", "--no-progress"];
        let drill = self.lifeboat.call(&drill);
        assert_eq!(
            lab.code, drill.code,
            "{scenario}\n{}\n{}",
            lab.stdout, drill.stdout
        );
        let (lab, drill) = (
            lab.json()["runs"][0].clone(),
            drill.json()["runs"][0].clone(),
        );
        assert_eq!(lab["result"], drill["result"], "{scenario}\n{lab}\n{drill}");
        assert_eq!(
            findings(&lab),
            findings(&drill),
            "{scenario}\n{lab}\n{drill}"
        );
        (scenario, lab)
    }

    fn process(&self) -> Pid {
        let process = self.up["process"].as_i64().unwrap();
        Pid::from_raw(i32::try_from(process).unwrap()).unwrap()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // It may have ended already.
        let _ended = self.call(&["down", "--discard"]);
    }
}

/// The kinds of findings. Redeliveries are left out: a killed server may have saved the acknowledgements of a
/// consumer or not.
fn findings(run: &Value) -> BTreeSet<&str> {
    let findings = run["findings"].as_array().unwrap().iter();
    let kinds = findings.map(|finding| finding["kind"].as_str().unwrap());
    kinds.filter(|kind| *kind != "redelivered").collect()
}

/// The name of the temporary directory for all labs of this user.
fn labs_directory() -> String {
    let user = rustix::process::getuid().as_raw();
    format!("lifeboat-labs-{user}")
}

/// Waits until no other temporary files are left.
async fn wait_leftovers(lifeboat: &Lifeboat, expected: &[String]) {
    until(REMOVED_WITHIN, || async {
        let names = lifeboat.leftovers();
        if names == expected {
            Probe::Ready(())
        } else {
            Probe::Pending(format!("{names:?}"))
        }
    })
    .await
    .unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn a_drill_reproduces_the_data_loss_of_a_lab() {
    let lab = Lab::up(&["--nodes", "4", "--stream", "ORDERS:1", "--rate", "200"]);
    lab.steps(&[&["publish", "ORDERS", "--messages", "300"]]);
    let killed = lab.call(&["kill", "leader of ORDERS", "--wipe"]);
    let killed = killed.expect_code(0).stderr;
    assert!(killed.contains("the leader of ORDERS is n"), "{killed}");
    let status = lab.status();
    let mut nodes = status["seen"]["nodes"].as_array().unwrap().iter();
    let victim = nodes.find(|node| node["state"] == "stopped").unwrap();
    let victim = victim["node"].as_str().unwrap();
    // The disk of the only replica is empty. The stream stores later messages, so that the lost ones precede them.
    lab.steps(&[
        &["start", victim],
        &["wait-replicas", "ORDERS", "--replicas", "1"],
        &["publish", "ORDERS", "--messages", "10"],
    ]);
    let shown = until(SHOWN_WITHIN, || async {
        let status = lab.status();
        match status["streams"][0]["missing"].as_u64() {
            // Messages since the last observation are not counted.
            Some(missing) if missing >= 150 => Probe::Ready(()),
            _ => Probe::Pending(status["streams"].to_string()),
        }
    });
    shown.await.unwrap();
    let text = lab.call(&["status"]).expect_code(0).stdout;
    assert!(
        text.contains("at least") && text.contains("of ORDERS"),
        "{text}"
    );

    let (scenario, run) = lab.end_and_repeat();
    assert!(
        scenario.contains(&format!("nodes = [\"{victim}\"]")),
        "{scenario}"
    );
    let killed = format!("kill = {{ node = \"{victim}\", wipe = true }}");
    assert!(scenario.contains(&killed), "{scenario}");
    assert_eq!(run["result"], "fail");
    assert!(run["lost"].as_u64().unwrap() >= 300, "{run}");
    wait_leftovers(&lab.lifeboat, &[]).await;
}

/// The leader of ORDERS also has the only replica of PAYMENTS, and only its disk is lost. If another node led ORDERS in
/// the drill, or had PAYMENTS, no message would be lost.
#[test]
#[ignore = "slow"]
fn a_drill_reproduces_nodes_with_several_roles() {
    let lab = Lab::up(&["--stream", "ORDERS", "--stream", "PAYMENTS:1"]);
    let only_replica = lab.nodes_of("PAYMENTS").remove(0);
    lab.steps(&[
        &["publish", "PAYMENTS", "--messages", "200"],
        &["step-down", "ORDERS", "--to", &only_replica],
        &["kill", "leader of ORDERS", "--wipe", "--as", "first"],
        &["wait-leader-change", "ORDERS", "--not", "first"],
        &["start", "first"],
        &["wait-replicas", "ORDERS"],
        &["kill", "leader of ORDERS", "--as", "second"],
        &["wait-leader-change", "ORDERS", "--not", "second"],
        &["start", "second"],
        &["wait-replicas", "ORDERS"],
    ]);
    let (scenario, run) = lab.end_and_repeat();
    assert!(
        scenario.contains(&format!("nodes = [\"{only_replica}\"]")),
        "{scenario}"
    );
    // A drill has to elect the second leader too, because the servers choose it at random.
    let elections = scenario
        .matches("step_down = { stream = \"ORDERS\"")
        .count();
    assert_eq!(elections, 2, "{scenario}");
    assert_eq!(run["result"], "fail", "{run}");
    assert!(run["lost"].as_u64().unwrap() >= 200, "{run}");
}

/// Two nodes could replace the only replica, and the servers choose one at random. The user then breaks that one, by
/// its name.
#[test]
#[ignore = "slow"]
fn a_drill_reproduces_faults_on_nodes_that_the_servers_chose() {
    let lab = Lab::up(&["--nodes", "4", "--stream", "ORDERS:1"]);
    lab.steps(&[
        &["kill", "replica of ORDERS", "--wipe", "--as", "victim"],
        &["peer-remove", "victim"],
        &["wait-replicas", "ORDERS", "--replicas", "1"],
        &["publish", "ORDERS", "--messages", "200"],
    ]);
    let replacement = lab.nodes_of("ORDERS").remove(0);
    lab.steps(&[
        &["kill", &replacement, "--wipe"],
        &["start", &replacement],
        &["wait-replicas", "ORDERS", "--replicas", "1"],
        &["publish", "ORDERS", "--messages", "10"],
    ]);
    let (scenario, run) = lab.end_and_repeat();
    let named = format!("name_replicas = {{ stream = \"ORDERS\", nodes = [\"{replacement}\"] }}");
    assert!(scenario.contains(&named), "{scenario}");
    assert!(run["lost"].as_u64().unwrap() >= 200, "{run}");
}

#[test]
#[ignore = "slow"]
fn a_drill_reproduces_the_loss_of_a_region() {
    let lab = Lab::up(&["--regions", "east:3,west:2", "--stream", "ORDERS"]);
    let mut nodes = lab.nodes_of("ORDERS");
    nodes.sort();
    assert_eq!(nodes, ["east-1", "east-2", "east-3"]);
    lab.steps(&[
        &["publish", "ORDERS", "--messages", "200"],
        &["kill-all", "--region", "east"],
        &["start-all", "--region", "east"],
        &["wait-replicas", "ORDERS"],
    ]);
    let (_, run) = lab.end_and_repeat();
    assert_eq!(run["result"], "pass", "{run}");
}

#[test]
#[ignore = "slow"]
fn a_drill_reproduces_partitions_repairs_and_added_nodes() {
    let lab = Lab::up(&["--nodes", "4", "--stream", "ORDERS"]);
    let nodes = lab.nodes_of("ORDERS");
    let (leader, follower) = (&*nodes[0], &*nodes[1]);
    lab.steps(&[
        &["partition", "leader of ORDERS", "--clients"],
        &["wait-leader-change", "ORDERS", "--not", leader],
        &["heal", "--node", leader],
        &["wait-replicas", "ORDERS"],
        &["pause", follower],
        &["resume", follower],
        &["stop", follower],
        &[
            "corrupt", follower, "--stream", "ORDERS", "--what", "index", "--how", "remove",
        ],
        &["start", follower],
        &["wait-replicas", "ORDERS"],
        &["kill", follower, "--wipe"],
        &["peer-remove", follower],
        &["add-node"],
    ]);
    assert_eq!(lab.status()["urls"].as_array().unwrap().len(), 5);
    lab.steps(&[
        &["wait-replicas", "ORDERS", "--replicas", "3"],
        // Steps can use the name of a node that was added.
        &["kill", "n5"],
        &["start", "n5"],
        &["wait-replicas", "ORDERS", "--replicas", "3"],
    ]);
    let listed = lab.call(&["list"]).expect_code(0).stdout;
    assert!(listed.contains("lab  5 nodes"), "{listed}");
    let (_, run) = lab.end_and_repeat();
    assert_eq!(run["result"], "pass", "{run}");
}

/// The new name selects the server, and the old one the offline peer that it left behind.
#[test]
#[ignore = "slow"]
fn a_drill_reproduces_a_renamed_server() {
    let lab = Lab::up(&["--stream", "ORDERS"]);
    let follower = lab.nodes_of("ORDERS").remove(1);
    lab.steps(&[
        &["rename-node", &follower, "--to", "m1"],
        &["peer-remove", &follower],
        &["wait-replicas", "ORDERS"],
        &["kill", "m1"],
        &["start", "m1"],
        &["wait-replicas", "ORDERS"],
    ]);
    assert!(lab.nodes_of("ORDERS").contains(&String::from("m1")));
    let (_, run) = lab.end_and_repeat();
    assert_eq!(run["result"], "pass", "{run}");
}

#[test]
fn only_steps_that_ran_are_recorded_and_checked() {
    let lab = Lab::up(&["--stream", "ORDERS", "--name", "other"]);
    let call = |arguments: &[&str]| lab.call(&[arguments, &["--name", "other"]].concat());
    #[track_caller]
    fn expect(called: Called, code: i32, text: &str) {
        let stderr = called.expect_code(code).stderr;
        assert!(stderr.contains(text), "{stderr}");
    }
    expect(
        lab.call(&["status"]),
        2,
        "lab `lab` is not running, but other is",
    );
    expect(call(&["up"]), 15, "lab `other` is already running");
    expect(call(&["kill", "n9"]), 2, "unknown node `n9`");
    expect(call(&["kill", "n2"]), 0, "done");
    expect(call(&["kill", "n2"]), 15, "not run: ");
    let wait = [
        "wait-replicas",
        "ORDERS",
        "--replicas",
        "3",
        "--within",
        "1s",
    ];
    expect(call(&wait), 10, "failed: ");
    for step in [
        &["wipe", "n2"][..],
        &["start", "n2"],
        &["wait-replicas", "ORDERS"],
        &["partition", "n1", "--clients"],
        &["latency", "n1", "n3", "--by", "5ms"],
        &["heal"],
        &["step-down", "ORDERS"],
    ] {
        expect(call(step), 0, "done");
    }
    let status = call(&["status", "--json"]).expect_code(0).json();
    assert_eq!(status["steps"].as_array().unwrap().len(), 10, "{status}");
    let history = call(&["history"]).expect_code(0).stdout;
    assert!(history.contains("# Not run: kill"), "{history}");
    assert_eq!(history.matches("\nkill = {").count(), 1, "{history}");
    let path = lab.lifeboat.scenario("existing.toml", "");
    expect(call(&["history", "--write", &path]), 15, "already exists");
    let down = call(&["down", "--json"]).expect_code(10).json();
    let findings = &down["runs"][0]["findings"];
    assert_eq!(findings.as_array().unwrap().len(), 1, "{findings}");
    assert_eq!(findings[0]["kind"], "step-failed");
}

#[test]
fn steps_and_the_list_have_json_and_all_labs_end_at_once() {
    let lab = Lab::up(&["--nodes", "1", "--stream", "ORDERS"]);
    lab.steps(&[&["up", "--nodes", "1", "--name", "idle"]]);
    let listed = lab.call(&["list", "--json"]).expect_code(0).json();
    assert_eq!(
        (&listed[0]["name"], &listed[1]["name"]),
        (&"idle".into(), &"lab".into())
    );
    assert_eq!(listed[1]["nodes"], 1);

    lab.steps(&[&["publish", "ORDERS", "--messages", "5"]]);
    // After a kill, a single server can deliver acknowledged messages again, which fails the lab.
    let stopped = lab
        .call(&["stop", "leader of ORDERS", "--json"])
        .expect_code(0)
        .json();
    assert_eq!(
        (&stopped["result"], &stopped["nodes"][0]),
        (&"done".into(), &"n1".into())
    );
    let again = lab.call(&["kill", "n1", "--json"]).expect_code(15).json();
    assert_eq!(again["result"], "not-run");
    assert!(again["reason"].is_string(), "{again}");
    lab.steps(&[&["start", "n1"], &["wait-replicas", "ORDERS"]]);

    // The lab without a stream shows nothing.
    let down = lab
        .call(&["down", "--all", "--json"])
        .expect_code(11)
        .json();
    let results = [0, 1].map(|index| down["runs"][index]["result"].clone());
    assert_eq!(results, ["inconclusive", "pass"]);
    assert_eq!(
        lab.call(&["list", "--json"]).json(),
        Value::Array(Vec::new())
    );
    let _none = lab.call(&["down", "--all"]).expect_code(0);
}

#[test]
#[ignore = "slow"]
fn result_is_inconclusive_if_planned_steps_did_not_run() {
    let lab = Lab::up(&["--scenario", "r3-leader-replaced"]);
    lab.steps(&[&["next"]]);
    let down = lab.call(&["down", "--json"]).expect_code(11).json();
    let findings = down["runs"][0]["findings"].to_string();
    assert!(findings.contains("did not run"), "{findings}");
}

#[tokio::test]
#[ignore = "slow"]
async fn one_step_runs_at_a_time_and_the_lab_ends_after_it() {
    let lab = Lab::up(&["--stream", "ORDERS"]);
    let mut step = lab.lifeboat.command(&["lab", "run", "8s"]);
    let mut step = step.stderr(Stdio::null()).spawn().unwrap();
    let started = until(SHOWN_WITHIN, || async {
        match lab.status()["steps"].as_array().unwrap().len() {
            1 => Probe::Ready(()),
            count => Probe::Pending(format!("{count} steps")),
        }
    });
    started.await.unwrap();
    let rejected = lab.call(&["kill", "n1"]).expect_code(15).stderr;
    assert!(rejected.contains("another step is running"), "{rejected}");
    let down = lab.call(&["down"]).expect_code(0).stderr;
    assert!(down.contains("waiting for the current step"), "{down}");
    assert!(step.wait().unwrap().success());
}

#[tokio::test]
async fn a_lab_ends_if_its_socket_is_deleted() {
    let lab = Lab::up(&["--nodes", "1"]);
    let directory = lab.lifeboat.scratch.path().join(labs_directory());
    std::fs::remove_dir_all(directory).unwrap();
    wait_leftovers(&lab.lifeboat, &[]).await;
}

#[test]
#[ignore = "slow"]
fn a_lab_runs_the_server_of_its_scenario() {
    let files = Lifeboat::new();
    let text = "name = 'old'\nabout = 'An old server.'\ncluster = { nodes = 1, server = '2.12.8' }\nexpect.lost = 'nothing'";
    files.scenario("old.toml", text);
    let path = files.home.path().join("old.toml");
    let lab = Lab::up(&["--scenario", path.to_str().unwrap()]);
    let version = std::env::var("LIFEBOAT_SERVER_VERSION").unwrap_or_else(|_| "2.12.8".into());
    assert!(
        lab.up.to_string().contains(&format!("\"{version}\"")),
        "{}",
        lab.up
    );
}

#[test]
#[ignore = "slow"]
fn next_runs_the_planned_steps_of_a_scenario() {
    let lab = Lab::up(&["--scenario", "r3-leader-replaced", "--seed", "7"]);
    let planned = lab.up["planned"].as_array().unwrap().len();
    for remaining in (0..planned).rev() {
        lab.steps(&[&["next"]]);
        let status = lab.status();
        assert_eq!(status["planned"].as_array().unwrap().len(), remaining);
    }
    let error = lab.call(&["next"]).expect_code(2).stderr;
    assert!(error.contains("no planned step is left"), "{error}");
    let down = lab.call(&["down"]).expect_code(0).stdout;
    assert!(down.contains("pass"), "{down}");
}

#[test]
fn contexts_of_a_lab_connect_to_it() {
    let lab = Lab::up(&["--nodes", "1", "--stream", "ORDERS"]);
    let home = lab.up["nats_config_home"].as_str().unwrap();
    let call = |arguments: &[&str]| {
        let mut command = lab.lifeboat.command(arguments);
        let output = command.env("XDG_CONFIG_HOME", home).output();
        Called::from(output.unwrap()).expect_code(0)
    };
    // The context of the account with JetStream is selected.
    let _saved = call(&["config", "save", "saved", "--no-progress"]);
    assert!(lab.lifeboat.home.path().join("saved").exists());
    let system = lab.up["nats_system_context"].as_str().unwrap();
    let audit = ["audit", "--sys-context", system, "--metrics", "audit.prom"];
    let audit = call(&[&audit[..], &["--fail-on", "never"]].concat()).stdout;
    // Only the system account shows this setting.
    assert!(audit.contains("written to disk every"), "{audit}");
    let metrics = std::fs::read_to_string(lab.lifeboat.home.path().join("audit.prom")).unwrap();
    let finding =
        "lifeboat_audit_finding{severity=\"critical\",kind=\"r1-stream\",stream=\"ORDERS\"";
    assert!(metrics.contains(finding), "{metrics}");
}

#[test]
fn printed_nats_command_ignores_the_variables_of_the_shell() {
    let lab = Lab::up(&["--nodes", "1", "--stream", "ORDERS"]);
    let _down = lab.call(&["down", "--discard"]).expect_code(0);
    let welcome = lab.call(&["up", "--nodes", "1", "--stream", "ORDERS"]);
    let welcome = welcome.expect_code(0).stdout;
    let mut lines = welcome.lines();
    let command = lines.find_map(|line| line.trim().strip_prefix("nats CLI"));
    // Lifeboat reads contexts and variables like the nats CLI.
    let home = lab.lifeboat.home.path();
    let program = env!("CARGO_BIN_EXE_lifeboat");
    let script = format!("#!/bin/sh\nexec '{program}' config save saved \"$1\" \"$2\"\n");
    std::fs::write(home.join("nats"), script).unwrap();
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    std::fs::set_permissions(home.join("nats"), executable).unwrap();
    let production = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut shell = std::process::Command::new("sh");
    lab.lifeboat.settle(shell.args(["-c", command.unwrap()]));
    shell
        .env("PATH", format!("{}:/usr/bin:/bin", home.display()))
        .env("NATS_URL", production.local_addr().unwrap().to_string())
        .env("NATS_USER", "production");
    let _saved = Called::from(shell.output().unwrap()).expect_code(0);
    assert!(home.join("saved/stream_ORDERS.json").exists());
}

#[tokio::test]
async fn killed_lab_leaves_no_servers_and_releases_its_name() {
    let lab = Lab::up(&["--stream", "ORDERS"]);
    kill_process(lab.process(), Signal::KILL).unwrap();
    // The next lab removes this directory.
    wait_leftovers(&lab.lifeboat, &[labs_directory()]).await;
    let status = lab.call(&["status"]).expect_code(2).stderr;
    assert!(status.contains("lab `lab` is not running"), "{status}");
    let next = lab.call(&["up", "--json"]).expect_code(0).json();
    let process = i32::try_from(next["process"].as_i64().unwrap()).unwrap();
    // The end of a login session sends SIGTERM.
    kill_process(Pid::from_raw(process).unwrap(), Signal::TERM).unwrap();
    wait_leftovers(&lab.lifeboat, &[]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn interrupted_start_leaves_no_lab() {
    let lifeboat = Lifeboat::new();
    let mut command = lifeboat.command(&["lab", "up", "--nodes", "5"]);
    let mut child = spawn_until(&mut command, "starting 5 nodes");
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130));
    wait_leftovers(&lifeboat, &[]).await;
}

//! Drills on real servers, with local processes and with containers.
//!
//! They run on the server version in `LIFEBOAT_SERVER_VERSION`, by default on the newest one.

mod accounts;
pub(crate) mod apps;
mod containers;
mod definition_files;
mod definitions;
mod embedded;
mod explore;
mod helm;
mod init;
mod lab;
mod limits;
pub(crate) mod matrix;
mod results;
mod scripts;
mod server_config;
mod workloads;

use serde_json::Value;

use crate::support::{Lifeboat, entries, expect_valid};

/// The runtime that the program uses by default.
fn runtime() -> String {
    let runtime = std::env::var("LIFEBOAT_RUNTIME").ok();
    let runtime = runtime.filter(|runtime| !runtime.is_empty());
    runtime.unwrap_or_else(|| String::from("process"))
}

/// Runs a drill, checks the exit code and that only artifacts remain, and returns the run.
#[track_caller]
fn run(lifeboat: &Lifeboat, scenario: &str, code: i32) -> Value {
    run_with(lifeboat, scenario, &[], code)
}

/// Like [`run`], with more options.
#[track_caller]
fn run_with(lifeboat: &Lifeboat, scenario: &str, options: &[&str], code: i32) -> Value {
    let arguments = ["drill", "run", scenario, "--json", "--no-progress"];
    let arguments = [&arguments, options].concat();
    let document = lifeboat.call(&arguments).expect_code(code).json();
    expect_valid("runs", &document);
    assert_eq!(lifeboat.leftovers(), [""; 0]);
    document["runs"][0].clone()
}

/// Runs a built-in drill that has to pass, and checks what all runs have in common.
#[track_caller]
fn run_passing(scenario: &str) -> Value {
    let lifeboat = Lifeboat::new();
    let run = run(&lifeboat, scenario, 0);
    assert_eq!(run["scenario"], scenario);
    assert_eq!(
        (&run["result"], &run["expected"]),
        (&"pass".into(), &"pass".into())
    );
    assert_eq!(run["runtime"], runtime());
    assert!(run["acknowledged"].as_u64().unwrap() >= 2000, "{run}");
    for key in ["duplicated", "altered", "reordered", "unexpected"] {
        assert_eq!(run[key], 0, "{run}");
    }
    let artifacts = entries(run["artifacts"].as_str().unwrap().as_ref());
    for name in ["scenario.toml", "history.jsonl", "result.json", "nodes"] {
        assert!(
            artifacts.iter().any(|file| file == name),
            "{name} is missing: {artifacts:?}"
        );
    }
    run
}

/// Runs a built-in drill that has the expected result, and loses nothing.
#[track_caller]
fn run_without_loss(scenario: &str, result: &str) -> Value {
    let run = run(&Lifeboat::new(), scenario, 0);
    assert_eq!(run["result"], result, "{run}");
    assert_eq!(run["lost"], 0, "{run}");
    run
}

#[test]
fn replica_of_a_lost_follower_is_replaced() {
    let run = run_passing("r3-follower-replaced");
    assert_eq!(run["lost"], 0);
    assert!(run["recovery_seconds"].as_f64().is_some());
}

#[test]
fn three_damaged_replicas_are_salvaged_without_loss() {
    run_without_loss("r3-all-damaged-salvaged", "pass");
}

#[test]
fn replica_of_a_lost_leader_is_replaced() {
    let run = run_passing("r3-leader-replaced");
    assert_eq!(run["lost"], 0);
    assert!(run["recovery_seconds"].as_f64().is_some());
}

#[test]
fn replica_is_not_replaced_before_its_node_is_removed() {
    let run = run_passing("r3-not-removed");
    assert_eq!(run["lost"], 0);
    assert_eq!(run["recovery_seconds"], Value::Null);
}

#[test]
fn replica_is_replaced_when_a_spare_node_joins() {
    let run = run_passing("r3-no-spare");
    assert_eq!(run["lost"], 0);
    assert!(run["recovery_seconds"].as_f64().unwrap() > 10.0);
}

#[test]
fn partitioned_leader_is_succeeded_without_loss() {
    let run = run_passing("r3-leader-cut-off");
    assert_eq!(run["lost"], 0);
    assert!(run["recovery_seconds"].as_f64().unwrap() > 10.0);
}

#[test]
fn single_replica_is_restored_from_a_backup() {
    let run = run_passing("r1-restored-from-backup");
    let recovery_point = run["recovery_point_messages"].as_u64();
    assert!(recovery_point.unwrap() >= 500, "{run}");
    assert!(run["recovery_seconds"].as_f64().is_some());
}

#[test]
fn single_replica_without_a_backup_is_lost() {
    // Its result can be a known failure, so it is not checked here.
    let run = run(&Lifeboat::new(), "r1-without-backup", 0);
    assert!(run["lost"].as_u64().unwrap() >= 2000, "{run}");
    assert_eq!(run["recovery_seconds"], Value::Null);
}

#[test]
#[ignore = "needs root or containers"]
fn replica_on_a_full_disk_recovers_after_a_restart() {
    run_without_loss("r3-disk-full-restarted", "pass");
}

#[test]
#[ignore = "needs root or containers"]
fn server_does_not_start_with_a_read_only_store() {
    run_without_loss("r3-store-read-only", "pass");
}

#[test]
#[ignore = "needs containers"]
fn server_recovers_after_it_ran_out_of_memory() {
    run_without_loss("r3-out-of-memory", "pass");
}

#[test]
fn a_drill_that_the_runtime_does_not_support_is_inconclusive() {
    let options = ["--runtime", "process"];
    let run = run_with(&Lifeboat::new(), "r3-out-of-memory", &options, 11);
    let findings = run["findings"].to_string();
    assert!(findings.contains("not supported here"), "{findings}");
    assert_eq!(run["acknowledged"], 0, "the drill started: {run}");
}

#[test]
fn power_failure_of_all_nodes_loses_unsynced_messages() {
    let run = run_passing("r3-power-loss-all");
    assert!(run["lost"].as_u64().unwrap() >= 1000, "{run}");
}

#[test]
fn backup_is_extracted_into_a_stopped_server() {
    let run = run_passing("r1-extracted-into-stopped-node");
    assert!(run["lost"].as_u64().unwrap() >= 500, "{run}");
}

//! Drills on real servers, with local processes and with containers.
//!
//! They run on the server version in `LIFEBOAT_SERVER_VERSION`, by default on the newest one.

mod access;
mod accounts;
pub(crate) mod apps;
mod changes;
mod clients;
mod core;
mod definition_files;
mod definitions;
mod embedded;
mod explore;
mod faults;
mod init;
mod init_runbooks;
mod lab;
mod lab_clients;
mod later_files;
mod limits;
mod long_histories;
pub(crate) mod matrix;
mod needs_containers;
mod needs_helm;
mod qualify;
mod results;
mod runbooks;
mod scripts;
mod server_config;
mod service;
mod skipped;
mod stdio;
mod workloads;
mod wrappers;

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

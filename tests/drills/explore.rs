//! `drill explore`: random drills on real servers.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::support::{Called, Lifeboat, entries};

const VERSION: &str = "2.15.1";
/// Its first four drills neither scale a stream nor restore one that evicts messages, because the server has
/// defects there. If random drills are drawn in another way, choose such a seed again.
const SEED: &str = "15481";

/// Runs drills without faults. The reduction of a failure would take minutes.
fn explore(lifeboat: &Lifeboat, arguments: &[&str]) -> Called {
    let all = [
        "drill",
        "explore",
        "--server-version",
        VERSION,
        "--mode",
        "no-faults",
        "--jobs",
        "2",
    ];
    lifeboat.call(&[&all, arguments].concat())
}

/// The number of random drills that ended.
fn runs(lifeboat: &Lifeboat) -> u64 {
    let path = lifeboat
        .home
        .path()
        .join("lifeboat-exploration/exploration.json");
    let state: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    state["tallies"][VERSION]["runs"].as_u64().unwrap()
}

#[test]
#[ignore = "slow"]
fn exploration_continues_where_it_ended() {
    let lifeboat = Lifeboat::new();
    let first = explore(&lifeboat, &["--drills", "2", "--seed", SEED]);
    assert!(
        first.stdout.contains("2.15.1: 2 runs, "),
        "{}{}",
        first.stdout,
        first.stderr
    );
    assert_eq!(runs(&lifeboat), 2);
    let limited = ["--drills", "4", "--time-limit", "1h", "--json"];
    let second = explore(&lifeboat, &limited).expect_code(0).json();
    assert_eq!(second["result"], "pass", "{second}");
    assert_eq!(second["ended"], "finished");
    assert_eq!(runs(&lifeboat), 4);
    let merge = [
        "--for",
        "0s",
        "--merge",
        "lifeboat-exploration",
        "--out",
        "all",
    ];
    let all = explore(&lifeboat, &merge);
    assert!(all.stdout.contains("2.15.1: 4 runs, "), "{}", all.stdout);
    let merged_again = explore(&lifeboat, &merge).expect_code(2).stderr;
    assert!(merged_again.contains("already part"), "{merged_again}");
    let report = lifeboat.call(&["report", "all", "--output", "-"]);
    assert!(report.stdout.contains("Random drills"), "{}", report.stdout);
    let other = lifeboat.call(&["drill", "explore"]).expect_code(2).stderr;
    assert!(other.contains("--mode no-faults"), "{other}");
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

fn read(lifeboat: &Lifeboat, name: &str) -> String {
    fs::read_to_string(lifeboat.home.path().join(name)).unwrap()
}

#[test]
fn the_time_limit_ends_the_drawing_and_names_the_missing_drills() {
    let lifeboat = Lifeboat::new();
    let limits = ["--for", "8h", "--drills", "900", "--time-limit", "2s"];
    let reports = ["--junit", "junit.xml", "--markdown", "summary.md"];
    let arguments = [&limits[..], &reports, &["--seed", SEED]].concat();
    let text = explore(&lifeboat, &arguments).expect_code(11).stdout;
    for report in [
        text,
        read(&lifeboat, "junit.xml"),
        read(&lifeboat, "summary.md"),
    ] {
        for part in [
            "stopped at the time limit",
            "of the requested random drills",
            "--drills 900",
        ] {
            assert!(report.contains(part), "{part}: {report}");
        }
    }
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

/// Saves an exploration with a failure that is not reduced yet: on 2.10.26, purged messages return after a kill.
fn save_waiting_failure(lifeboat: &Lifeboat) {
    let step = |name: &str, value: &str| json!({ "name": name, "value": value, "needs": [] });
    let steps = [
        step("purge", "{ stream = \"ORDERS\", keep = 10 }"),
        step("kill_all", "{}"),
    ];
    let failure = json!({
        "schedule": { "nodes": 1, "replicas": 1, "settings": [], "steps": steps, "has_few_messages": true },
        "server": "2.10.26", "findings": ["unexpected"], "texts": ["purged messages returned"],
        "log": [], "artifacts": "runs/first",
    });
    let state = json!({
        "seed": 1, "mode": "strict", "next": 1, "own_runs": 1, "defects": [], "rare": [], "parts": [1],
        "tallies": { "2.10.26": { "runs": 1, "failed": 1, "inconclusive": 0 } }, "waiting": [failure],
    });
    let directory = lifeboat.home.path().join("found");
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("exploration.json"), state.to_string()).unwrap();
}

/// Runs a command, and sends it a signal as soon as it has started a cluster.
async fn interrupt(lifeboat: &Lifeboat, arguments: &[String], signal: Signal) -> Called {
    let mut command = lifeboat.command(arguments);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().unwrap();
    let started = until(Duration::from_secs(60), || async {
        match entries(lifeboat.scratch.path()).is_empty() {
            true => Probe::Pending(String::from("no cluster")),
            false => Probe::Ready(()),
        }
    });
    let started = started.await;
    kill_process(Pid::from_child(&child), signal).unwrap();
    started.unwrap();
    Called::from(child.wait_with_output().unwrap())
}

#[tokio::test]
#[ignore = "slow"]
async fn an_interrupted_reduction_is_reported_and_resumed() {
    let lifeboat = Lifeboat::new();
    save_waiting_failure(&lifeboat);
    let arguments = |command: &str| {
        let command = command.strip_prefix("lifeboat ").unwrap();
        shlex::split(&format!("{command} --json --junit junit.xml")).unwrap()
    };
    let mut command = String::from(
        "lifeboat drill explore --server-version 2.10.26 --drills 1 --reduce-known --out found",
    );
    for signal in [Signal::INT, Signal::TERM] {
        let called = interrupt(&lifeboat, &arguments(&command), signal).await;
        let result = called.expect_code(130).json();
        assert_eq!(result["result"], "inconclusive", "{result}");
        assert_eq!(result["ended"], "interrupted");
        let reductions = &result["unfinished"]["reductions"];
        assert_eq!(reductions.as_array().unwrap().len(), 1, "{result}");
        let junit = read(&lifeboat, "junit.xml");
        assert!(junit.contains("unfinished: reduce a failure"), "{junit}");
        assert_eq!(lifeboat.leftovers(), [""; 0]);
        result["resume"].as_str().unwrap().clone_into(&mut command);
    }
    let report = lifeboat.call(&["report", "found", "--output", "-"]).stdout;
    assert!(report.contains("reduce a failure on 2.10.26"), "{report}");

    let result = lifeboat.call(&arguments(&command)).expect_code(10).json();
    assert_eq!(result["ended"], "finished", "{result}");
    assert_eq!(result["resume"], Value::Null);
    assert_eq!(result["tallies"]["2.10.26"]["runs"], 1);
    let scenario = read(
        &lifeboat,
        result["defects"][0]["scenario"].as_str().unwrap(),
    );
    assert!(scenario.contains("purge = "), "{scenario}");
    comparison_is_reported_and_resumed(&lifeboat);
}

/// Turns the defect into a new one, which is then compared on all versions.
fn comparison_is_reported_and_resumed(lifeboat: &Lifeboat) {
    let path = "found/exploration.json";
    let mut state: Value = serde_json::from_str(&read(lifeboat, path)).unwrap();
    state["defects"][0]["similar_drill"] = Value::Null;
    fs::write(lifeboat.home.path().join(path), state.to_string()).unwrap();
    let compare = |limit: &str| {
        let command = format!(
            "drill explore --server-version 2.10.26,2.12.8 --drills 0 --out found --json --time-limit {limit}"
        );
        let called = lifeboat.call(&shlex::split(&command).unwrap());
        called.expect_code(10).json()
    };
    let stopped = compare("0s");
    let name = &stopped["defects"][0]["name"];
    assert_eq!(stopped["unfinished"]["comparisons"], json!([name]));
    let finished = compare("1h");
    assert_eq!(finished["unfinished"]["comparisons"], json!([]));
    let defect = &finished["defects"][0];
    assert_eq!(defect["rates"]["2.12.8"], json!({ "failed": 0, "runs": 4 }));
    // The search leaves out 2.10.25 if it can't be downloaded.
    let first = defect["first_version"].as_str().unwrap();
    assert!(["2.10.25", "2.10.26"].contains(&first), "{defect}");
}

#[test]
fn a_failure_that_is_too_rare_to_reduce_it_is_no_pass() {
    let lifeboat = Lifeboat::new();
    save_waiting_failure(&lifeboat);
    let path = "found/exploration.json";
    let mut state: Value = serde_json::from_str(&read(&lifeboat, path)).unwrap();
    state["rare"] = std::mem::replace(&mut state["waiting"], json!([]));
    fs::write(lifeboat.home.path().join(path), state.to_string()).unwrap();
    let command = [
        "drill", "explore", "--out", "found", "--for", "0s", "--json",
    ];
    for (limit, code) in [(&["--time-limit", "1h"][..], 11), (&[], 0)] {
        let called = lifeboat.call(&[&command, limit].concat());
        assert_eq!(called.expect_code(code).json()["result"], "inconclusive");
    }
}

//! Runs a case with the program, on real servers.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use lifeboat_check::model::TestResult;
use serde::Deserialize as _;

use super::case::{Case, Driver};
use super::lab;
use super::run::Run;
use crate::drills::apps::rust_app;
use crate::support::{Called, Lifeboat, expect_valid};

/// The commands that scenarios find in their path, each with its Python module. `rust-app` is another one.
///
/// A scenario that named their files would put the paths of one machine into the recordings.
const COMMANDS: [(&str, &str); 3] = [
    ("tool", "lifeboat_tests.generated.tools"),
    ("writer", "lifeboat_tests.generated.writer"),
    ("worker", "lifeboat_tests.apps.worker"),
];

pub(super) fn run(case: &Case) -> Run {
    let lifeboat = Lifeboat::new();
    install_commands(&lifeboat.bin_directory());
    let scenario = write_case(&lifeboat, case);
    let scenario = scenario.to_str().unwrap();
    let called = match &case.driver {
        Driver::Drill => lifeboat.call(&["drill", "run", scenario, "--json", "--no-progress"]),
        Driver::Lab(actions) => lab::run(&lifeboat, scenario, actions),
    };
    let run = read_run(&lifeboat, called);
    match case.driver {
        Driver::Drill => assert_eq!(lifeboat.leftovers(), [""; 0]),
        // Waiting in vain for a stream or consumer that is gone would leave a remark.
        Driver::Lab(_) => assert!(!run.history.contains("last seen"), "{run}"),
    }
    run
}

fn install_commands(directory: &Path) {
    fs::create_dir(directory).unwrap();
    let install = |name: &str, command: &str| {
        let script = format!("#!/bin/sh\nexec {command} \"$@\"\n");
        write_executable(&directory.join(name), &script);
    };
    for (name, module) in COMMANDS {
        install(name, &format!("python3 -m {module}"));
    }
    install("rust-app", &rust_app::command());
}

/// Returns the path of the scenario. Its directory has a space, and is not the working directory.
fn write_case(lifeboat: &Lifeboat, case: &Case) -> PathBuf {
    let directory = lifeboat.home.path().join("our drills");
    fs::create_dir(&directory).unwrap();
    for file in &case.files {
        write_executable(&directory.join(file.name), &file.content);
    }
    let scenario = directory.join("case.toml");
    // The scripts of the table keep their files beside the scenario.
    let text = format!("confine.write = ['.']\n{}", case.scenario);
    fs::write(&scenario, text).unwrap();
    scenario
}

fn write_executable(path: &Path, content: &str) {
    fs::write(path, content).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Reads the output of the program, and checks that its exit code agrees.
fn read_run(lifeboat: &Lifeboat, called: Called) -> Run {
    let document = called.json();
    expect_valid("runs", &document);
    let reported = &document["runs"][0];
    let mut run = Run::deserialize(reported).unwrap();
    let _agreeing = called.expect_code(match run.result {
        TestResult::Pass => 0,
        TestResult::Fail => 10,
        TestResult::Inconclusive => 11,
    });
    let artifacts = reported["artifacts"].as_str().unwrap();
    let history = lifeboat.home.path().join(artifacts).join("history.jsonl");
    run.history = fs::read_to_string(history).unwrap();
    run
}

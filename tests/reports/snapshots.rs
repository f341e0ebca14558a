//! The whole reports of recorded runs. tests/README.md explains how to review a change, and how to record the runs again.

use std::fs;
use std::path::{Path, PathBuf};

use insta::assert_snapshot;
use lifeboat::internal::report::{self, MatrixReport, RunsReport};
use lifeboat_check::checker::Run;
use lifeboat_lab::internal::matrix::Table;
use rstest::rstest;
use serde::de::DeserializeOwned;

use crate::support::{Lifeboat, root};

const RUNS: &str = "tests/fixtures/runs";
/// A report about three streams fits on one screen.
const MAX_LINES: usize = 25;
const SAMPLES: &str = "tests/compat/samples";

fn read_json<T: DeserializeOwned>(path: &Path) -> T {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// The path is relative, so that the reports are the same in every checkout.
fn read_run(directory: PathBuf) -> Run {
    let record = read_json(&directory.join("result.json"));
    Run {
        artifacts: directory,
        ..record
    }
}

fn recorded(name: &str) -> Run {
    read_run(Path::new(RUNS).join(name))
}

fn reports_of(runs: &[Run]) -> String {
    let reports = [
        ("text", RunsReport::of(runs).text()),
        ("Markdown", RunsReport::of(runs).markdown()),
        ("JUnit", RunsReport::of(runs).junit().unwrap()),
    ];
    join(&reports)
}

fn join(reports: &[(&str, String)]) -> String {
    let sections = reports
        .iter()
        .map(|(format, text)| format!("==== {format}\n{}\n", text.trim_end()));
    sections.collect::<Vec<_>>().join("\n")
}

#[rstest]
#[case("passed")]
#[case("wrong-user")]
#[case("failing-script")]
#[case("forgotten-stream")]
#[case("no-backup")]
#[case("too-short")]
fn drill_of_a_runbook(#[case] name: &str) {
    let runs = [recorded(name)];
    assert_snapshot!(name, reports_of(&runs));
    assert!(RunsReport::of(&runs).text().lines().count() <= MAX_LINES);
}

#[test]
fn several_drills() {
    let runs = ["passed", "forgotten-stream", "too-short"].map(recorded);
    assert_snapshot!(reports_of(&runs));
}

#[test]
fn drill_of_a_service() {
    let run = read_run(Path::new(SAMPLES).join("result-5/drill/crash"));
    assert_snapshot!(reports_of(&[run]));
}

#[test]
fn metrics_of_drills() {
    let runs = ["passed", "wrong-user"].map(recorded);
    let metrics = RunsReport::of(&runs).metrics().unwrap();
    // The series of a metric come in any order.
    let mut series: Vec<_> = metrics
        .lines()
        .filter(|line| !line.starts_with('#'))
        .collect();
    series.sort_unstable();
    assert_snapshot!(series.join("\n"));
}

#[test]
fn matrix() {
    let runs = ["passed", "forgotten-stream", "too-short"].map(recorded);
    let table = Table::from_runs(runs.iter().map(|run| ("A runbook.", run)));
    assert_snapshot!(join(&[
        ("text", MatrixReport::of(&table).text()),
        ("Markdown", MatrixReport::of(&table).markdown()),
    ]));
}

#[test]
fn restore_test() {
    let test = read_json(&Path::new(SAMPLES).join("restore-test-2/restore-test/output.json"));
    assert_snapshot!(join(&[
        ("text", report::restore_test_text(&test)),
        ("Markdown", report::restore_test_markdown(&test)),
        ("JUnit", report::restore_test_as_junit(&test).unwrap()),
    ]));
}

/// With `LIFEBOAT_RECORD`, it replaces the recorded results.
#[rstest]
#[ignore = "slow"]
fn recorded_run_repeats(
    #[values(
        "passed",
        "wrong-user",
        "failing-script",
        "forgotten-stream",
        "no-backup",
        "too-short"
    )]
    name: &str,
) {
    let lifeboat = Lifeboat::new();
    let scenario = root().join(RUNS).join(format!("{name}.toml"));
    let output = lifeboat
        .call(&["drill", "run", scenario.to_str().unwrap(), "--json"])
        .json();
    let artifacts = output["runs"][0]["artifacts"].as_str().unwrap();
    let directory = lifeboat.home.path().join(artifacts);
    if std::env::var_os("LIFEBOAT_RECORD").is_some() {
        let result = fs::read_to_string(directory.join("result.json")).unwrap();
        let result = result.replace(artifacts, &format!("lifeboat-runs/{name}"));
        fs::write(Path::new(RUNS).join(name).join("result.json"), result).unwrap();
    }
    assert_eq!(read_run(directory).result(), recorded(name).result());
}

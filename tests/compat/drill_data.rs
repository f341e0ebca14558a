//! Scenarios, artifacts, matrices and track records of earlier releases  open.

use std::fs;
use std::path::{Path, PathBuf};

use lifeboat::history::read_history;
use lifeboat_harness::ServerRequest;
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::{Called, Lifeboat, expect_valid, root};

const FIRST: &str = "1b3dcf3";
const SECOND: &str = "5561f18";

fn sample(release: &str, path: &str) -> PathBuf {
    root().join("tests/compat/samples").join(release).join(path)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

fn read_json(path: &Path) -> Value {
    serde_json::from_str(&read(path)).unwrap()
}

/// Copies a sample into the working directory, under the name of its last component.
fn copy(lifeboat: &Lifeboat, release: &str, path: &str) -> PathBuf {
    fn copy_all(from: &Path, to: &Path) {
        if from.is_file() {
            fs::copy(from, to).unwrap();
            return;
        }
        fs::create_dir(to).unwrap();
        for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
            copy_all(&entry.path(), &to.join(entry.file_name()));
        }
    }
    let from = sample(release, path);
    let to = lifeboat.home.path().join(from.file_name().unwrap());
    copy_all(&from, &to);
    to
}

fn replace_in(path: &Path, from: &str, to: &str) {
    let text = read(path);
    assert!(text.contains(from), "{from} is not in {}", path.display());
    fs::write(path, text.replace(from, to)).unwrap();
}

fn report(lifeboat: &Lifeboat, path: &Path) -> String {
    let called = lifeboat.call(&["report", path.to_str().unwrap(), "-o", "-"]);
    called.expect_code(0).stdout
}

/// Checks that a document has all keys of an earlier one with their values, except for those of the `varying` keys.
#[track_caller]
fn expect_keys(earlier: &Value, current: &Value, varying: &[&str], path: &str) {
    match earlier {
        Value::Object(keys) => {
            for (key, value) in keys {
                let path = format!("{path}.{key}");
                let now = current.get(key);
                let now = now.unwrap_or_else(|| panic!("{path} is missing in {current:#}"));
                if !varying.contains(&key.as_str()) {
                    expect_keys(value, now, varying, &path);
                }
            }
        }
        Value::Array(items) => {
            assert_eq!(current.as_array().unwrap().len(), items.len(), "{path}");
            for (index, item) in items.iter().enumerate() {
                expect_keys(item, &current[index], varying, &format!("{path}.{index}"));
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            assert_eq!(current, earlier, "{path}");
        }
    }
}

#[test]
fn an_old_scenario_is_shown_in_current_words_with_one_note() {
    let lifeboat = Lifeboat::new();
    let [old, current] = [FIRST, SECOND].map(|release| {
        let file = sample(release, "scenarios/every-word.toml");
        let called = lifeboat.call(&["drill", "show", file.to_str().unwrap()]);
        called.expect_code(0)
    });
    let expected = read(&sample(SECOND, "scenarios/every-word.toml"));
    assert_eq!([&old.stdout, &current.stdout], [&expected; 2]);
    assert_eq!(old.stderr.lines().count(), 1, "{}", old.stderr);
    assert!(old.stderr.contains("lifeboat drill show"), "{}", old.stderr);
    assert_eq!(current.stderr, "");
}

#[test]
fn a_built_in_scenario_of_the_first_release_is_valid() {
    let file = sample(FIRST, "scenarios/r3-restored-in-place.toml");
    let called = Lifeboat::new().call(&["drill", "check", file.to_str().unwrap()]);
    assert!(
        called
            .expect_code(0)
            .stdout
            .starts_with("r3-restored-in-place: ")
    );
}

#[test]
fn old_words_in_dotted_keys_mean_the_same() {
    let lifeboat = Lifeboat::new();
    let list = || {
        let called = lifeboat.call(&["drill", "list", "every-word.toml", "--json"]);
        called.expect_code(0).json()
    };
    let file = copy(&lifeboat, FIRST, "scenarios/every-word.toml");
    let inline = list();
    let dotted = "cut.node = \"n1\"\ncut.way = \"out\"";
    replace_in(&file, r#"cut = { node = "n1", way = "out" }"#, dotted);
    assert_eq!(list(), inline);
}

#[test]
fn old_ways_to_name_nodes_are_rewritten() {
    let lifeboat = Lifeboat::new();
    let file = copy(&lifeboat, FIRST, "scenarios/every-word.toml");
    let steps = "not = \"leader of ORDERS\" }\n[[step]]\nadd_node = { as = \"n4\" }\n[[step]]\nkill = { node = \"n4\" }";
    replace_in(&file, "not = \"n1\" }", steps);
    let call = |command| {
        lifeboat
            .call(&["drill", command, "every-word.toml"])
            .expect_code(0)
    };
    let old = call("check").stdout;
    let lines: Vec<_> = old.lines().skip(3).take(4).collect();
    let parts = [
        "the leader of ORDERS",
        "leader-before-step-3",
        "add",
        "kill n4",
    ];
    assert!(
        lines
            .iter()
            .zip(parts)
            .all(|(line, part)| line.contains(part)),
        "{old}"
    );
    fs::write(&file, call("show").stdout).unwrap();
    let current = call("check");
    assert_eq!((current.stdout, &*current.stderr), (old, ""));
}

#[rstest]
#[case::value(r#"way = "out""#, r#"way = "up""#, r#""up""#)]
#[case::after_a_longer_name(r#"not = "n1""#, r#"not = "n9""#, r#""n9""#)]
#[case::after_a_removed_key(r#""none", node = "n3""#, r#""none", node = "n9""#, r#""n9""#)]
#[case::both_names(
    "verdict = \"held\"",
    "result = \"pass\"\nverdict = 'held'",
    "verdict = 'held'"
)]
fn errors_in_old_scenarios_point_at_the_file(
    #[case] from: &str,
    #[case] to: &str,
    #[case] wrong: &str,
) {
    let lifeboat = Lifeboat::new();
    let file = copy(&lifeboat, FIRST, "scenarios/every-word.toml");
    replace_in(&file, from, to);
    let text = read(&file);
    let mut lines = (1..).zip(text.lines());
    let found = lines.find_map(|(number, line)| Some((number, line.find(wrong)? + 1)));
    let (line, column) = found.unwrap();
    let error = lifeboat.call(&["drill", "check", "every-word.toml"]);
    let error = error.expect_code(2).stderr;
    assert!(
        error.contains(&format!("every-word.toml:{line}:{column}: ")),
        "{error}"
    );
}

#[rstest]
#[case(FIRST, "lab-restored", "pass", "nightly")]
#[case(FIRST, "lab-rolled-back", "fail", "lost-suffix")]
#[case(FIRST, "lab-step-failed", "fail", "step-failed")]
#[case(FIRST, "lab-not-run", "inconclusive", "ORDERS has no follower")]
#[case(SECOND, "rolled-back", "fail", "lost-suffix")]
#[case("result-3", "rolled-back", "fail", "lost-suffix")]
#[case("result-3", "restarted", "inconclusive", "changed no stream")]
#[case("result-4", "runbook", "fail", "user restore lacks the permission")]
#[case("history-6", "confined", "inconclusive", "kept it from writing")]
#[case("history-6", "destroyed", "pass", "Destroyed during the recovery")]
#[case("history-7", "hard-link", "inconclusive", "creating a hard link")]
#[case("result-4", "service", "fail", "1 never stored")]
#[case("result-5", "crash", "fail", "acknowledged it before the work")]
#[case("result-6", "failed-work", "pass", "hit each call of an order")]
fn checkers_reach_the_stored_result_of_a_drill(
    #[case] release: &str,
    #[case] drill: &str,
    #[case] result: &str,
    #[case] text: &str,
) {
    let html = report(
        &Lifeboat::new(),
        &sample(release, &format!("drill/{drill}")),
    );
    let server = if drill == "restarted" {
        "2.14.6"
    } else {
        "2.15.1"
    };
    assert!(html.contains(&format!("{drill} on nats-server {server}: {result}")));
    assert!(html.contains(text));
    for problem in ["in the history", "scenario is invalid", "truncated:"] {
        assert!(!html.contains(problem), "{problem}");
    }
}

#[test]
fn a_stored_result_that_differs_from_an_old_history_is_reported() {
    let lifeboat = Lifeboat::new();
    let run = copy(&lifeboat, FIRST, "drill/lab-rolled-back");
    replace_in(&run.join("verdict.json"), "\"lost\": 2", "\"lost\": 7");
    let html = report(&lifeboat, &run);
    assert!(html.contains("lost is 7") && html.contains("but 2 in the history"));
}

/// The sample has a line for each kind of event, outcome and fault, and its counterpart has the same in current words.
#[test]
fn every_old_event_is_read_as_its_current_kind() {
    let [old, current] = [
        (FIRST, "drill/every-event.jsonl"),
        (SECOND, "drill/every-event.jsonl"),
    ]
    .map(|(release, file)| read_history(&sample(release, file)).unwrap());
    assert!(old.len() > 36);
    assert_eq!(old, current);
}

#[test]
fn a_history_of_format_2_is_checked_again_with_its_account() {
    let html = report(&Lifeboat::new(), &sample("format-2", "drill"));
    for kind in ["misconfigured", "consumer-missing", "undeclared"] {
        assert!(html.contains(&format!("<b>{kind}</b>")), "{kind}");
    }
    assert!(!html.contains("in result.json, but"));
}

#[test]
fn a_history_of_format_2_is_checked_again_with_its_scripts_and_application() {
    let html = report(&Lifeboat::new(), &sample("format-2", "own-system"));
    for text in ["<b>app-lost</b>", "from before backup"] {
        assert!(html.contains(text), "{text}");
    }
    assert!(!html.contains("in result.json, but"));
    assert!(!html.contains("the scenario is invalid"));
}

#[test]
fn a_scenario_and_a_matrix_of_format_2_keep_their_known_failure() {
    let lifeboat = Lifeboat::new();
    copy(&lifeboat, "format-2", "changed.toml");
    let checked = lifeboat.call(&["drill", "check", "changed.toml"]);
    assert_eq!(checked.expect_code(0).stderr, "");
    let matrix = copy(&lifeboat, "format-2", "matrix");
    assert!(report(&lifeboat, &matrix).contains("still failing"));
    let merged = lifeboat.call(&["merge", "matrix", "--out", "merged", "--json"]);
    let cell = &merged.expect_code(0).json()["rows"][0]["cells"]["2.15.1"];
    assert_eq!(cell["history"][0]["failed_by"][0], "misconfigured");
}

#[rstest]
#[case("format-3", "unknown")]
#[case("format-4", "machine")]
fn a_partition_shows_its_skipped_drill(#[case] format: &str, #[case] cause: &str) {
    let lifeboat = Lifeboat::new();
    copy(&lifeboat, format, "matrix");
    let merged = lifeboat
        .call(&["merge", "matrix", "--json"])
        .expect_code(11)
        .json();
    assert_eq!(merged["skipped"][0]["scenario"], "r3-out-of-memory");
    assert_eq!(merged["skipped"][0]["cause"], cause);
}

#[test]
fn a_scenario_and_matrices_of_format_4_open() {
    let lifeboat = Lifeboat::new();
    copy(&lifeboat, "format-4", "series.toml");
    let _valid = lifeboat
        .call(&["drill", "check", "series.toml"])
        .expect_code(0);
    for matrix in ["matrix", "unfinished"] {
        assert!(
            report(&lifeboat, &sample("format-4", matrix))
                .contains("r3-out-of-memory on 2.15.1: skipped")
        );
    }
}

#[test]
fn a_history_of_format_4_is_checked_again_with_its_filters() {
    let html = report(&Lifeboat::new(), &sample("format-3", "drill"));
    assert!(html.contains("outside its filters"));
    assert!(!html.contains("in result.json, but"));
}

#[test]
fn an_exploration_of_format_3_opens() {
    let html = report(&Lifeboat::new(), &sample("format-3", "exploration"));
    assert!(html.contains("Random drills"));
}

#[test]
fn a_track_record_of_format_3_keeps_the_release_of_each_run() {
    let lifeboat = Lifeboat::new();
    let record = copy(&lifeboat, "format-3", "track-record.json");
    let older = sample("result-3", "matrix");
    let merge = [
        "maintain",
        "merge",
        older.to_str().unwrap(),
        "--record",
        "track-record.json",
    ];
    let _failed = lifeboat.call(&merge).expect_code(10);
    let record: Value = serde_json::from_str(&read(&record)).unwrap();
    let rows = record["rows"].as_array().unwrap().iter();
    let releases = rows.map(|row| &row["cells"]["2.15.1"]["history"][0]["lifeboat"]);
    let mut versions = Vec::from_iter(releases.map(|release| &release.as_str().unwrap()[..5]));
    versions.sort_unstable();
    assert_eq!(versions, ["0.1.1", "0.1.2"]);
}

#[test]
fn matrix_lines_of_formats_2_and_3_are_merged() {
    let [older, newer] = ["format-2", "result-3"].map(|name| sample(name, "matrix"));
    let (older, newer) = (older.to_str().unwrap(), newer.to_str().unwrap());
    let merged = Lifeboat::new().call(&["maintain", "merge", older, newer, "--json"]);
    let cells = json!({ "rows": [
        { "scenario": "change-omitted", "cells": { "2.15.1": { "failed": 1 } } },
        { "scenario": "rolled-back", "cells": { "2.15.1": { "failed": 1 } } },
    ] });
    let mut merged = merged.expect_code(10).json();
    let rows = merged["rows"].as_array_mut().unwrap();
    rows.sort_by_key(|row| row["scenario"].to_string());
    expect_keys(&cells, &merged, &[], "merged");
}

#[rstest]
#[case("runs", SECOND, "drill")]
#[case("runs", "result-3", "drill")]
#[case("restore-test", SECOND, "restore-test")]
#[case("restore-test", "restore-test-2", "restore-test")]
fn stored_output_fits_the_current_schema(
    #[case] schema: &str,
    #[case] release: &str,
    #[case] directory: &str,
) {
    expect_valid(
        schema,
        &read_json(&sample(release, directory).join("output.json")),
    );
}

#[rstest]
fn a_restore_test_is_reported_with_its_checks(
    #[values(FIRST, SECOND, "restore-test-2")] release: &str,
) {
    let html = report(&Lifeboat::new(), &sample(release, "restore-test/run"));
    let stored = read_json(&sample(release, "restore-test/output.json"));
    let mut checks = stored["checks"].as_array().unwrap().iter();
    let fresh = checks.find(|check| check["name"] == "fresh").unwrap();
    let explanation = fresh.get("means").or(fresh.get("explanation")).unwrap();
    for text in ["ORDERS", "fail", &explanation.as_str().unwrap()[1..30]] {
        assert!(html.contains(text), "{text}");
    }
}

/// The drill fails, so that the output has findings.
#[test]
#[ignore = "slow"]
fn an_old_scenario_runs() {
    let lifeboat = Lifeboat::new();
    copy(&lifeboat, FIRST, "scenarios/rolled-back.toml");
    let arguments = "drill run rolled-back.toml --json";
    let called = lifeboat.call(&arguments.split(' ').collect::<Vec<_>>());
    let called = called.expect_code(10);
    assert_eq!(called.stderr.matches("earlier release").count(), 1);
    let output = called.json();
    expect_valid("runs", &output);
    let run = &output["runs"][0];
    assert_eq!(
        [&run["guarantee"], &run["findings"][0]["kind"]],
        ["restore-r1", "lost-suffix"]
    );
}

#[test]
fn a_lab_starts_with_an_old_scenario() {
    let lifeboat = Lifeboat::new();
    copy(&lifeboat, FIRST, "scenarios/rolled-back.toml");
    let commands = [
        "up --scenario rolled-back.toml",
        "next",
        "status --json",
        "down --json",
    ];
    // The lab ends before anything is checked.
    let [up, next, status, down] = commands.map(|command| {
        lifeboat.call(
            &["lab"]
                .into_iter()
                .chain(command.split(' '))
                .collect::<Vec<_>>(),
        )
    });
    let _started = (up.expect_code(0), next.expect_code(0));
    let status = status.expect_code(0).json();
    assert_eq!(status["steps"][0]["result"], "done");
    assert!(status["planned"].to_string().contains("wait_replicas"));
    // The other steps of the scenario did not run.
    let run = &down.expect_code(11).json()["runs"][0];
    assert_eq!(
        [&run["result"], &run["guarantee"]],
        ["inconclusive", "restore-r1"]
    );
}

#[rstest]
#[ignore = "slow"]
fn an_old_matrix_is_summarized(#[values(FIRST, SECOND)] release: &str) {
    let lifeboat = Lifeboat::new();
    let matrix = copy(&lifeboat, release, "matrix");
    let merge = |options: &[&str]| {
        let called = lifeboat.call(&[&["maintain", "merge", "matrix"], options].concat());
        called.expect_code(10)
    };
    let output = merge(&["--json", "--out", "merged"]).json();
    expect_valid("matrix", &output);
    let varying = [
        "at",
        "recovery_seconds",
        "elapsed_seconds",
        "reason",
        "artifacts",
        "about",
        "drill_digest",
    ];
    expect_keys(
        &read_json(&sample(SECOND, "matrix/matrix.json")),
        &output,
        &varying,
        release,
    );
    // The releases computed different digests. Each run keeps the one that it has stored.
    let lines = read(&sample(release, "matrix/results.jsonl"));
    let first: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    assert_eq!(
        output["rows"][0]["cells"]["2.15.1"]["drill_digest"],
        first["scenario_digest"]
    );

    let merged = lifeboat.home.path().join("merged/matrix.json");
    assert_eq!(read_json(&merged), output);
    let unchanged = merge(&["--against", "merged"]).stdout;
    assert!(
        !unchanged.contains("(new)") && !unchanged.contains("(was"),
        "{unchanged}"
    );
    for path in [matrix, merged] {
        assert!(
            report(&lifeboat, &path).contains("lost-suffix"),
            "{}",
            path.display()
        );
    }
}

#[rstest]
#[case(FIRST, &["offline-extract", "restore-conflict", "lost-suffix", "nats-server#5382"])]
#[case(SECOND, &["lab-rolled-back", "lost-suffix"])]
fn a_track_record_is_reported_in_current_words(#[case] release: &str, #[case] texts: &[&str]) {
    let html = report(
        &Lifeboat::new(),
        &sample(release, "record/track-record.json"),
    );
    for text in texts {
        assert!(html.contains(text), "{text}");
    }
}

#[test]
fn a_run_of_the_first_release_counts_as_another_version_of_its_drill() {
    let lifeboat = Lifeboat::new();
    let results = copy(&lifeboat, SECOND, "matrix").join("results.jsonl");
    replace_in(&results, "\"round\":1", "\"round\":2");
    let first = sample(FIRST, "matrix");
    let merge = [
        "maintain",
        "merge",
        "matrix",
        first.to_str().unwrap(),
        "--json",
    ];
    let rows = &lifeboat.call(&merge).expect_code(10).json()["rows"];
    assert_eq!(rows.as_array().unwrap().len(), 1);
    assert_eq!(rows[0]["cells"]["2.15.1"]["runs"], 1);
}

#[test]
fn an_old_track_record_keeps_its_runs_when_new_ones_are_added() {
    let lifeboat = Lifeboat::new();
    let record = copy(&lifeboat, FIRST, "record/track-record.json");
    // The five runs that passed become runs of the drill in the matrix.
    let run = read_json(&sample(SECOND, "matrix/results.jsonl"));
    let digest = read_json(&record)["rows"][1]["cells"]["2.15.1"]["drill_digest"].to_string();
    replace_in(&record, &digest, &run["scenario_digest"].to_string());
    replace_in(&record, "r3-restored-in-place", "lab-rolled-back");
    copy(&lifeboat, SECOND, "matrix");
    let merge = [
        "maintain",
        "merge",
        "matrix",
        "--record",
        "track-record.json",
    ];
    let _merged = lifeboat.call(&merge).expect_code(10);
    let cells = json!({ "rows": [
        { "scenario": "lab-rolled-back", "cells": { "2.15.1": { "passed": 5, "failed": 1 } } },
        { "guarantee": "offline-extract", "cells": { "2.15.1": { "failed": 5, "lost": { "min": 2557.0 } } } },
    ] });
    expect_keys(&cells, &read_json(&record), &[], "record");
}

/// Runs a matrix on the server of the samples, and makes the stored runs in `file` runs of this machine's binary.
fn continue_matrix(lifeboat: &Lifeboat, file: &Path, arguments: &str) -> Called {
    let mut request = ServerRequest::from_env().unwrap();
    (request.path, request.version) = (None, Some("2.15.1".parse().unwrap()));
    let stored = read_json(&sample(SECOND, "matrix/matrix.json"));
    let stored = stored["servers"][0]["sha256"].as_str().unwrap();
    replace_in(file, stored, &request.locate().unwrap().sha256);
    let command = "drill matrix --server-version 2.15.1 --runtime process --out matrix";
    lifeboat.call(
        &command
            .split(' ')
            .chain(arguments.split(' '))
            .collect::<Vec<_>>(),
    )
}

/// The artifacts are gone, so only the content of the scenario identifies the old run.
#[test]
fn a_resumed_matrix_does_not_repeat_stored_runs() {
    let lifeboat = Lifeboat::new();
    copy(&lifeboat, SECOND, "scenarios/lab-rolled-back.toml");
    let matrix = copy(&lifeboat, SECOND, "matrix");
    fs::remove_dir_all(matrix.join("runs")).unwrap();
    let arguments = "lab-rolled-back.toml --resume --json";
    let resumed =
        continue_matrix(&lifeboat, &matrix.join("results.jsonl"), arguments).expect_code(10);
    assert!(
        resumed.stderr.contains("1 of them done already"),
        "{}",
        resumed.stderr
    );
    assert_eq!(resumed.json()["rows"][0]["cells"]["2.15.1"]["failed"], 1);
}

#[test]
fn recorded_runs_are_not_repeated() {
    let lifeboat = Lifeboat::new();
    copy(&lifeboat, SECOND, "scenarios/lab-rolled-back.toml");
    let record = copy(&lifeboat, SECOND, "record/track-record.json");
    let arguments = "lab-rolled-back.toml --record track-record.json";
    let status = continue_matrix(&lifeboat, &record, arguments)
        .expect_code(0)
        .stderr;
    assert!(status.contains("nothing to run"), "{status}");
}

#[rstest]
#[case::scenario("newer.toml", "format = 7\nsteps = 1", "drill check newer.toml")]
#[case::scenario_of_a_lab("newer.toml", "format = 7", "lab up --scenario newer.toml")]
#[case::history(
    "history.jsonl",
    "{\"format\":8,\"at_us\":1,\"event\":\"ready\"}\n",
    "report ."
)]
#[case::result("result.json", "{\"format\":7}", "report .")]
#[case::restore_test("restore-test.json", "{\"format\":3}", "report .")]
#[case::matrix("matrix.json", "{\"format\":7,\"servers\":[],\"rows\":[]}", "report .")]
#[case::earlier_matrix("matrix.json", "{\"format\":7}", "maintain merge . --against .")]
#[case::record(
    "record.json",
    "{\"format\":7}",
    "maintain merge . --record record.json"
)]
#[case::runs("results.jsonl", "{\"format\":7}\n", "maintain merge .")]
#[case::reported_runs("results.jsonl", "{\"format\":7}\n", "report .")]
#[case::exploration("exploration.json", "{\"format\":7}", "report .")]
#[case::continued_exploration(
    "exploration.json",
    "{\"format\":7}",
    "drill explore --out . --drills 1"
)]
fn a_newer_format_is_unsupported(#[case] file: &str, #[case] content: &str, #[case] command: &str) {
    let lifeboat = Lifeboat::new();
    let path = lifeboat.scenario(file, content);
    let called = lifeboat.call(&command.split(' ').collect::<Vec<_>>());
    let error = called.expect_code(16).stderr;
    let format = match file {
        "history.jsonl" => 8,
        "restore-test.json" => 3,
        _ => 7,
    };
    let unsupported = format!("unsupported format {format}");
    for text in [file, &unsupported, "upgrade Lifeboat"] {
        assert!(error.contains(text), "{error}");
    }
    assert_eq!(read(Path::new(&path)), content);
}

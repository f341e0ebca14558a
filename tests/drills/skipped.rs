//! A drill that was selected, but did not run, shows in the exit code and in every report.

use std::fs;

use serde_json::{Value, json};

use crate::support::{Called, Lifeboat, expect_valid};

/// No machine can run this drill with local processes.
const SKIPPED: &str = "r3-out-of-memory";
const ON_PROCESSES: &str = "--server-version 2.15.1 --runtime process --jobs 1";

fn with_drills() -> Lifeboat {
    let lifeboat = Lifeboat::new();
    // The parent of the command is Lifeboat.
    let interrupt = "{ exec = { command = 'test -e resumed || { kill -INT $PPID; sleep 60; }' } }";
    for (name, servers, step) in [
        ("plain", "*", ""),
        ("outdated", "<1.0", ""),
        ("halted", "*", interrupt),
    ] {
        let text = format!(
            "name = '{name}'\nabout = 'x'\nconfine = false\nservers = '{servers}'\ncluster = {{ nodes = 1 }}\n\
             stream = [{{ name = 'ORDERS', subjects = ['orders.>'] }}]\nexpect = {{ lost = 'nothing' }}\n\
             step = [{{ publish = {{ stream = 'ORDERS', messages = 100 }} }}, {step}]"
        );
        lifeboat.scenario(&format!("{name}.toml"), &text);
    }
    lifeboat
}

#[track_caller]
fn call(lifeboat: &Lifeboat, line: &str, code: i32) -> Called {
    lifeboat
        .call(&Vec::from_iter(line.split(' ')))
        .expect_code(code)
}

#[track_caller]
fn expect_in_files(lifeboat: &Lifeboat, files: &str, expected: &str) {
    for file in files.split(' ') {
        let text = fs::read_to_string(lifeboat.home.path().join(file)).unwrap();
        assert!(text.contains(expected), "{file}: {text}");
    }
}

fn skips(document: &Value) -> Value {
    let drills = document["skipped"].as_array().unwrap().iter();
    drills
        .map(|drill| json!([drill["scenario"], drill["cause"], drill["allowed"]]))
        .collect()
}

#[test]
#[ignore = "slow"]
fn a_matrix_reports_the_drill_that_the_machine_cannot_run() {
    let lifeboat = with_drills();
    let matrix = format!(
        "drill matrix {SKIPPED} plain.toml {ON_PROCESSES} --out m --resume --metrics m.prom"
    );
    for (options, code, element) in [
        ("", 11, "<error"),
        (" --allow-skipped r1-*", 11, "<error"),
        (" --allow-skipped r3-*", 0, "<skipped"),
    ] {
        let text = call(&lifeboat, &format!("{matrix}{options}"), code).stdout;
        assert!(
            text.contains(SKIPPED) && text.contains("1 drill skipped"),
            "{text}"
        );
        let _written = call(&lifeboat, "report m", 0);
        expect_in_files(
            &lifeboat,
            "m/matrix.md m/matrix.json m/junit.xml m/report.html m.prom",
            SKIPPED,
        );
        expect_in_files(&lifeboat, "m/junit.xml", element);
        for merge in ["merge m --json", "maintain merge m --json"] {
            let table = call(&lifeboat, merge, code).json();
            expect_valid("matrix", &table);
            assert_eq!(skips(&table), json!([[SKIPPED, "machine", code == 0]]));
        }
    }
}

#[test]
#[ignore = "slow"]
fn partitions_without_runs_pass_their_skips_on() {
    let lifeboat = with_drills();
    for (part, code) in [(1, 11), (2, 0), (3, 11)] {
        let matrix = format!(
            "drill matrix {SKIPPED} plain.toml outdated.toml {ON_PROCESSES} --partition {part}/3 --out {part}"
        );
        let _ran = call(&lifeboat, &matrix, code);
    }
    expect_in_files(&lifeboat, "1/matrix.md 1/junit.xml", SKIPPED);
    let table = call(&lifeboat, "merge 1 2 3 --json", 11).json();
    assert_eq!(
        skips(&table),
        json!([["outdated", "version", false], [SKIPPED, "machine", false]])
    );
    let _allowed = call(&lifeboat, "merge 1 2 3 --allow-skipped *", 0);
}

#[test]
#[ignore = "slow"]
fn runs_and_controls_report_what_a_pattern_selects_in_vain() {
    let lifeboat = with_drills();
    let drills = format!("r3-out-of-mem* plain.toml {ON_PROCESSES}");
    let run = format!("drill run {drills} --json --junit r.xml --markdown r.md --metrics r.prom");
    let runs = call(&lifeboat, &run, 11).json();
    expect_valid("runs", &runs);
    assert_eq!(skips(&runs), json!([[SKIPPED, "machine", false]]));
    expect_in_files(&lifeboat, "r.xml r.md r.prom", SKIPPED);
    for (command, code) in [
        ("drill run --allow-skipped *", 0),
        ("maintain negative-control", 11),
    ] {
        let text = call(&lifeboat, &format!("{command} {drills}"), code).stdout;
        assert!(text.contains(SKIPPED), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn an_interruption_shows_until_the_matrix_is_resumed() {
    let lifeboat = with_drills();
    let unfinished = json!([["halted", "unfinished", false]]);
    let runs = call(&lifeboat, "drill run halted.toml --json", 130).json();
    assert_eq!(skips(&runs), unfinished);

    let matrix = format!("drill matrix {ON_PROCESSES} --out m --resume plain.toml");
    let _finished = call(&lifeboat, &matrix, 0);
    let _interrupted = call(&lifeboat, &format!("{matrix} halted.toml"), 130);
    assert!(!lifeboat.home.path().join("m/junit.xml").exists());
    let _refused = call(&lifeboat, "merge m", 11);
    let table = call(&lifeboat, "maintain merge m --json --allow-skipped *", 11).json();
    assert_eq!(skips(&table), unfinished);
    assert!(
        call(&lifeboat, "report m --output -", 0)
            .stdout
            .contains("halted on 2.15.1: skipped")
    );

    lifeboat.scenario("resumed", "");
    let table = call(&lifeboat, &format!("{matrix} halted.toml --json"), 0).json();
    assert_eq!(skips(&table), json!([]));
}

#[test]
fn an_exploration_without_time_for_its_drills_is_inconclusive() {
    let text = call(
        &Lifeboat::new(),
        "drill explore --server-version 2.15.1 --drills 5 --for 0s",
        11,
    )
    .stdout;
    assert!(text.contains("run 5 of the requested"), "{text}");
}

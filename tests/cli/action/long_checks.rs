//! The jobs of the scheduled workflow, and the merge of their partitions.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::{Called, Lifeboat, root};

/// Saves two short drills on a single server.
fn with_drills() -> Lifeboat {
    let lifeboat = Lifeboat::new();
    for name in ["one", "two"] {
        let text = format!(
            "name = \"{name}\"\nguarantee = \"replica-repair\"\nabout = \"x\"\n[cluster]\nnodes = 1\n\
             [[stream]]\nname = \"ORDERS\"\nsubjects = [\"orders.>\"]\nreplicas = 1\n\
             [[step]]\npublish = {{ stream = \"ORDERS\", messages = 100 }}\n\
             [expect]\nlost = \"nothing\"\n"
        );
        lifeboat.scenario(&format!("{name}.toml"), &text);
    }
    lifeboat
}

/// Runs `.ci/long` with three partitions, of which the last is empty.
fn long(lifeboat: &Lifeboat, arguments: &[&str], variables: &[(&str, &str)]) -> Called {
    let mut command = Command::new(root().join(".ci/long"));
    command.args(arguments).envs([
        ("LIFEBOAT", env!("CARGO_BIN_EXE_lifeboat")),
        ("SUITES", "catalog"),
        ("SERVER_VERSIONS", "2.15.1"),
        ("DRILLS", "*.toml"),
        ("PARTITIONS", "3"),
        ("RESULTS", "."),
    ]);
    command.envs(variables.iter().copied());
    Called::from(lifeboat.settle(&mut command).output().unwrap())
}

fn run_all_jobs(lifeboat: &Lifeboat) {
    let jobs = long(lifeboat, &["jobs"], &[]).expect_code(0).stdout;
    assert_eq!(jobs, "catalog-1\ncatalog-2\ncatalog-3\n");
    for job in jobs.lines() {
        let _ran = long(lifeboat, &["run", job], &[]).expect_code(0);
    }
}

#[test]
#[ignore = "slow"]
fn the_workflow_passes_only_with_the_results_of_all_jobs() {
    let lifeboat = with_drills();
    let home = lifeboat.home.path();
    run_all_jobs(&lifeboat);
    let summary = long(&lifeboat, &["merge"], &[]).expect_code(0).stdout;
    for part in [
        "Long checks: pass",
        "2 runs in 3 partitions",
        "| one ",
        "| two ",
    ] {
        assert!(summary.contains(part), "{part}: {summary}");
    }
    assert!(home.join("merged/report.html").exists());

    let more = [("SUITES", "catalog fuzz")];
    let summary = long(&lifeboat, &["merge"], &more).expect_code(1).stdout;
    assert!(summary.contains("| fuzz-tar | **no result**"), "{summary}");

    // Its exit code alone does not make a job pass.
    fs::remove_file(home.join("catalog-2/results.jsonl")).unwrap();
    let summary = long(&lifeboat, &["merge"], &[]).expect_code(1).stdout;
    assert!(summary.contains("Long checks: fail"), "{summary}");
    assert!(!home.join("merged/junit.xml").exists());

    let unknown = [("DRILLS", "no-such-drill")];
    let _failed = long(&lifeboat, &["run", "catalog-2"], &unknown).expect_code(2);
    let summary = long(&lifeboat, &["merge"], &[]).expect_code(1).stdout;
    assert!(
        summary.contains("| catalog-2 | **exit code 2**"),
        "{summary}"
    );
    let typo = long(&lifeboat, &["jobs"], &[("SUITES", "catalog fuz")]);
    assert!(typo.expect_code(2).stderr.contains("unknown suite 'fuz'"));
}

#[track_caller]
fn expect_no_merge(lifeboat: &Lifeboat, directories: &str, code: i32, reason: &str) {
    let arguments = shlex::split(&format!("merge {directories} --out all")).unwrap();
    let error = lifeboat.call(&arguments).expect_code(code).stderr;
    assert!(error.contains(reason), "{directories}: {error}");
    assert!(!lifeboat.home.path().join("all").exists());
}

/// Changes or deletes a file while a check runs.
fn with_change(path: &Path, change: fn(&str) -> Option<String>, check: impl FnOnce()) {
    let original = fs::read_to_string(path).unwrap();
    match change(&original) {
        Some(changed) => fs::write(path, changed).unwrap(),
        None => fs::remove_file(path).unwrap(),
    }
    check();
    fs::write(path, original).unwrap();
}

#[test]
#[ignore = "slow"]
fn missing_repeated_foreign_and_damaged_partitions_are_not_merged() {
    const ALL: &str = "catalog-1 catalog-2 catalog-3";
    type Change = fn(&str) -> Option<String>;
    let lifeboat = with_drills();
    run_all_jobs(&lifeboat);
    let other = [("RESULTS", "other"), ("DRILLS", "two.toml one.toml")];
    let _ran = long(&lifeboat, &["run", "catalog-3"], &other).expect_code(0);
    for (directories, code, reason) in [
        ("catalog-2", 11, "missing 2 of 3 partitions: 1/3, 3/3"),
        ("catalog-1 catalog-2 lost", 11, "lost does not exist"),
        (&format!("{ALL} catalog-1"), 2, "are both partition 1/3"),
        ("catalog-1 catalog-2 other/catalog-3", 2, "their order"),
        ("catalog-1/results.jsonl", 2, "is a file"),
    ] {
        expect_no_merge(&lifeboat, directories, code, reason);
    }
    let (results, partition) = ("results.jsonl", "partition.json");
    let changes: [(&str, Change, i32); 8] = [
        (results, |_| None, 13),
        (results, |text| Some(text.trim_end().to_owned()), 13),
        (results, |text| Some(text.repeat(2)), 13),
        (results, |text| Some(text.replace("pass", "fail")), 13),
        (partition, |_| None, 11),
        (partition, |text| Some(text[..40].to_owned()), 13),
        (
            partition,
            |text| Some(text.replace("\"partitions\":3", "\"partitions\":2")),
            13,
        ),
        (partition, |_| Some(String::from("{\"format\":99}")), 16),
    ];
    let first = lifeboat.home.path().join("catalog-1");
    for (file, change, code) in changes {
        with_change(&first.join(file), change, || {
            expect_no_merge(&lifeboat, ALL, code, file);
        });
    }
    let with_crlf: Change = |text| Some(text.replace('\n', "\r\n"));
    with_change(&first.join(results), with_crlf, || {
        let merge = ["merge", "catalog-3", "catalog-2", "catalog-1", "--json"];
        let table = lifeboat.call(&merge).expect_code(0).json();
        assert_eq!(table["rows"].as_array().unwrap().len(), 2, "{table}");
    });
}

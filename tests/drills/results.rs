//! How drills are judged: which runs pass, fail or are inconclusive, and how they are reported. This does not depend on
//! the runtime.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;

use super::{run, run_passing, run_with, run_without_loss};
use crate::support::{Called, Lifeboat, entries, root};

/// The text of a core scenario after replacements.
fn changed(name: &str, replacements: &[(&str, &str)]) -> String {
    let path = root().join(format!("scenarios/core/{name}.toml"));
    let mut text = fs::read_to_string(path).unwrap();
    for (from, to) in replacements {
        assert!(text.contains(from), "{from}");
        text = text.replace(from, to);
    }
    text
}

fn kinds(run: &Value) -> Vec<&str> {
    let findings = run["findings"].as_array().unwrap();
    let kinds = findings.iter().map(|finding| finding["kind"].as_str());
    kinds.map(Option::unwrap).collect()
}

#[test]
#[ignore = "slow"]
fn three_damaged_replicas_are_salvaged_without_loss() {
    run_without_loss("r3-all-damaged-salvaged", "pass");
}

#[test]
#[ignore = "slow"]
fn backup_is_extracted_into_a_stopped_server() {
    let run = run_passing("r1-extracted-into-stopped-node");
    assert!(run["lost"].as_u64().unwrap() >= 500, "{run}");
}

#[test]
#[ignore = "slow"]
fn flipped_bit_on_a_follower_is_found() {
    let run = run_without_loss("r3-flipped-bit-follower", "fail");
    assert_eq!(run["as_expected"], true, "{run}");
    let kinds = kinds(&run);
    assert!(kinds.contains(&"replica-incomplete"), "{run}");
    assert!(kinds.contains(&"damaged"), "{run}");
}

/// Runs a built-in drill on a version that is known to fail it.
fn run_known_failure(lifeboat: &Lifeboat, drill: &str) -> Value {
    let run = run_with(lifeboat, drill, &["--server-version", "2.15.1"], 0);
    assert_eq!(run["result"], "fail", "{run}");
    run
}

#[test]
#[ignore = "slow"]
fn hung_server_fails_the_drill_and_its_stacks_are_saved() {
    let lifeboat = Lifeboat::new();
    let run = run_known_failure(&lifeboat, "r1-subject-limit-compacted");
    assert!(kinds(&run).contains(&"server-hung"), "{run}");
    let stacks = format!("{}/stacks-n1.txt", run["artifacts"].as_str().unwrap());
    assert!(fs::read_to_string(stacks).unwrap().contains("storeRawMsg"));
}

#[test]
fn stream_that_a_server_deletes_at_its_start_is_lost() {
    let run = run_known_failure(&Lifeboat::new(), "r1-encrypted-killed-at-new-block");
    assert_eq!(run["lost"], run["acknowledged"], "{run}");
}

#[test]
#[ignore = "slow"]
fn deleted_messages_are_not_lost_messages() {
    let run = run_passing("purge-and-delete");
    assert!(run["removed"].as_u64().unwrap() >= 1500, "{run}");
    assert_eq!(run["lost"], 0, "{run}");
}

#[test]
#[ignore = "slow"]
fn evicted_messages_are_not_lost_messages() {
    let run = run_passing("r3-limited-leader-replaced");
    assert!(run["evicted"].as_u64().unwrap() >= 1000, "{run}");
    assert_eq!(run["lost"], 0, "{run}");
}

/// Their messages can't be read from disk.
#[test]
#[ignore = "slow"]
fn streams_in_memory_and_encrypted_streams_are_checked() {
    for scenario in [
        "r3-in-memory-leader-replaced",
        "r3-encrypted-leader-replaced",
    ] {
        let run = run_passing(scenario);
        assert_eq!(
            (&run["lost"], &run["unread_streams"]),
            (&0.into(), &0.into())
        );
    }
}

#[test]
#[ignore = "slow"]
fn partitioned_replica_is_not_complete() {
    let lifeboat = Lifeboat::new();
    let pause = "run = \"200ms\"";
    // Without published messages, all replicas are equal, also the partitioned one.
    let text = changed(
        "r3-leader-cut-off",
        &[
            ("publish = { stream = \"ORDERS\", messages = 2000 }", pause),
            ("heal = {}", pause),
            (
                "expect_rejection = { node = \"minority\", stream = \"ORDERS\", for = \"10s\" }",
                pause,
            ),
            ("publish = { stream = \"ORDERS\", messages = 500 }", pause),
            ("within = \"150s\"", "within = \"10s\""),
        ],
    );
    let scenario = lifeboat.scenario("never-healed.toml", &text);
    let run = run(&lifeboat, &scenario, 10);
    let findings = run["findings"].to_string();
    assert!(findings.contains("2 of 3 replicas are reachable"), "{run}");
    assert_eq!(run["recovery_seconds"], Value::Null, "{run}");
}

#[test]
#[ignore = "slow"]
fn drill_fails_if_its_fault_has_no_effect() {
    let lifeboat = Lifeboat::new();
    let text = changed(
        "r3-leader-cut-off",
        &[
            (
                "partition = { node = \"leader of ORDERS\", as = \"minority\" }",
                "latency = { node = \"leader of ORDERS\", as = \"minority\", by = \"1ms\" }",
            ),
            ("30s\" }", "3s\" }"),
        ],
    );
    let scenario = lifeboat.scenario("not-partitioned.toml", &text);
    let run = run(&lifeboat, &scenario, 10);
    assert!(kinds(&run).contains(&"step-failed"), "{run}");
}

#[test]
#[ignore = "slow"]
fn drill_fails_if_a_request_succeeds_that_has_to_fail() {
    let lifeboat = Lifeboat::new();
    let text = changed(
        "r1-restored-from-backup",
        &[(
            "peer_remove = { node = \"victim\" }",
            "peer_remove = { node = \"victim\", fails = true }",
        )],
    );
    let scenario = lifeboat.scenario("not-rejected.toml", &text);
    let run = run(&lifeboat, &scenario, 10);
    assert!(
        run["findings"].to_string().contains("it succeeded"),
        "{run}"
    );
}

#[test]
#[ignore = "slow"]
fn unexpected_loss_fails_the_drill_and_keeps_the_stores() {
    let lifeboat = Lifeboat::new();
    let text = changed("r1-without-backup", &[("before-fault", "nothing")]);
    let scenario = lifeboat.scenario("losing.toml", &text);
    let run = run(&lifeboat, &scenario, 10);
    assert_eq!(run["result"], "fail");
    assert!(kinds(&run).contains(&"lost-prefix"), "{run}");
    let artifacts = run["artifacts"].as_str().unwrap();
    assert!(entries(artifacts.as_ref()).contains(&String::from("stores")));
}

#[test]
#[ignore = "slow"]
fn missing_loss_fails_a_drill_that_expects_one() {
    let lifeboat = Lifeboat::new();
    let text = changed(
        "r1-without-backup",
        &[
            ("wipe = true", "wipe = false"),
            (
                "peer_remove = { node = \"victim\" }",
                "start = { node = \"victim\" }",
            ),
        ],
    );
    let scenario = lifeboat.scenario("not-wiped.toml", &text);
    let run = run(&lifeboat, &scenario, 10);
    assert_eq!(run["lost"], 0, "{run}");
    assert!(kinds(&run).contains(&"unexpected"), "{run}");
}

#[test]
#[ignore = "slow"]
fn known_failure_is_expected_until_it_is_fixed() {
    let lifeboat = Lifeboat::new();
    let known =
        "\n[[expect.known]]\nserver = \">=2.10\"\nresult = \"fail\"\nbecause = \"a test\"\n";
    let failing = changed("r1-restored-from-backup", &[("after-backup", "nothing")]) + known;
    let scenario = lifeboat.scenario("known.toml", &failing);
    let failed = run(&lifeboat, &scenario, 0);
    assert_eq!(
        (&failed["result"], &failed["because"]),
        (&"fail".into(), &"a test".into())
    );

    let passing = changed("r1-restored-from-backup", &[]) + known;
    let scenario = lifeboat.scenario("fixed.toml", &passing);
    let passed = run(&lifeboat, &scenario, 10);
    assert_eq!(
        (&passed["result"], &passed["as_expected"]),
        (&"pass".into(), &false.into())
    );
}

#[test]
fn drill_is_inconclusive_if_servers_do_not_start() {
    let lifeboat = Lifeboat::new();
    let server = lifeboat.home.path().join("nats-server-v2.15.1");
    let script = "#!/bin/sh\n[ \"$1\" = --version ] && echo nats-server: v2.15.1 && exit 0\necho no luck\nexit 3\n";
    fs::write(&server, script).unwrap();
    fs::set_permissions(&server, fs::Permissions::from_mode(0o755)).unwrap();
    let server = server.to_str().unwrap();
    let arguments = [
        "drill",
        "run",
        "r3-no-spare",
        "--json",
        "--server-binary",
        server,
    ];
    let mut command = lifeboat.command(&arguments);
    command.env_remove("LIFEBOAT_SERVER_VERSION");
    let output = command.env("LIFEBOAT_RUNTIME", "process").output();
    let run = Called::from(output.unwrap()).expect_code(11).json()["runs"][0].clone();
    assert_eq!(run["result"], "inconclusive");
    assert!(run["findings"].to_string().contains("no luck"), "{run}");
}

#[test]
#[ignore = "slow"]
fn reports_are_written_in_all_formats() {
    let lifeboat = Lifeboat::new();
    let run = ["drill", "run", "r1-without-backup", "--no-progress"];
    let reports = [
        "--junit",
        "junit.xml",
        "--markdown",
        "summary.md",
        "--metrics",
        "run.prom",
    ];
    let summary = lifeboat
        .call(&[&run[..], &reports].concat())
        .expect_code(0)
        .stdout;
    assert!(
        summary.starts_with("The drill r1-without-backup "),
        "{summary}"
    );
    for (file, text) in [
        (
            "junit.xml",
            "tests=\"1\" skipped=\"0\" failures=\"0\" errors=\"0\"",
        ),
        ("summary.md", "1 of 1 as expected"),
        ("summary.md", "| r1-without-backup "),
        (
            "run.prom",
            "lifeboat_drill_lost_messages{drill=\"r1-without-backup\"",
        ),
    ] {
        let report = fs::read_to_string(lifeboat.home.path().join(file)).unwrap();
        assert!(report.contains(text), "{report}");
    }
    let missing = ["drill", "run", "--metrics", "no/such/directory/run.prom"];
    let error = lifeboat.call(&missing).expect_code(2).stderr;
    assert!(error.contains("no/such/directory"), "{error}");
}

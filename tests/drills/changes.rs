//! Planned changes, refused requests, and the cluster that a drill leaves.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{run, run_with, run_without_loss};
use crate::support::Lifeboat;

fn scenario(lifeboat: &Lifeboat, body: &str) -> String {
    let head = "name = 'change'\nabout = 'A change.'\nworkload = { rate = 0 }\nexpect = { lost = 'nothing' }";
    lifeboat.scenario("change.toml", &format!("{head}\n{body}"))
}

fn artifacts(run: &Value) -> &Path {
    Path::new(run["artifacts"].as_str().unwrap())
}

#[rstest::rstest]
#[case("r3-all-machines-replaced")]
#[case("r3-moved-by-placement")]
#[case("single-server-grows")]
#[ignore = "slow"]
fn clients_follow_a_planned_change(#[case] drill: &str) {
    run_without_loss(drill, "pass");
}

#[rstest::rstest]
#[case("2.15.1")]
#[ignore = "slow"]
#[case("2.14.6")]
fn an_evacuated_node_can_be_lost(#[case] version: &str) {
    let lifeboat = Lifeboat::new();
    let body = r#"
        stream = [{ name = "S", subjects = ["s"], nodes = ["n1"], consumers = ["reader"] }]
        step = [{ publish = { stream = "S", messages = 200 } }, { evacuate = "n1" }, { kill = { node = "n1", wipe = true } }]"#;
    let run = run_with(
        &lifeboat,
        &scenario(&lifeboat, body),
        &["--server-version", version],
        0,
    );
    assert_eq!(run["result"], "pass", "{run}");
    assert!(!artifacts(&run).join("monitoring").exists());
}

#[test]
#[ignore = "slow"]
fn unhealthy_servers_fail_a_drill_and_their_state_is_kept() {
    let lifeboat = Lifeboat::new();
    let options = ["--server-version", "2.12.8", "--fail-on-known"];
    let run = run_with(&lifeboat, "nats-8123-rejected-consumer", &options, 10);
    let finding = run["findings"][0]["text"].as_str().unwrap();
    assert!(
        finding.contains("is unhealthy at the end") && finding.contains("late"),
        "{run}"
    );

    for (endpoint, text) in [("jsz", "JOBS"), ("raftz", "_meta_"), ("healthz", "status")] {
        let response =
            fs::read_to_string(artifacts(&run).join(format!("monitoring/n1-{endpoint}.json")))
                .unwrap();
        assert!(response.contains(text), "{response}");
    }
}

#[test]
#[ignore = "slow"]
fn a_redeclaration_reaches_the_meta_group_while_the_stream_is_away() {
    let options = ["--server-version", "2.14.4", "--fail-on-known"];
    let drill = "nats-8449-redeclared-while-away";
    let run = run_with(&Lifeboat::new(), drill, &options, 10);
    assert_eq!(run["lost"], 200, "{run}");
}

#[test]
fn a_result_names_the_versions_that_ran() {
    let lifeboat = Lifeboat::new();
    let body = r#"
        cluster = { nodes = 1, node_servers = { n1 = "2.12.8" } }
        stream = [{ name = "S", subjects = ["s"] }]
        step = [{ publish = { stream = "S", messages = 100 } }, { upgrade = { node = "n1", to = "2.14.6" } }]"#;
    assert_eq!(
        run(&lifeboat, &scenario(&lifeboat, body), 0)["servers"],
        json!(["2.12.8", "2.14.6"])
    );
}

const LOCKED: &str = r#"
    cluster = { nodes = 1 }
    stream = [
        { name = "S", subjects = ["s"], consumers = ["reader"], config = { deny_purge = true, deny_delete = true, max_consumers = 1 } },
        { name = "INVALID", subjects = ["t"], config = { deny_purge = true, allow_rollup_hdrs = true } },
    ]
    step = [
        { publish = { stream = "S", messages = 100 } },
        { create_stream = { stream = "INVALID", fails = true } },"#;

#[test]
fn an_expected_refusal_changes_nothing() {
    let lifeboat = Lifeboat::new();
    let steps = r#"
        { purge = { stream = "S", fails = true } },
        { delete_messages = { stream = "S", every = 2, fails = true } },
        { create_consumer = { stream = "S", consumer = "second", fails = true } },
        { update_consumer = { stream = "S", consumer = "reader", config = { ack_policy = "all" }, fails = true } },
        { delete_consumer = { stream = "S", consumer = "absent", fails = true } },"#;
    let run = run(
        &lifeboat,
        &scenario(&lifeboat, &format!("{LOCKED}{steps}]")),
        0,
    );
    assert_eq!(
        (&run["findings"], &run["removed"]),
        (&json!([]), &json!(0)),
        "{run}"
    );
}

#[rstest::rstest]
#[case(r#"purge = "S""#, "purge not permitted")]
#[case(
    r#"delete_messages = { stream = "S", every = 2 }"#,
    "delete not permitted"
)]
#[case(r#"update_consumer = { stream = "S", consumer = "reader", config = { description = "x" }, fails = true }"#, "have to reject it")]
fn an_unexpected_response_fails_its_step(#[case] step: &str, #[case] text: &str) {
    let lifeboat = Lifeboat::new();
    let findings = run(
        &lifeboat,
        &scenario(&lifeboat, &format!("{LOCKED}{{ {step} }}]")),
        10,
    )["findings"]
        .to_string();
    assert!(
        findings.contains(text) && !findings.contains("waited"),
        "{findings}"
    );
}

//! What a restore meets on its target: surviving copies and upstreams, MQTT state, store limits and `max_payload`.

use std::path::Path;

use lifeboat_harness::{Cluster, parse_version};
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TestContext};

const MIB: u64 = 1 << 20;

/// Returns a list of sentences of a plan or a summary.
fn texts(document: &Value, key: &str) -> Vec<String> {
    serde_json::from_value(document[key].clone()).unwrap()
}

/// Plans the restore of a stream, and checks the exit code.
#[track_caller]
fn plan(context: &TestContext, backup: &Path, options: &[&str], code: i32) -> Value {
    let options = [&["--dry-run", "--json"], options].concat();
    let called = context.call_restore(backup, &options);
    called.expect_code(code).json()
}

/// Checks that there is one text for each part, in this order.
#[track_caller]
fn expect(texts: &[String], parts: &[&str]) {
    assert_eq!(texts.len(), parts.len(), "{texts:#?}");
    for (text, part) in texts.iter().zip(parts) {
        assert!(text.contains(part), "{part}: {texts:#?}");
    }
}

/// Creates `ORDERS` with ten messages, and copies of it. `IDLE` copies none of them.
async fn start_with_copies(version: &str) -> TestContext {
    let context = TestContext::start_version(1, version).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    let mirror = json!({ "subjects": [], "mirror": { "name": STREAM } });
    let idle = json!({ "sources": [{ "name": STREAM, "filter_subject": "ORDERS.other" }] });
    let collected = json!({ "sources": [{ "name": STREAM }] });
    for (name, fields) in [("STANDBY", mirror), ("IDLE", idle), ("ALL", collected)] {
        context.create_stream(name, 1, &fields).await;
    }
    publish_and_copy(&context, 10, 10).await;
    context
}

async fn publish_and_copy(context: &TestContext, count: u64, total: u64) {
    context.publish_bulk(STREAM, count, 10).await;
    context.wait_messages("STANDBY", total).await;
    context.wait_messages("ALL", total).await;
}

#[rstest]
#[ignore = "slow"]
#[case(
    "2.12.8",
    &[],
    "ALL has sourced it up to sequence 15, but the restored stream ends at 10"
)]
#[case(
    "2.15.1",
    &["ALL sources it, and will copy up to 10 messages a second time"],
    "ALL sources it, and will copy up to 10 messages a second time"
)]
#[tokio::test]
async fn names_the_surviving_copies_that_are_harmed(
    #[case] version: &str,
    #[case] if_level: &[&str],
    #[case] if_ahead: &str,
) {
    let context = start_with_copies(version).await;
    let account = context.path("account");
    let (backup, account) = (account.join(STREAM), account.to_str().unwrap());
    let _ = context.call(&["backup", "account", account]).expect_code(0);
    let replace = ["--if-exists", "replace"];
    let code = if if_level.is_empty() { 0 } else { 15 };
    let level = plan(&context, &backup, &replace, code);
    expect(&texts(&level, "obstacles"), if_level);

    publish_and_copy(&context, 5, 15).await;
    // The copies' own messages hide the last one from the source.
    context.publish_bulk("ALL", 3, 10).await;
    let all = ["restore", "account", account, "--dry-run", "--json"];
    let all = context.call(&[&all[..], &replace].concat());
    for stream in all.expect_code(0).json()["streams"].as_array().unwrap() {
        let note = (stream["stream"] != "IDLE").then_some("is ahead of the backup");
        expect(&texts(stream, "notes"), note.as_slice());
    }

    context.delete_stream(STREAM).await;
    let refused = plan(&context, &backup, &[], 15);
    let mirror = "STANDBY is at sequence 15, but the restored stream ends at 10";
    expect(&texts(&refused, "obstacles"), &[mirror, if_ahead]);
}

#[tokio::test]
async fn a_repeated_restore_names_the_copies_of_a_skipped_stream_again() {
    let context = start_with_copies("2.15.1").await;
    for name in ["ALL", "IDLE"] {
        context.delete_stream(name).await;
    }
    let account = context.path("account");
    let account = account.to_str().unwrap();
    let _ = context.call(&["backup", "account", account]).expect_code(0);
    let restore = [
        "restore",
        "account",
        account,
        "--if-exists",
        "skip",
        "--json",
    ];

    context.publish_bulk(STREAM, 5, 10).await;
    context.wait_messages("STANDBY", 15).await;
    let _ = context.call(&restore).expect_code(0);

    context.delete_stream(STREAM).await;
    let allowed = [&restore[..], &["--allow", "harmed-copies"]].concat();
    let _ = context.call(&allowed).expect_code(0);
    let repeated = context.call(&restore).expect_code(12).json().to_string();
    assert!(
        repeated.contains("STANDBY is ahead of its upstream"),
        "{repeated}"
    );
}

#[tokio::test]
async fn names_the_surviving_upstream_of_a_restored_copy_that_is_ahead() {
    let context = start_with_copies("2.15.1").await;
    let mut backups = Vec::new();
    for copy in ["STANDBY", "ALL"] {
        let backup = context.back_up(copy, copy).await.directory;
        context.delete_stream(copy).await;
        expect(&texts(&plan(&context, &backup, &[], 0), "notes"), &[]);
        backups.push(backup);
    }
    context.delete_stream(STREAM).await;
    for backup in &backups {
        let absent = "that stream does not exist; restore it before clients create it";
        expect(&texts(&plan(&context, backup, &[], 0), "notes"), &[absent]);
    }
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 4, 10).await;
    let moved = r#"sources=[{"name":"ORDERS","filter_subject":"ORDERS.>"}]"#;
    plan(&context, &backups[1], &["--set", moved], 0);
    for backup in backups {
        let ahead = "ORDERS up to sequence 10, but that stream ends at 4, so it will not receive the next 6";
        expect(
            &texts(&plan(&context, &backup, &[], 12), "missing"),
            &[ahead],
        );
    }
}

#[tokio::test]
async fn an_emptied_mirror_without_a_manifest_does_not_fit_a_new_upstream() {
    let context = start_with_copies("2.15.1").await;
    (context.api("STREAM.PURGE.STANDBY", &json!({})).await).unwrap();
    let backup = context.path("backup");
    let save = ["backup", "stream", "STANDBY", backup.to_str().unwrap()];
    let _ = context.call(&save).expect_code(0);
    std::fs::remove_file(backup.join("lifeboat.json")).unwrap();
    context.delete_stream("STANDBY").await;
    plan(&context, &backup, &[], 0);
    context.delete_stream(STREAM).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 20, 10).await;
    let missing = texts(&plan(&context, &backup, &[], 12), "missing");
    expect(&missing, &["it has copied ORDERS up to sequence 10"]);
}

#[tokio::test]
async fn asks_for_a_restart_only_if_a_server_may_have_mqtt_state() {
    const RETAINED: &str = "$MQTT_rmsgs";
    let context = TestContext::start(1).await;
    context.create_stream(RETAINED, 1, &json!({})).await;
    let backup = context.back_up(RETAINED, "backup").await.directory;
    let replaced = plan(&context, &backup, &["--if-exists", "replace"], 0);
    expect(&texts(&replaced, "notes"), &["restart"]);
    context.delete_stream(RETAINED).await;
    expect(&texts(&plan(&context, &backup, &[], 0), "notes"), &[]);
}

#[rstest]
#[case::one_node(1)]
#[ignore = "slow"]
#[case::three_nodes(3)]
#[tokio::test]
async fn refuses_streams_that_exceed_the_store_limit_of_the_servers(#[case] nodes: usize) {
    let source = TestContext::start(1).await;
    for name in ["A", "B"] {
        let fields = json!({ "max_bytes": 3 * MIB });
        source.create_stream(name, 1, &fields).await;
    }
    source.create_stream(STREAM, 1, &json!({})).await;
    source.publish_bulk(STREAM, 10, 500_000).await;
    let account = source.path("account");
    let path = account.to_str().unwrap();
    let _ = source.call(&["backup", "account", path]).expect_code(0);

    let builder = Cluster::builder().nodes(nodes);
    let target = TestContext::launch(builder.storage_limits(4 * MIB, MIB)).await;
    let replicas = nodes.to_string();
    let all = ["restore", "account", path, "--dry-run", "--json"];
    let all = target.call(&[&all[..], &["--replicas", &replicas]].concat());
    let all = all.expect_code(15).json();
    let too_large = all["not_restorable"][STREAM].as_str();
    let together = "together, the streams need 6.0 MiB more file storage for max_bytes";
    expect(&texts(&all, "exceeded_limits"), &[together]);
    assert!(too_large.unwrap().contains("for messages"), "{all}");
    assert_eq!(target.connection.stream_names().await.unwrap(), [""; 0]);

    let backup = account.join("A");
    let _ = target.call_restore(&backup, &[]).expect_code(0);
    // The replaced stream makes room.
    plan(&target, &backup, &["--if-exists", "replace"], 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn compares_the_largest_message_with_max_payload() {
    let builder = Cluster::builder().version(parse_version("2.15.1").unwrap());
    let source = TestContext::launch(builder.extra_config("max_payload: 4MB")).await;
    let memory = json!({ "storage": "memory" });
    source.create_stream(STREAM, 1, &memory).await;
    source.publish_bulk(STREAM, 1, 3 << 20).await;
    let backup = source.back_up(STREAM, "backup").await.directory;
    let replaced = plan(&source, &backup, &["--if-exists", "replace"], 0);
    expect(&texts(&replaced, "notes"), &[]);

    let target = TestContext::start_version(1, "2.15.1").await;
    let remedy = "raise max_payload to at least 3145728";
    let in_memory = plan(&target, &backup, &[], 15);
    expect(&texts(&in_memory, "obstacles"), &[remedy]);
    let as_file = target.call_restore(&backup, &["--set", "storage=file", "--json"]);
    let notes = texts(&as_file.expect_code(0).json(), "notes");
    expect(
        &notes,
        &[remedy, "the target is account APP on a single server"],
    );

    // The servers of a restore test get the limits that the backup needs.
    let large = format!("max_bytes={}", 1_u64 << 62);
    let test = ["restore", "test", backup.to_str().unwrap(), "--set", &large];
    let _ = source.call_offline(&test).expect_code(0);
}

//! A backup and a restore change no later answer. The oracle is a server that was not restored.

use serde_json::{Value, json};

use crate::support::Lifeboat;

fn assert_equal_answers(version: &str, route: &str, operations: &Value) {
    let lifeboat = Lifeboat::new();
    let sides = [version.to_owned(), format!("{version},{route}")];
    let saved = json!({ "sides": sides, "operations": operations });
    let file = lifeboat.scenario("saved.json", &saved.to_string());
    let _equal = lifeboat
        .call(&["servers", "compare", "--replay", &file])
        .expect_code(0);
}

/// 2.12 writes block archives, and 2.15 message archives.
#[rstest::rstest]
fn a_restore_keeps_gaps_headers_and_positions(
    #[values("2.12.8", "2.15.1")] version: &str,
    #[values("restore", "convert", "repository", "salvage")] route: &str,
) {
    let operations = json!([
        { "do": "create_stream" },
        { "do": "create_consumer" },
        { "do": "publish", "count": 3, "Trace": "x" },
        { "do": "checkpoint" },
        { "do": "publish", "subject": "b", "count": 2 },
        { "do": "delete_message", "seq": 3 },
        { "do": "fetch", "batch": 1 },
        { "do": "ack" },
        { "do": "interrupt" },
        { "do": "publish" },
        { "do": "read_all" },
        { "do": "get", "last_by_subj": "b" },
        { "do": "fetch" },
    ]);
    assert_equal_answers(version, route, &operations);
}

/// Before 2.14.2, an update leaves messages above the new limit, and the server evicts them when it loads the stream.
#[test]
fn a_stream_above_its_limit_per_subject_is_restored() {
    let operations = json!([
        { "do": "create_stream" },
        { "do": "publish", "count": 2 },
        { "do": "update_stream", "max_msgs_per_subject": 1 },
        { "do": "interrupt" },
        { "do": "get", "seq": 2 },
    ]);
    assert_equal_answers("2.12.8", "restore", &operations);
}

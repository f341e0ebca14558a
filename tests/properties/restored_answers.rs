//! A backup and a restore change no later answer. The oracle is a server that was not restored.
//!
//! proptest draws the seed of each search, and the search shrinks its own failures.

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use serde_json::{Value, json};

use crate::support::{Called, Lifeboat};

/// A search counts as this many of the cases in `PROPTEST_CASES`.
const CASES_PER_SEARCH: u32 = 300;
const SEQUENCES: u64 = 12;

fn replay(version: &str, route: &str, operations: &Value) -> Called {
    let lifeboat = Lifeboat::new();
    let sides = [version.to_owned(), format!("{version},{route}")];
    let saved = json!({ "sides": sides, "operations": operations });
    let file = lifeboat.scenario("saved.json", &saved.to_string());
    lifeboat.call(&["servers", "compare", "--replay", &file, "--json"])
}

fn assert_equal_answers(version: &str, route: &str, operations: &Value) {
    let _equal = replay(version, route, operations).expect_code(0);
}

/// 2.12 writes block archives, and 2.15 message archives.
#[rstest::rstest]
fn a_restore_changes_no_answer(
    #[values("2.12.8", "2.15.1")] version: &str,
    #[values("restore", "convert", "repository", "salvage")] route: &str,
) {
    let config = super::config();
    let mut runner = TestRunner::new(Config {
        cases: config.cases.div_ceil(CASES_PER_SEARCH),
        max_shrink_iters: 0,
        ..config
    });

    let outcome = runner.run(&any::<u32>(), |seed| {
        // Each route gets other sequences.
        let seed = route.bytes().map(u64::from).sum::<u64>() + u64::from(seed);
        let command = format!(
            "servers compare {version} {version},{route} --seed {seed} --sequences {SEQUENCES} --time-limit 2m --jobs 2"
        );
        let result = Lifeboat::new().call(&Vec::from_iter(command.split(' ')));

        let headline = format!("{SEQUENCES} sequences, 0 differences");
        prop_assert!(result.stdout.starts_with(&headline), "{command}\n{}{}", result.stderr, result.stdout);
        let _conclusive = result.expect_code(0);
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
}

/// Before 2.14.2, an update leaves messages above the new limit, and the server evicts them when it loads the stream.
#[rstest::rstest]
fn a_stream_above_its_limit_per_subject_is_restored(#[values(false, true)] rejects_new: bool) {
    let operations = json!([
        { "do": "create_stream", "discard": "new" },
        { "do": "publish", "count": 2 },
        { "do": "update_stream", "max_msgs_per_subject": 1, "discard_new_per_subject": rejects_new },
        { "do": "interrupt" },
        { "do": "get", "seq": 2 },
    ]);
    assert_equal_answers("2.12.8", "restore", &operations);
}

/// Leaves message 1 pending below an ack floor of 3, as scenarios/defects/purge-skips-pending.md describes.
fn with_pending_message_below_floor(later: &[Value]) -> Value {
    let earlier = [
        json!({ "do": "create_stream" }),
        json!({ "do": "create_consumer" }),
        json!({ "do": "publish" }),
        json!({ "do": "publish", "subject": "b" }),
        json!({ "do": "publish" }),
        json!({ "do": "fetch" }),
        json!({ "do": "purge", "filter": "b" }),
        json!({ "do": "ack", "skip": 2 }),
        json!({ "do": "interrupt" }),
    ];
    json!([&earlier[..], later].concat())
}

#[rstest::rstest]
#[case("2.12.8", "restore")]
#[case("2.15.1", "convert")]
fn a_pending_message_below_the_ack_floor_is_delivered_again(
    #[case] version: &str,
    #[case] route: &str,
) {
    let operations = with_pending_message_below_floor(&[
        json!({ "do": "ack", "response": "-NAK" }),
        json!({ "do": "fetch" }),
    ]);
    let result = replay(version, route, &operations).expect_code(10).json();

    // The server that was not restored skips the message.
    assert_eq!(result["differences"][0]["values"], json!([null, [1]]));
}

#[test]
fn a_pending_message_below_the_ack_floor_is_no_damage_for_a_salvage() {
    assert_equal_answers("2.15.1", "salvage", &with_pending_message_below_floor(&[]));
}

//! A backup and a restore change no later answer. The oracle is a server that was not restored.
//!
//! proptest draws the seed of each search, and the search shrinks its own failures.

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use serde_json::json;

use crate::support::Lifeboat;

/// One of these searches counts as this many of the cases in `PROPTEST_CASES`.
const COST: u32 = 300;
const SEQUENCES: &str = "12";

/// 2.12 writes block archives, and 2.15 message archives.
#[rstest::rstest]
fn a_restore_changes_no_answer(
    #[values("2.12.8", "2.15.1")] version: &str,
    #[values("restore", "convert", "repository", "salvage")] route: &str,
) {
    let config = super::config();
    let mut runner = TestRunner::new(Config {
        cases: config.cases.div_ceil(COST),
        max_shrink_iters: 0,
        ..config
    });
    let restored = format!("{version},{route}");

    let outcome = runner.run(&any::<u32>(), |seed| {
        // Each route gets other sequences.
        let seed = route.bytes().map(u64::from).sum::<u64>() + u64::from(seed);
        let arguments = format!("servers compare {version} {restored} --seed {seed} --sequences {SEQUENCES} --time-limit 3m --jobs 3");
        let result = Lifeboat::new().call(&Vec::from_iter(arguments.split(' ')));
        prop_assert!(result.stdout.starts_with(&format!("{SEQUENCES} sequences, 0 differences")), "{}{}", result.stderr, result.stdout);
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
}

/// Before 2.14.2, an update leaves messages above the new limit, and the server evicts them when it loads the stream.
#[test]
fn a_stream_above_its_limit_per_subject_is_restored() {
    let lifeboat = Lifeboat::new();
    let saved = json!({
        "sides": ["2.12.8", "2.12.8,restore"],
        "operations": [
            { "do": "create_stream" },
            { "do": "publish", "count": 2 },
            { "do": "update_stream", "max_msgs_per_subject": 1 },
            { "do": "interrupt" },
            { "do": "get", "seq": 2 },
        ],
    });
    let file = lifeboat.scenario("saved.json", &saved.to_string());
    let _equal = lifeboat
        .call(&["servers", "compare", "--replay", &file])
        .expect_code(0);
}

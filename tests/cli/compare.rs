//! `servers compare` finds, shrinks, saves and replays differences between real servers.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use lifeboat_compare::{Difference, Improvement, Regression, SavedDifference, Side, replay};
use lifeboat_harness::ServerRequest;
use rustix::process::{Pid, Signal, kill_process};
use semver::Version;
use serde_json::{Value, json};

use crate::support::{Called, Lifeboat, root};

fn compare(lifeboat: &Lifeboat, arguments: &str) -> Called {
    lifeboat.call(&Vec::from_iter(
        ["servers", "compare"]
            .into_iter()
            .chain(arguments.split(' ')),
    ))
}

fn replay_file(saved: &Value) -> Called {
    let lifeboat = Lifeboat::new();
    lifeboat.scenario("saved.json", &saved.to_string());
    compare(&lifeboat, "--replay saved.json")
}

fn copy_sample(lifeboat: &Lifeboat) -> String {
    let text = fs::read_to_string(root().join("tests/compat/samples/difference-1.json")).unwrap();
    lifeboat.scenario("sample.json", &text);
    text
}

/// Replays a saved difference, with 2.15.1 as the later release.
async fn judge(saved: &str, versions: [&str; 2], conditions: &[&str]) -> Difference {
    let fetch = |version: &str| {
        let request = ServerRequest {
            version: Some(version.parse().unwrap()),
            ..ServerRequest::default()
        };
        request.locate().unwrap()
    };
    let sides = versions.map(|version| Side::new(version, fetch(version), conditions).unwrap());
    let saved = SavedDifference::parse(saved).unwrap();

    let mut difference = replay(&sides, saved).await.unwrap().differences.remove(0);
    assert!(difference.is_serious());
    let later = fetch("2.15.1");
    difference.find_wrong_side(Some(&later)).await.unwrap();
    difference
}

#[test]
fn a_version_does_not_differ_from_itself() {
    let result = compare(
        &Lifeboat::new(),
        "2.15.1 2.15.1 --sequences 20 --seed 1 -j 4 --json",
    )
    .expect_code(0)
    .json();
    assert_eq!(
        (&result["sequences"], &result["differences"]),
        (&json!(20), &json!([]))
    );
}

#[test]
#[ignore = "slow"]
fn a_search_shrinks_several_differences_and_saves_them() {
    let lifeboat = Lifeboat::new();
    let result = compare(
        &lifeboat,
        "2.14.1 2.14.6 --sequences 300 --time-limit 8m --seed 1 -j 4 --json --out found",
    )
    .expect_code(10)
    .json();
    let differences = result["differences"].as_array().unwrap();
    let purge = json!([{ "do": "create_stream" }, { "do": "publish" }, { "do": "purge", "seq": 1 }, { "do": "read_all" }]);
    assert_eq!(
        differences
            .iter()
            .filter(|difference| difference["operations"] == purge)
            .count(),
        1,
        "{result}"
    );
    assert!(
        differences.len() > 1 && differences[0]["rank"] == "messages",
        "{result}"
    );

    let replayed = compare(&lifeboat, "--replay found/1.json --json")
        .expect_code(10)
        .json();
    assert_eq!(replayed["differences"][0], differences[0]);
}

#[test]
fn a_saved_difference_is_replayed_bisected_and_reported() {
    let lifeboat = Lifeboat::new();
    copy_sample(&lifeboat);
    let text = compare(
        &lifeboat,
        "--replay sample.json 2.14.1 2.14.3 --bisect --out found",
    )
    .expect_code(10)
    .stdout;
    for line in [
        "1. Stored messages differ; changed in 2.14.2",
        "publish (2 times)",
        "2.14.1: [1,2]",
        "2.14.3: [2]",
    ] {
        assert!(text.contains(line), "{text}");
    }
    let report = fs::read_to_string(lifeboat.home.path().join("found/1.md")).unwrap();
    assert!(
        report.contains("nats request -- a 2") && report.contains(r#""max_msgs_per_subject":1}'"#),
        "{report}"
    );
}

#[rstest::rstest]
#[case("memory", "config.storage")]
#[case("r3", "config.num_replicas")]
#[case("restart", "error")]
#[case("kill", "error")]
fn a_condition_takes_effect(#[case] condition: &str, #[case] fact: &str) {
    let lifeboat = Lifeboat::new();
    let mut create = json!({ "do": "create_stream" });
    if fact == "error" {
        create["storage"] = json!("memory");
    }
    let answer = Value::from(format!("stream_info.{fact}"));
    let saved = json!({
        "sides": ["2.15.1", format!("2.15.1,{condition}")],
        "operations": [create, { "do": "interrupt" }, { "do": "stream_info" }],
        "answer": answer,
    });
    lifeboat.scenario("saved.json", &saved.to_string());
    assert_eq!(
        compare(&lifeboat, "--replay saved.json --json")
            .expect_code(10)
            .json()["differences"][0]["answer"],
        answer
    );
}

/// 2.14.2 has begun to apply a new `max_msgs_per_subject` at once. Older servers apply it when they restart.
#[rstest::rstest]
#[case::a_fix(["2.14.1", "2.14.6"], None)]
#[case::a_regression(["2.14.6", "2.14.1"], Some(Regression::RevertedIn(Version::new(2, 15, 1))))]
#[tokio::test]
async fn a_later_release_tells_a_fix_from_a_regression(
    #[case] versions: [&str; 2],
    #[case] expected: Option<Regression>,
) {
    let sample = copy_sample(&Lifeboat::new());
    assert_eq!(judge(&sample, versions, &[]).await.regression, expected);
}

/// 2.11.0 refuses to purge a stream in memory (nats-server#6709).
#[tokio::test]
#[ignore = "slow"]
async fn a_request_that_only_the_new_version_rejects_is_a_regression() {
    let saved = json!({
        "sides": ["2.10.26", "2.11.0"],
        "operations": [
            { "do": "create_stream", "storage": "memory" },
            { "do": "publish" },
            { "do": "purge", "filter": ">" },
        ],
    });
    let mut difference = judge(&saved.to_string(), ["2.10.26", "2.11.0"], &[]).await;
    let reverted = Regression::RevertedIn(Version::new(2, 15, 1));
    assert_eq!(difference.regression.take(), Some(reverted));
    difference.find_wrong_side(None).await.unwrap();
    assert_eq!(difference.regression, Some(Regression::RejectsRequest));
}

/// 2.11.1 loses the messages of a stream with `first_seq` when it restarts (nats-server#6753).
#[tokio::test]
#[ignore = "slow"]
async fn an_answer_that_depends_on_a_restart_is_a_regression() {
    let saved = json!({
        "sides": ["2.11.2,restart", "2.11.1,restart"],
        "operations": [
            { "do": "create_stream", "first_seq": 10 },
            { "do": "publish" },
            { "do": "interrupt" },
            { "do": "read_all" },
        ],
    });
    let downgrade = judge(&saved.to_string(), ["2.11.2", "2.11.1"], &["restart"]).await;
    assert_eq!(downgrade.regression, Some(Regression::ContradictsItself));
    let upgrade = judge(&saved.to_string(), ["2.11.1", "2.11.2"], &["restart"]).await;
    assert_eq!(
        (upgrade.regression, upgrade.improvement),
        (None, Some(Improvement::ContradictedItself))
    );
}

/// scenarios/defects/wrong-last-msg-id.md describes the defect.
#[tokio::test]
#[ignore = "slow"]
async fn a_stream_that_stops_responding_is_a_regression() {
    let saved = json!({
        "sides": ["2.12.8,r3", "2.15.1,r3"],
        "operations": [
            { "do": "create_stream" },
            { "do": "publish", "Nats-Expected-Last-Msg-Id": "y" },
            { "do": "publish" },
        ],
    });
    assert_eq!(
        judge(&saved.to_string(), ["2.12.8", "2.15.1"], &["r3"])
            .await
            .regression,
        Some(Regression::StopsResponding)
    );
}

#[test]
#[ignore = "slow"]
fn an_interrupted_search_reports_what_it_has_found() {
    let lifeboat = Lifeboat::new();
    let arguments = "servers compare 2.14.1 2.14.6 --time-limit 8m --seed 1 -j 2 --out found";
    let mut command = lifeboat.command(&Vec::from_iter(arguments.split(' ')));
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let mut progress = BufReader::new(child.stderr.take().unwrap()).lines();
    let has_difference =
        |line: &str| line.contains(" difference") && !line.contains(" 0 difference");
    assert!(progress.any(|line| has_difference(&line.unwrap())));
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();

    let output = child.wait_with_output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(130), "{text}");
    assert!(
        text.contains("\n1. ") && text.contains("ended early: interrupted"),
        "{text}"
    );
    let _replayed = compare(&lifeboat, "--replay found/1.json").expect_code(10);
}

#[rstest::rstest]
#[case::equal_answers(json!({}), json!({ "do": "publish" }), 0, "publish: [1]")]
#[case::no_stream(json!({ "retention": "workque" }), json!({ "do": "publish" }), 11, "no effect on either side: create_stream")]
#[case::other_subject(json!({}), json!({ "do": "publish", "subject": "orders" }), 11, "no effect on either side: publish")]
#[case::no_consumer(json!({}), json!({ "do": "fetch" }), 11, "fetch: skipped, there is no consumer C1")]
fn a_replay_shows_its_answers_and_needs_steps_with_an_effect(
    #[case] mut create: Value,
    #[case] operation: Value,
    #[case] code: i32,
    #[case] line: &str,
) {
    create["do"] = json!("create_stream");
    let saved = json!({ "sides": ["2.15.1", "2.15.1"], "operations": [create, operation] });

    let text = replay_file(&saved).expect_code(code).stdout;
    assert!(text.contains(line), "{text}");
}

#[test]
fn a_replay_reports_each_kind_of_answer_that_differs() {
    let saved = json!({
        "sides": ["2.14.1", "2.14.6"],
        "operations": [
            { "do": "create_stream" },
            { "do": "publish", "count": 2 },
            { "do": "update_stream", "max_msgs_per_subject": 1 },
            { "do": "get", "seq": 1 },
            { "do": "read_all" },
        ],
    });

    let text = replay_file(&saved).expect_code(10).stdout;
    assert!(text.starts_with("1 sequence, 2 differences"), "{text}");
}

#[test]
fn a_replay_says_that_a_restore_has_answered_like_a_restart() {
    let publish = json!({ "do": "publish", "Nats-Msg-Id": "x" });
    let saved = json!({
        "sides": ["2.12.8", "2.12.8,restore"],
        "operations": [
            { "do": "create_stream", "max_msgs": 1 },
            publish,
            { "do": "publish" },
            { "do": "interrupt" },
            publish,
        ],
    });

    let text = replay_file(&saved).expect_code(0).stdout;
    for line in [
        "2.12.8: sequences [1], duplicate",
        "2.12.8,restore: sequences [3]",
        "like a restarted one",
    ] {
        assert!(text.contains(line), "{text}");
    }
}

#[test]
fn wrong_input_is_explained() {
    let lifeboat = Lifeboat::new();
    let sample = copy_sample(&lifeboat);
    for (from, to, code, text) in [
        ("2.14.6", "2.14.6,reboot", 2, "unknown condition `reboot`"),
        ("2.14.6", "2.14.6,memory,kill", 2, "remove `memory`"),
        ("2.14.6", "./program", 2, "pass both sides"),
        (
            "read_all\"}",
            "read\"}",
            2,
            "sample.json: unknown variant `read`",
        ),
        (
            "\"publish\"",
            "\"publish\",\"size\":1e9",
            2,
            "operation 2: `size`",
        ),
        (
            "max_msgs_per",
            "max_mgs_per",
            2,
            "update_stream has no field `max_mgs_per_subject`",
        ),
        (
            "\"publish\"",
            "\"publish\",\"payload\":1",
            2,
            "publish has no field `payload`",
        ),
        (
            "\"create_stream\"",
            "\"create_stream\",\"name\":\"A\"",
            2,
            "remove `name`",
        ),
        ("\"format\": 1", "\"format\": 2", 16, "sample.json"),
    ] {
        lifeboat.scenario("sample.json", &sample.replace(from, to));
        let error = compare(&lifeboat, "--replay sample.json")
            .expect_code(code)
            .stderr;
        assert!(error.contains(text), "{error}");
    }
}

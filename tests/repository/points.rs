//! Points have only what is new, and restore the stream as it was.

use std::fs;

use age::secrecy::ExposeSecret as _;
use rstest::rstest;
use serde_json::json;

use super::context::RepoContext;
use crate::support::context::{STREAM, TestContext};
use crate::support::{entries, root};

/// Changes the sample stream in every way between points, and restores each point by its time.
pub(super) async fn restore_each_point(context: &RepoContext, replicas: usize, options: &str) {
    let fields = json!({ "allow_rollup_hdrs": true, "max_msgs_per_subject": 40 });
    context.create_sample_stream(replicas, &fields).await;
    let mut points = Vec::new();
    for (change, added) in [54, 30, 0, 0, 1, 0, 2].into_iter().enumerate() {
        match change {
            1 | 6 => context.publish_bulk(STREAM, added, 100).await,
            2 => context.remove(STREAM, 30).await,
            3 => context.consume(STREAM, "fresh", 5, |_| true).await,
            4 => {
                let mut config = context.content(STREAM).await.config;
                config["max_msgs_per_subject"] = json!(20);
                context
                    .connection
                    .update_stream(STREAM, &config)
                    .await
                    .unwrap();
                context.publish("ORDERS.a", "evicts the oldest").await;
            }
            5 => context.connection.purge_stream(STREAM, 0).await.unwrap(),
            _ => {}
        }
        let result = context.json(
            "backup account",
            if matches!(change, 2 | 5) { 10 } else { 0 },
        );
        assert_eq!(result["point"]["added_messages"], added, "{result}");
        assert_eq!(result["snapshots"] == json!([]), change > 0, "{result}");
        let time = result["point"]["ended_at"].as_str().unwrap().to_owned();
        let content = context.content(STREAM).await;
        // After a limit was lowered, a server can miscount the undelivered messages.
        let (position, pending, _) = context.consumer_status("fresh").await;
        let later = content
            .messages
            .iter()
            .filter(|message| message.sequence > position.delivered.stream);
        let undelivered = later.count() as u64;
        let number = result["point"]["number"].clone();
        points.push((number, time, content, (position, pending, undelivered)));
    }
    context.run("repo verify", 0);
    for (number, time, content, consumer) in points
        .into_iter()
        .skip(if replicas > 1 { 4 } else { 0 })
        .rev()
    {
        context.delete_stream(STREAM).await;
        let restored = context.json(&format!("restore stream ORDERS --at {time} {options}"), 0);
        assert_eq!(restored["point"]["number"], number);
        assert_eq!(restored["consumers"], 4);
        let found = context.content(STREAM).await;
        assert_eq!(
            (&found.messages, &found.config),
            (&content.messages, &content.config),
            "{time}"
        );
        assert_eq!(found.state.last_seq, content.state.last_seq);
        context
            .wait_consumer_status(&consumer, &content.messages)
            .await;
    }
    assert_eq!(context.lifeboat.leftovers(), [""; 0]);
}

#[rstest]
#[case::oldest(1, "2.10.26")]
#[case::newest(1, "2.15.1")]
#[case::cluster(3, "2.12.8")]
#[tokio::test]
#[ignore = "slow"]
async fn each_point_restores_its_moment(#[case] nodes: usize, #[case] version: &str) {
    let context = RepoContext::new(TestContext::start_version(nodes, version).await);
    restore_each_point(&context, nodes, "").await;
}

#[tokio::test]
async fn cat_prints_the_value_that_a_key_had_at_a_point() {
    let context = RepoContext::start(1).await;
    context
        .create_stream("S", 1, &json!({ "max_msgs_per_subject": 1 }))
        .await;
    context.publish("S.other", "other").await;
    for value in ["old", "new"] {
        context.publish("S.key", value).await;
        context.add_point();
    }
    for (moment, value) in [("--at 1", "old"), ("", "new")] {
        let printed = context.run(&format!("cat S --subject S.key {moment}"), 0);
        let message: serde_json::Value = serde_json::from_str(&printed.stdout).unwrap();
        assert_eq!(message["payload"], value);
    }
    context.run("cat UNKNOWN", 2);
    assert_eq!(context.lifeboat.leftovers(), [""; 0]);
}

#[tokio::test]
async fn a_snapshot_adds_only_what_is_new() {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 8, 500_000).await;
    context.add_point();
    // The JSON API can't return this subject.
    context.publish("S.\u{fffd}", "odd").await;
    let result = context.add_point();
    assert_eq!(
        (&result["snapshots"], &result["point"]["added_messages"]),
        (&json!(["S"]), &json!(1))
    );
    assert!(
        result["point"]["added_bytes"].as_u64() < Some(10_000),
        "{result}"
    );
    let content = context.content("S").await;
    context.delete_stream("S").await;
    context.run("restore account", 0);
    assert_eq!(context.content("S").await, content);
}

#[tokio::test]
#[ignore = "slow"]
async fn other_commands_use_a_repository() {
    let context = RepoContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    context
        .create_stream("größe", 1, &json!({ "storage": "memory" }))
        .await;
    context.add_point();
    context.publish("größe.a", "1").await;
    context.json("backup stream größe", 0);
    let listed = context.json("repo list", 0);
    assert_eq!(listed["streams"][STREAM]["messages"], 54);
    assert_ne!(
        listed["streams"][STREAM]["at"],
        listed["streams"]["größe"]["at"]
    );

    context.run("repo export exported", 12);
    context.add_point();
    assert_eq!(
        entries(&context.lifeboat.home.path().join("exported")).len(),
        2
    );
    assert_eq!(
        context
            .lifeboat
            .call(&["verify", "exported", "--json"])
            .expect_code(0)
            .json()["sealed"],
        true
    );
    assert_eq!(
        context.json("restore test --max-age 1h", 0)["backup"],
        context.location
    );
    context.run("audit --max-age 1h", 0);
    let plan = context.run("restore account --dry-run --if-exists skip", 0);
    assert!(plan.stdout.contains("größe as of 20"), "{}", plan.stdout);

    // The replaced stream must outlive the exported point.
    let replaced = context.json("restore stream größe --if-exists replace", 0);
    let old = replaced["replaced_backup"].as_str().unwrap();
    let _ = context.lifeboat.call(&["verify", old]).expect_code(0);

    fs::remove_file(&context.objects("data/ORDERS/*")[0]).unwrap();
    assert!(context.run("audit", 10).stdout.contains("is missing"));
}

#[tokio::test]
#[ignore = "slow"]
async fn only_a_private_key_opens_an_encrypted_repository() {
    let context = RepoContext::start(1).await;
    let keys = [(); 2].map(|()| age::pq::Identity::generate());
    for (name, key) in ["right", "wrong"].iter().zip(&keys) {
        let text = format!(
            "\u{feff}# a comment\r\n{}\r\n",
            key.to_string().expose_secret()
        );
        fs::write(context.lifeboat.home.path().join(name), text).unwrap();
    }
    let secret = keys[0].to_string().expose_secret().to_owned();
    let mistaken = context.run(&format!("backup account --recipient {secret}"), 2);
    assert!(!mistaken.stderr.contains(&secret));
    context.json(
        &format!(
            "backup account --allow no-streams --recipient {}",
            keys[0].to_public()
        ),
        0,
    );
    context.run(
        &format!("backup account --recipient {}", keys[1].to_public()),
        15,
    );
    restore_each_point(&context, 1, "--identity right").await;
    for object in context.objects("**/*") {
        let content = fs::read(&object).unwrap();
        for plain in ["ORDERS.a", "evicts the", "durable_name", "billing"] {
            assert!(
                memchr::memmem::find(&content, plain.as_bytes()).is_none(),
                "{object:?} has {plain}"
            );
        }
    }
    for options in ["", "--identity wrong"] {
        let refused = context.run(&format!("repo export out --at latest {options}"), 2);
        assert!(refused.stderr.contains("--identity"), "{}", refused.stderr);
    }
}

#[tokio::test]
async fn mistakes_change_nothing() {
    let mut context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    for line in [
        "repo list",
        "restore account",
        "backup stream T",
        "backup account --every 0s",
        "backup account dir",
    ] {
        context.run(line, 2);
    }
    assert!(!context.path("repository").exists());
    context.add_point();
    for line in [
        "restore stream T",
        "restore account --at 2001-01-01T00:00Z",
        "restore account --at 2",
        "repo prune",
    ] {
        context.run(line, 2);
    }
    let connect = context.connect_arguments();
    for line in [
        ["backup", "account", "s3://bucket/a"],
        ["restore", "account", &context.location],
    ] {
        let line: Vec<&str> = line
            .into_iter()
            .chain(connect.iter().map(String::as_str))
            .collect();
        assert!(
            context
                .lifeboat
                .call(&line)
                .expect_code(2)
                .stderr
                .contains(" --repo")
        );
    }
    context.location = String::from("s3:/bucket/a");
    context.run("backup account", 2);
    context.location = context.directory.path().to_str().unwrap().to_owned();
    assert!(
        context
            .run("backup account", 15)
            .stderr
            .contains("is not empty")
    );
    context.location = String::from("s3://user:secret@bucket/a");
    assert!(!context.run("repo list", 2).stderr.contains("secret"));
}

/// The sample has a full backup, an increment with a deletion, an incident, and a prune.
#[test]
fn the_first_format_opens() {
    let (lifeboat, sample) = (
        crate::support::Lifeboat::new(),
        root().join("tests/compat/samples/repository-1"),
    );
    let call = |line: &str| {
        lifeboat.call(
            &[
                &line.split(' ').collect::<Vec<_>>()[..],
                &["--repo", sample.to_str().unwrap()],
            ]
            .concat(),
        )
    };
    let _ = call("repo verify").expect_code(0);
    let listed = call("repo list --json").expect_code(0).json();
    assert_eq!(
        (&listed["numbers"], &listed["incidents"][0]["point_before"]),
        (&json!([[2, 3]]), &json!(2))
    );
    let _ = call("repo export out --at 2").expect_code(0);
    let messages = lifeboat.call(&["cat", "out/S"]).expect_code(0).stdout;
    let found = ["first", "second", "third"].map(|text| messages.contains(text));
    assert_eq!(found, [true, false, true], "{messages}");
}

/// The sample has a queue that was purged while its consumer was created again.
#[test]
fn the_optional_keys_of_the_second_format_open() {
    let lifeboat = crate::support::Lifeboat::new();
    let sample = root().join("tests/compat/samples/repository-2-optional-keys");
    let call = |verb| lifeboat.call(&["repo", verb, "--json", "--repo", sample.to_str().unwrap()]);
    let _verified = call("verify").expect_code(0);
    let listed = call("list").expect_code(0).json();
    assert_eq!(listed["incidents"][0]["doubtful_messages"], 3);
}

/// The sample has a purge, and a stream that was dropped.
#[test]
fn the_second_format_opens() {
    let lifeboat = crate::support::Lifeboat::new();
    let sample = root().join("tests/compat/samples/repository-2");
    let call = |line: &str| {
        let words: Vec<_> = line
            .split(' ')
            .chain(["--json", "--repo", sample.to_str().unwrap()])
            .collect();
        lifeboat.call(&words).expect_code(0).json()
    };
    call("repo verify");
    let listed = call("repo list");
    assert_eq!(listed["points"][0]["streams"], json!(["S"]));
    assert_eq!(listed["incidents"][0]["kind"], "emptied");
    let point = &call("repo export out --at last-good")["point"];
    assert_eq!(
        (
            &point["origin"]["account"],
            &point["streams"]["S"]["messages"]
        ),
        (&json!("OWN"), &json!(2))
    );
}

/// The sample has a held point from before `max_msgs` was lowered.
#[test]
fn the_third_format_opens() {
    let lifeboat = crate::support::Lifeboat::new();
    let sample = root().join("tests/compat/samples/repository-3");
    let call = |words: &[&str]| {
        let options = ["--json", "--repo", sample.to_str().unwrap()];
        lifeboat
            .call(&[words, &options].concat())
            .expect_code(0)
            .json()
    };
    call(&["repo", "verify"]);
    let pruned = call(&["repo", "prune", "--keep-from", "2", "--dry-run"]);
    assert_eq!(pruned["holds"][0]["messages"], 2);
    let exported = call(&["repo", "export", "out", "--at", "1"]);
    assert_eq!(exported["point"]["streams"]["S"]["messages"], 3);
}

/// A restore has closed the incident of S in point 3. The user has then accepted a purge of T.
#[test]
fn the_fourth_format_opens() {
    let lifeboat = crate::support::Lifeboat::new();
    let sample = root().join("tests/compat/samples/repository-4");
    let call = |words: &[&str]| {
        let options = ["--json", "--repo", sample.to_str().unwrap()];
        let called = lifeboat.call(&[words, &options].concat());
        called.expect_code(0).json()
    };
    call(&["repo", "verify"]);
    call(&["repo", "prune", "--forget", "S", "--dry-run"]);
    let exported = call(&["repo", "export", "out"]);
    assert_eq!(exported["point"]["streams"]["S"]["messages"], 3);
}

/// A lowered limit has removed messages of S in point 2.
#[test]
fn the_fifth_format_opens() {
    let lifeboat = crate::support::Lifeboat::new();
    let sample = root().join("tests/compat/samples/repository-5");
    let call = |words: &[&str]| {
        let options = ["--json", "--repo", sample.to_str().unwrap()];
        let called = lifeboat.call(&[words, &options].concat());
        called.expect_code(0).json()
    };
    call(&["repo", "verify"]);
    let listed = call(&["repo", "list"]);
    assert_eq!(listed["accidents"][0]["kind"], "limit-lowered");
    assert_eq!(listed["accidents"][0]["client"]["user"], "app");
    assert_eq!(listed["requests"][0]["operation"], "update");
    let exported = call(&["repo", "export", "out", "--at", "last-good"]);
    assert_eq!(exported["point"]["streams"]["S"]["messages"], 3);
}

//! Backups of accounts: every stream and consumer is saved, or reported as missing.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use lifeboat_archive::internal::Level;
use lifeboat_archive::internal::offline::{BackupFiles, VerifyResult, verify};
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TIMEOUT, TestContext, read_json};
use crate::support::{Lifeboat, entries};

/// Creates streams with one and more replicas, with memory storage, without messages, and a mirror.
async fn create_streams(context: &TestContext, replicas: usize) {
    context.create_sample_stream(replicas, &json!({})).await;
    context.create_stream("BULK", 1, &json!({})).await;
    context.publish_bulk("BULK", 300, 20 << 10).await;
    let memory = json!({ "storage": "memory", "max_msgs": 50 });
    context.create_stream("MEMORY", replicas, &memory).await;
    for _ in 0..4 {
        context.publish_bulk("MEMORY", 10, 300).await;
    }
    for sequence in [3, 4, 17, 40] {
        let body = json!({ "seq": sequence });
        let call = "STREAM.MSG.DELETE.MEMORY";
        context.api(call, &body).await.unwrap();
    }
    let reader = json!({ "durable_name": "reader", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer("MEMORY", &reader)
        .await
        .unwrap();
    context
        .consume("MEMORY", "reader", 7, |number| number < 5)
        .await;
    context.create_stream("EMPTY", 1, &json!({})).await;
    let mirror = json!({ "subjects": [], "mirror": { "name": "BULK" } });
    context.create_stream("MIRROR", 1, &mirror).await;
    until(TIMEOUT, || async {
        match context.connection.stream_info("MIRROR").await {
            Ok(info) if info.state.messages == 300 => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
}

/// Checks that the backup has exactly these streams, and that each is sound and has a manifest.
fn check_account(directory: &Path, expected: &[&str]) {
    let mut names = entries(directory);
    names.sort_unstable();
    assert_eq!(names, expected);
    for name in names {
        let files = BackupFiles::open(&directory.join(&name)).unwrap();
        let report = verify(&files, Level::Content, None).unwrap();
        assert_eq!(report.result, VerifyResult::Sound, "{name}: {report:?}");
        assert!(report.sealed, "{name}");
    }
}

const STREAMS: [&str; 5] = ["BULK", "EMPTY", "MEMORY", "MIRROR", STREAM];

#[rstest]
#[case("2.15.1", 3)]
#[case("2.14.6", 3)]
#[case("2.10.26", 1)]
#[tokio::test]
#[ignore = "slow"]
async fn backs_up_every_stream(#[case] version: &str, #[case] nodes: usize) {
    let context = TestContext::start_version(nodes, version).await;
    create_streams(&context, nodes).await;
    let target = context.path("account");
    let memory = context.content("MEMORY").await;
    let called = context
        .call(&["backup", "account", target.to_str().unwrap(), "--json"])
        .expect_code(0);
    check_account(&target, &STREAMS);
    let result = called.json();
    let record = &result["record"];
    // Standalone servers also count the internal consumer of the mirror.
    let consumers = if nodes == 1 { 6 } else { 5 };
    let counts = json!({ "streams": 5, "consumers": consumers });
    assert_eq!(record["counts_before"], counts);
    assert_eq!(result["streams"].as_object().unwrap().len(), 5);
    assert_eq!(result["missing"], json!([]));
    // Every line on standard error is an event.
    let events: Vec<Value> = called
        .stderr
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let saved = events.iter().filter(|event| event["event"] == "saved");
    assert_eq!(saved.count(), 5, "{}", called.stderr);
    // The record is in the directory of the first stream, because the `nats` CLI rejects other files in the account's.
    let written = read_json(&target.join("BULK/lifeboat-account.json"));
    for (key, value) in written.as_object().unwrap() {
        assert_eq!(&record[key], value, "{key}");
    }
    let archive = crate::support::read_archive(&target.join("MEMORY/stream.arc.s2")).unwrap();
    let messages: Vec<_> = archive.messages.into_values().collect();
    assert_eq!(messages, memory.messages);
    // The offline commands recognize an account backup.
    let path = target.to_str().unwrap();
    let called = context.call_offline(&["verify", path]).expect_code(0);
    let result = format!("sound: 5 streams in {path}; with a manifest");
    assert_eq!(called.stdout.lines().next(), Some(&*result));
    let called = context.call_offline(&["info", path]).expect_code(0);
    assert!(called.stdout.contains("MIRROR"), "{}", called.stdout);
    let called = context.call_offline(&["cat", path]).expect_code(2);
    assert!(
        called.stderr.contains("several streams"),
        "{}",
        called.stderr
    );
    let again = context.call(&["backup", "account", target.to_str().unwrap()]);
    assert!(again.expect_code(15).stderr.contains("already exists"));
}

#[tokio::test]
#[ignore = "slow"]
async fn reports_an_unavailable_stream_and_saves_it_on_resume() {
    let context = TestContext::start(3).await;
    for (stream, replicas) in [("ONE", 1), ("THREE", 3)] {
        context.create_stream(stream, replicas, &json!({})).await;
        context.publish_bulk(stream, 20, 1000).await;
    }
    let info = context.connection.stream_info("ONE").await.unwrap();
    let node = context.cluster.node(info.leader().unwrap());
    node.kill().await.unwrap();
    until(TIMEOUT, || async {
        let leader = context.cluster.meta_leader().await;
        let three = context.connection.stream_info("THREE").await;
        match (&leader, &three) {
            (Some(meta), Ok(info))
                if meta != node.name() && info.leader().is_some_and(|name| name != node.name()) =>
            {
                Probe::Ready(())
            }
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    let target = context.path("account");
    let arguments = [
        "backup",
        "account",
        target.to_str().unwrap(),
        "--retries",
        "0",
    ];
    let called = context.call(&arguments).expect_code(12);
    assert!(
        called.stderr.contains("stream ONE was not saved"),
        "{}",
        called.stderr
    );
    check_account(&target, &["THREE"]);
    let called = context
        .call_offline(&["verify", target.to_str().unwrap()])
        .expect_code(12);
    assert!(
        called.stdout.contains("stream ONE was not saved"),
        "{}",
        called.stdout
    );
    let before = read_json(&target.join("THREE/lifeboat.json"));
    node.start().await.unwrap();
    context.wait_consumers("ONE", 0).await;
    let resume = [&arguments[..], &["--resume"]].concat();
    let called = context.call(&resume).expect_code(0);
    assert!(
        called.stdout.contains("1 saved by an earlier run"),
        "{}",
        called.stdout
    );
    check_account(&target, &["ONE", "THREE"]);
    assert_eq!(read_json(&target.join("THREE/lifeboat.json")), before);
    let record = read_json(&target.join("ONE/lifeboat-account.json"));
    assert_eq!(record["streams"]["ONE"]["outcome"], "saved");
    assert!(!target.join("THREE/lifeboat-account.json").exists());
}

#[tokio::test]
async fn selects_streams_by_name() {
    let context = TestContext::start(1).await;
    for stream in ["ORDERS-EU", "ORDERS-US", "AUDIT"] {
        context.create_stream(stream, 1, &json!({})).await;
    }
    let target = context.path("account");
    let arguments = [
        "backup",
        "account",
        target.to_str().unwrap(),
        "--include",
        "ORDERS-*",
        "--exclude",
        "*-US",
    ];
    let called = context.call(&arguments).expect_code(0);
    assert!(called.stdout.contains("2 excluded"), "{}", called.stdout);
    check_account(&target, &["ORDERS-EU"]);
    let other = context.path("other");
    let arguments = [
        "backup",
        "account",
        other.to_str().unwrap(),
        "--include",
        "X*",
    ];
    let called = context.call(&arguments).expect_code(2);
    assert!(
        called.stderr.contains("none of the account's 3 streams"),
        "{}",
        called.stderr
    );
    assert!(!other.exists());
}

#[tokio::test]
async fn backs_up_an_account_without_streams() {
    let context = TestContext::start(1).await;
    let target = context.path("account");
    let _called = context
        .call(&[
            "backup",
            "account",
            target.to_str().unwrap(),
            "--allow",
            "no-streams",
        ])
        .expect_code(0);
    assert_eq!(entries(&target), ["lifeboat-account.json"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn resumes_a_killed_backup() {
    let context = TestContext::start(3).await;
    for stream in ["A", "B", "C", "D", "E", "F"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 50, 20 << 10).await;
    }
    let target = context.path("account");
    let hidden = context.path(".lifeboat-partial-account");
    let arguments = ["backup", "account", target.to_str().unwrap(), "--jobs", "1"];
    // On a fast network, the backup could end before it is killed.
    let proxy = context.cluster.around(&["n1"]).unwrap().with_clients();
    proxy.set_latency(Duration::from_millis(50)).await.unwrap();
    let lifeboat = Lifeboat::new();
    let slow = context.cluster.node("n1").client_url().unwrap();
    let user = context.cluster.credentials();
    let login = ["--user", &user.user, "--password", &user.password];
    let mut child = lifeboat
        .command(&[&arguments[..], &["--server", &slow], &login].concat())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    until(Duration::from_secs(20), || async {
        if hidden.join("B").exists() {
            Probe::Ready(())
        } else {
            Probe::Pending(String::from("no stream is saved"))
        }
    })
    .await
    .unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    proxy.heal().await.unwrap();
    assert!(!target.exists(), "the backup ended before it was killed");
    let called = context.call(&arguments).expect_code(15);
    assert!(called.stderr.contains("--resume"), "{}", called.stderr);
    let called = context
        .call_offline(&["verify", hidden.to_str().unwrap()])
        .expect_code(13);
    assert!(called.stdout.contains("interrupted"), "{}", called.stdout);
    let resume = [&arguments[..], &["--resume"]].concat();
    let called = context.call(&resume).expect_code(0);
    assert!(
        called.stdout.contains("saved by an earlier run"),
        "{}",
        called.stdout
    );
    check_account(&target, &["A", "B", "C", "D", "E", "F"]);
    assert_eq!(entries(context.directory.path()), ["account"]);
}

/// Snapshots of servers up to 2.14 do not contain consumers whose only replica is on another node than the
/// stream's leader.
#[tokio::test]
#[ignore = "slow"]
async fn saves_consumers_that_are_missing_from_the_snapshot() {
    let context = TestContext::start_version(3, "2.14.6").await;
    context.create_stream(STREAM, 3, &json!({})).await;
    context.publish_bulk(STREAM, 30, 100).await;
    for number in 0..6 {
        let config = json!({
            "durable_name": format!("c{number}"), "ack_policy": "explicit", "num_replicas": 1,
        });
        context
            .connection
            .create_consumer(STREAM, &config)
            .await
            .unwrap();
        context
            .consume(STREAM, &format!("c{number}"), 5, |index| index < 3)
            .await;
    }
    let memory = json!({ "durable_name": "mem", "ack_policy": "explicit", "mem_storage": true });
    context
        .connection
        .create_consumer(STREAM, &memory)
        .await
        .unwrap();
    context.move_leader_away_from(STREAM, "c0").await;
    let target = context.path("backup");
    let _called = context.call_backup(STREAM, &target).expect_code(0);
    let _called = context
        .call_offline(&["verify", target.to_str().unwrap()])
        .expect_code(0);
    let manifest = read_json(&target.join("lifeboat.json"));
    let saved = read_json(&target.join("lifeboat-consumers.json"));
    let (archived, missing) = (
        manifest["consumers"].as_array().unwrap(),
        manifest["missing_consumers"].as_array().unwrap(),
    );
    assert_eq!(archived.len() + missing.len(), 7, "{manifest}");
    assert!(missing.len() >= 2, "{manifest}");
    for name in missing {
        let mut consumers = saved.as_array().unwrap().iter();
        let consumer = consumers.find(|consumer| consumer["name"] == *name);
        let consumer = consumer.unwrap();
        assert_eq!(consumer["reason"], "not-in-archive");
        let ack_floor = if name == "mem" { 0 } else { 3 };
        assert_eq!(consumer["ack_floor"]["stream_seq"], ack_floor, "{consumer}");
    }
}

#[tokio::test]
async fn verify_reports_missing_replaced_and_unknown_files() {
    let context = TestContext::start(1).await;
    for stream in ["A", "B"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 20, 100).await;
    }
    let target = context.path("account");
    let path = target.to_str().unwrap();
    let _backup = context.call(&["backup", "account", path]).expect_code(0);
    // A later backup of the same stream replaces the original.
    let other = context.path("other");
    context.publish_bulk("B", 1, 100).await;
    let _backup = context.call_backup("B", &other).expect_code(0);
    std::fs::remove_dir_all(target.join("B")).unwrap();
    let called = context.call_offline(&["verify", path]).expect_code(13);
    assert!(
        called.stdout.contains("its directory is missing"),
        "{}",
        called.stdout
    );
    std::fs::rename(&other, target.join("B")).unwrap();
    let called = context.call_offline(&["verify", path]).expect_code(13);
    assert!(
        called.stdout.contains("not the backup that was saved"),
        "{}",
        called.stdout
    );
    std::fs::write(target.join("notes.txt"), "mine").unwrap();
    std::fs::remove_file(target.join("A/lifeboat-account.json")).unwrap();
    let called = context.call_offline(&["verify", path]).expect_code(0);
    for part in [
        "notes.txt",
        "lifeboat-account.json is missing",
        "without a manifest",
    ] {
        assert!(called.stdout.contains(part), "{part}: {}", called.stdout);
    }
}

/// Not even a new stream with the same name replaces a saved one.
#[tokio::test]
async fn resume_never_overwrites_saved_streams() {
    let context = TestContext::start(1).await;
    context.create_stream("A", 1, &json!({})).await;
    context.publish_bulk("A", 20, 100).await;
    let target = context.path("account");
    let arguments = ["backup", "account", target.to_str().unwrap()];
    let _backup = context.call(&arguments).expect_code(0);
    let before = read_json(&target.join("A/lifeboat.json"));
    context.delete_stream("A").await;
    context.create_stream("A", 1, &json!({})).await;
    context.publish_bulk("A", 3, 100).await;
    context.create_stream("B", 1, &json!({})).await;
    let resume = [&arguments[..], &["--resume"]].concat();
    let called = context.call(&resume).expect_code(12);
    assert!(
        called
            .stderr
            .contains("stream A: the current stream was not saved"),
        "{}",
        called.stderr
    );
    check_account(&target, &["A", "B"]);
    assert_eq!(read_json(&target.join("A/lifeboat.json")), before);
    // The saved messages can still be restored.
    context.delete_stream("A").await;
    let restore = ["restore", "account", target.to_str().unwrap()];
    let restore = [&restore[..], &["--if-exists", "skip"]].concat();
    let _restored = context.call(&restore).expect_code(0);
    context.wait_messages("A", 20).await;
}

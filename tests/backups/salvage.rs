//! `salvage` and encrypted stores, as an operator uses them. `crates/engine/tests/salvage/` has the test with random damage.

use std::fs;
use std::path::Path;

use async_nats::HeaderMap;
use lifeboat_harness::{Cluster, StoreArea};
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TIMEOUT, TestContext};
use crate::support::{Called, Lifeboat};

/// Runs the program in the directory of the test.
pub(super) fn call(context: &TestContext, line: &str) -> Called {
    let lifeboat = Lifeboat::new();
    let mut command = lifeboat.command(&line.split(' ').collect::<Vec<_>>());
    Called::from(
        command
            .current_dir(context.directory.path())
            .output()
            .unwrap(),
    )
}

fn salvage(context: &TestContext, arguments: &str, code: i32) -> Value {
    call(context, &format!("salvage {arguments} --json"))
        .expect_code(code)
        .json()["streams"][0]
        .take()
}

/// Copies the data directory, and returns the path of the stream in the copy.
pub(super) async fn copy_disk(context: &TestContext, name: &str) -> String {
    let node = context.cluster.node("n1");
    node.stop().await.unwrap();
    assert!(
        node.copy_store(&StoreArea::All, &context.path(name))
            .await
            .unwrap()
    );
    node.start().await.unwrap();
    context.cluster.wait_ready(TIMEOUT).await.unwrap();
    format!(
        "{name}/jetstream/{}/streams/{STREAM}",
        context.cluster.credentials().account
    )
}

fn flip(path: &Path, at: usize) {
    let mut content = fs::read(path).unwrap();
    content[at] ^= 4;
    fs::write(path, content).unwrap();
}

/// The size of the record of a message of [`TestContext::publish_bulk`] with 100 bytes.
const RECORD: usize = 141;

/// Creates the backup `nightly` with 50 messages, and the copy `disk` with 100 and a flipped bit in sequence 40. Returns the
/// path of the stream in it.
async fn damage_a_disk() -> (TestContext, String) {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    let consumer = json!({ "durable_name": "billing", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer(STREAM, &consumer)
        .await
        .unwrap();
    context.publish_bulk(STREAM, 50, 100).await;
    let _saved = context
        .call_backup(STREAM, &context.path("nightly"))
        .expect_code(0);
    context.publish_bulk(STREAM, 50, 100).await;
    context
        .api("STREAM.MSG.DELETE.ORDERS", &json!({ "seq": 7 }))
        .await
        .unwrap();
    context
        .consume(STREAM, "billing", 30, |number| number != 20)
        .await;
    let stream = copy_disk(&context, "disk").await;
    flip(&context.path(&stream).join("msgs/1.blk"), 39 * RECORD + 60);
    let connection = context.connect().await;
    (
        TestContext {
            connection,
            ..context
        },
        stream,
    )
}

#[tokio::test]
async fn damaged_disk_loses_one_message_and_says_so() {
    let (context, stream) = damage_a_disk().await;
    for line in [
        format!("verify {stream}"),
        format!("convert {stream} converted --to block"),
    ] {
        let called = call(&context, &line).expect_code(13);
        assert!(
            called.stderr.contains("lifeboat salvage"),
            "{}",
            called.stderr
        );
    }

    let alone = salvage(&context, "disk --out alone", 12);
    let range = &alone["lost"][0];
    assert_eq!(
        [
            &alone["messages"],
            &range["first_sequence"],
            &range["last_sequence"]
        ],
        [98, 40, 40]
    );
    assert!(
        range["after"].is_string() && range["before"].is_string(),
        "{range}"
    );
    let verified = call(
        &context,
        &format!("verify {}", alone["directory"].as_str().unwrap()),
    )
    .expect_code(12);
    assert!(
        verified
            .stdout
            .contains("sequence 40 is lost, stored between"),
        "{}",
        verified.stdout
    );

    // A later salvage remembers the loss, the deletion and the account.
    assert_eq!(
        salvage(&context, "alone --dry-run", 12)["lost"],
        alone["lost"]
    );
    let later = salvage(&context, "alone nightly --dry-run", 0);
    assert_eq!([&later["messages"], &later["possibly_revived"]], [100, 2]);
    assert_eq!(later["account"], alone["account"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn backup_and_damaged_disk_give_the_whole_stream() {
    let (context, stream) = damage_a_disk().await;
    let block = context.path(&stream).join("msgs/1.blk");
    let (original, damaged) = (context.content(STREAM).await, fs::read(&block).unwrap());
    let planned = call(&context, "salvage disk nightly --out saved --dry-run")
        .expect_code(0)
        .stdout;
    assert!(
        planned.contains("source nightly: 50 messages") && !context.path("saved").exists(),
        "{planned}"
    );
    let both = salvage(&context, "disk nightly --out saved", 0);
    assert_eq!(
        [
            &both["messages"],
            &both["deleted"],
            &both["possibly_revived"]
        ],
        [99, 1, 0]
    );
    let _inside = call(&context, "salvage disk --out disk/saved").expect_code(2);
    let _exists = call(&context, "salvage disk --out saved").expect_code(15);
    assert!(fs::read(&block).unwrap() == damaged);

    context.delete_stream(STREAM).await;
    let account = context
        .path("saved")
        .join(both["account"].as_str().unwrap());
    let _restored = context
        .call(&["restore", "account", account.to_str().unwrap()])
        .expect_code(0);
    assert_eq!(context.content(STREAM).await.messages, original.messages);
    // It had not acknowledged sequence 22.
    assert_eq!(
        context.remaining_deliveries("billing").await.first(),
        Some(&22)
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn what_no_source_shows_is_not_called_complete() {
    let context = TestContext::start(1).await;
    context
        .create_stream(STREAM, 1, &json!({ "max_msgs": 5 }))
        .await;
    context.publish_bulk(STREAM, 5, 100).await;
    let _saved = context
        .call_backup(STREAM, &context.path("nightly/ORDERS"))
        .expect_code(0);
    let config =
        json!({ "name": STREAM, "subjects": ["ORDERS.>"], "storage": "file", "max_msgs": 50 });
    context.api("STREAM.UPDATE.ORDERS", &config).await.unwrap();
    context.publish_bulk(STREAM, 15, 100).await;
    let stream = context.path(&copy_disk(&context, "disk").await);
    let missing = |arguments: &str| {
        salvage(&context, &format!("{arguments} --dry-run"), 12)["missing"].to_string()
    };

    flip(&stream.join("meta.inf"), 100);
    assert!(missing("disk nightly").contains("leave out 15 messages"));
    fs::write(context.path("config.json"), config.to_string()).unwrap();
    assert_eq!(
        salvage(&context, "disk --config config.json --dry-run", 0)["messages"],
        20
    );

    fs::remove_file(stream.join("msgs/index.db")).unwrap();
    let block = fs::File::options()
        .write(true)
        .open(stream.join("msgs/1.blk"))
        .unwrap();
    block.set_len(10 * RECORD as u64 + 50).unwrap();
    salvage(&context, "disk --config config.json --out cut", 12);
    assert!(missing("cut nightly").contains("from sequence 11 on"));
    block.set_len(0).unwrap();
    assert!(missing("disk nightly").contains("the disks end at sequence 0"));

    let start = json!({ "version": 1, "streams": [STREAM, "UNSAVED"] });
    fs::write(
        context.path("nightly/lifeboat-start.json"),
        start.to_string(),
    )
    .unwrap();
    let interrupted = call(&context, "salvage nightly --dry-run")
        .expect_code(12)
        .stdout;
    assert!(
        interrupted.contains("UNSAVED of account APP: not saved"),
        "{interrupted}"
    );
}

#[tokio::test]
async fn different_histories_are_not_mixed() {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 10, 100).await;
    let _saved = context
        .call_backup(STREAM, &context.path("early"))
        .expect_code(0);
    context.publish_bulk(STREAM, 20, 100).await;
    let _saved = context
        .call_backup(STREAM, &context.path("old"))
        .expect_code(0);
    context.delete_stream(STREAM).await;
    context.restore(&context.path("early"), None).await;
    context.publish_bulk(STREAM, 5, 100).await;
    let _saved = context
        .call_backup(STREAM, &context.path("restored"))
        .expect_code(0);
    // Another stream of this name, which has removed all of its messages.
    context.delete_stream(STREAM).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 40, 10).await;
    context
        .api("STREAM.PURGE.ORDERS", &json!({}))
        .await
        .unwrap();
    copy_disk(&context, "recreated").await;

    let fork = &salvage(&context, "old restored --out mixed", 12)["fork"];
    assert_eq!([&fork["last_common_sequence"], &fork["sequence"]], [10, 11]);
    assert!(!context.path("mixed").exists());
    assert_eq!(
        salvage(&context, "old restored --out a --prefer old", 0)["messages"],
        30
    );
    assert_eq!(
        salvage(&context, "old restored --out b --prefer restored", 0)["messages"],
        15
    );
    assert_eq!(
        salvage(&context, "old recreated --dry-run", 12)["fork"]["sequence"],
        1
    );
    assert_eq!(
        salvage(&context, "old recreated --dry-run --prefer old", 0)["messages"],
        30
    );
}

#[tokio::test]
async fn encrypted_store_opens_with_its_key_only() {
    let context =
        TestContext::launch(Cluster::builder().nodes(1).encrypted_at_rest("s3cret")).await;
    context.create_sample_stream(1, &json!({})).await;
    let messages = context.content(STREAM).await.messages.len();
    let stream = copy_disk(&context, "disk").await;
    fs::write(context.path("key"), "\u{feff}s3cret\r\n").unwrap();
    fs::write(context.path("wrong"), "s3cret!").unwrap();
    fs::create_dir(context.path("data")).unwrap();
    for line in [
        format!("verify {stream}"),
        format!("info {stream}"),
        format!("cat {stream}"),
        format!("convert {stream} converted --to message"),
        format!("extract {stream} data --stopped"),
        String::from("salvage disk --out saved"),
    ] {
        let without = call(&context, &line).expect_code(16).stderr;
        assert!(without.contains("--key-file"), "{without}");
        let wrong = call(&context, &format!("{line} --key-file wrong"))
            .expect_code(2)
            .stderr;
        assert!(
            wrong.contains("wrong key") && !wrong.contains("s3cret"),
            "{wrong}"
        );
        let _opened =
            call(&context, &format!("{line} --key-file wrong --key-file key")).expect_code(0);
    }
    let lifeboat = Lifeboat::new();
    let mut command = lifeboat.command(&[Path::new("cat"), &context.path(&stream)]);
    let printed = Called::from(
        command
            .env("LIFEBOAT_STORE_KEY", "s3cret")
            .output()
            .unwrap(),
    );
    assert_eq!(printed.expect_code(0).stdout.lines().count(), messages);
    let extracted = call(&context, "info data/jetstream/$G/streams/ORDERS --json")
        .expect_code(0)
        .json();
    assert_eq!(extracted["consumers"].as_array().unwrap().len(), 4);
}

#[tokio::test]
async fn a_stream_that_never_had_a_message_is_restored_from_its_salvage() {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    let alarm = json!({ "durable_name": "alarm", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer(STREAM, &alarm)
        .await
        .unwrap();
    copy_disk(&context, "disk").await;
    salvage(&context, "disk --out saved", 0);
    context.delete_stream(STREAM).await;
    let saved = context
        .path("saved")
        .join(&context.cluster.credentials().account);
    let _restored = context
        .call_restore(&saved.join(STREAM), &[])
        .expect_code(0);
    context.wait_consumers(STREAM, 1).await;
}

#[tokio::test]
async fn what_is_not_read_is_named_and_costs_only_itself() {
    let (context, stream) = damage_a_disk().await;
    fs::create_dir_all(context.path("more/empty")).unwrap();
    let packed = fs::File::create(context.path("more/n2.tar")).unwrap();
    let mut packed = tar::Builder::new(packed);
    packed.append_dir_all("data", context.path("disk")).unwrap();
    packed.finish().unwrap();
    for other in [
        "more",
        "more/n2.tar",
        "more/empty",
        &format!("{stream}/msgs"),
    ] {
        let _alone = call(&context, &format!("salvage {other} --dry-run")).expect_code(2);
        let line = format!("salvage disk nightly {other} --dry-run --json");
        let report = call(&context, &line).expect_code(12).json();
        assert_eq!(report["streams"][0]["messages"], 99);
        assert!(
            report["skipped"][0].as_str().unwrap().starts_with(other),
            "{report}"
        );
    }

    fs::create_dir(context.path("disk/lost+found")).unwrap();
    fs::rename(context.path(&stream), context.path("disk/lost+found/#12")).unwrap();
    let found = salvage(&context, "disk nightly --dry-run", 0);
    assert_eq!(found["messages"], 99);
    assert_eq!(found["account"], context.cluster.credentials().account);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_older_disk_announces_what_it_brings_back() {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    for name in ["billing", "retired"] {
        let consumer = json!({ "durable_name": name, "ack_policy": "explicit" });
        context
            .connection
            .create_consumer(STREAM, &consumer)
            .await
            .unwrap();
    }
    context.publish_bulk(STREAM, 50, 10).await;
    context.consume(STREAM, "billing", 10, |_| true).await;
    copy_disk(&context, "old").await;
    context.consume(STREAM, "billing", 30, |_| true).await;
    context
        .api("CONSUMER.DELETE.ORDERS.retired", &json!({}))
        .await
        .unwrap();
    let config = json!({ "name": STREAM, "subjects": ["ORDERS.>", "added"], "storage": "file" });
    context.api("STREAM.UPDATE.ORDERS", &config).await.unwrap();
    copy_disk(&context, "new").await;
    let saved = salvage(&context, "old new --out saved", 0);
    let notes = saved["notes"].to_string();
    assert!(
        notes.contains("billing receives up to 30 messages again"),
        "{notes}"
    );
    assert!(notes.contains("consumer retired is from old/"), "{notes}");
    let backup = context.path(saved["directory"].as_str().unwrap());
    assert!(
        fs::read_to_string(backup.join("backup.json"))
            .unwrap()
            .contains("added")
    );
}

#[rstest]
#[case::with_new_jobs(20)]
#[case::without_new_jobs(0)]
#[tokio::test]
async fn a_work_queue_gets_only_the_worker_that_has_replaced_the_saved_one(#[case] new_jobs: u64) {
    let context = TestContext::start(1).await;
    let queue = json!({ "retention": "workqueue" });
    context.create_stream(STREAM, 1, &queue).await;
    let add_worker = async |name: &str| {
        let config = json!({ "durable_name": name, "ack_policy": "explicit" });
        let created = context.connection.create_consumer(STREAM, &config).await;
        created.unwrap();
    };
    add_worker("worker-v1").await;
    context.publish_bulk(STREAM, 20, 10).await;
    context.back_up(STREAM, "nightly").await;
    let deletion = format!("CONSUMER.DELETE.{STREAM}.worker-v1");
    context.api(&deletion, &json!({})).await.unwrap();
    add_worker("worker-v2").await;
    context.publish_bulk(STREAM, new_jobs, 10).await;
    copy_disk(&context, "disk").await;

    let saved = salvage(&context, "disk nightly --out saved", 0);
    let notes = saved["notes"].to_string();
    assert!(notes.contains("worker-v1 is from nightly"), "{notes}");
    let target = TestContext::start(1).await;
    let backup = context.path(saved["directory"].as_str().unwrap());
    assert_eq!(target.restore(&backup, None).await.messages, 20 + new_jobs);
    let listing = format!("CONSUMER.NAMES.{STREAM}");
    let names = target.api(&listing, &json!({})).await.unwrap();
    assert_eq!(names["consumers"], json!(["worker-v2"]));
}

#[tokio::test]
async fn a_disk_from_before_a_rollback_is_not_mixed_with_a_later_backup() {
    let context = TestContext::start(1).await;
    context
        .create_stream(
            STREAM,
            1,
            &json!({ "max_msgs_per_subject": 1, "allow_msg_ttl": true }),
        )
        .await;
    let put = async |keys: &str| {
        for key in keys.chars() {
            let response = context
                .client
                .request(format!("ORDERS.{key}"), "value".into());
            response.await.unwrap();
        }
    };
    put("abc").await;
    let _saved = context
        .call_backup(STREAM, &context.path("monday"))
        .expect_code(0);
    put("abd").await;
    copy_disk(&context, "disk").await;
    context.wait_messages(STREAM, 4).await;
    context.delete_stream(STREAM).await;
    context.restore(&context.path("monday"), None).await;
    put("xxxxx").await;
    let _saved = context
        .call_backup(STREAM, &context.path("friday"))
        .expect_code(0);
    assert!(salvage(&context, "disk friday --dry-run", 12)["fork"].is_object());
    assert_eq!(
        salvage(&context, "disk friday --dry-run --prefer friday", 0)["messages"],
        4
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_message_that_a_deleted_one_may_have_evicted_is_counted() {
    let context = TestContext::start_version(1, "2.10.26").await;
    let fields = json!({ "max_msgs": 8 });
    context.create_stream(STREAM, 1, &fields).await;
    context.publish_bulk(STREAM, 12, 10).await;
    let sixth = json!({ "seq": 6, "no_erase": true });
    let deleted = context.api("STREAM.MSG.DELETE.ORDERS", &sixth).await;
    deleted.unwrap();
    let stream = copy_disk(&context, "disk").await;
    assert_eq!(salvage(&context, "disk --dry-run", 0)["messages"], 7);
    fs::remove_file(context.path(&stream).join("msgs/index.db")).unwrap();
    let saved = salvage(&context, "disk --dry-run", 11);
    assert_eq!([&saved["messages"], &saved["possibly_revived"]], [8, 1]);
}

/// Without an index, only the header shows that the earlier messages are gone. Servers take its value in any case.
#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn a_rollup_removes_earlier_messages(#[values("all", "ALL", "Sub")] scope: &str) {
    let context = TestContext::start_version(1, "2.10.26").await;
    let fields = json!({ "allow_rollup_hdrs": true });
    context.create_stream(STREAM, 1, &fields).await;
    context.publish_bulk(STREAM, 5, 10).await;
    let earlier = copy_disk(&context, "disk").await;
    let context = TestContext {
        connection: context.connect().await,
        ..context
    };
    let mut headers = HeaderMap::new();
    headers.insert("Nats-Rollup", scope);
    let subject = format!("{STREAM}.bulk");
    context
        .publish_acknowledged(&subject, Some(headers), "total".into())
        .await;
    let later = copy_disk(&context, "later").await;
    for stream in [earlier, later] {
        fs::remove_file(context.path(&stream).join("msgs/index.db")).unwrap();
    }
    let called = call(&context, "salvage disk later --dry-run --json");
    assert_eq!(called.json()["streams"][0]["messages"], 1);
}

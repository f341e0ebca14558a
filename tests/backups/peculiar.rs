//! Special streams: limited work queues, message schedules, sealed streams, promoted mirrors, and streams that killed
//! restores left.

use std::time::Duration;

use lifeboat_harness::Cluster;
use lifeboat_wait::pause_for;
use rstest::rstest;
use serde_json::json;

use crate::support::context::{STREAM, TestContext};

const REPLACE: [&str; 2] = ["--if-exists", "replace"];

/// Returns the number of backups of replaced streams.
fn count_replaced_backups(context: &TestContext) -> usize {
    let files = std::fs::read_dir(context.directory.path()).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.contains("-replaced-")).count()
}

/// The messages that were acknowledged during the backup do not count for the limit.
#[rstest]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn saves_all_messages_of_a_work_queue_with_a_limit(
    #[values("2.12.8", "2.14.6")] version: &str,
) {
    let context = TestContext::start_version(1, version).await;
    let config = json!({ "retention": "workqueue", "max_msgs": 2900, "subjects": ["JOBS.>"] });
    context.create_stream("JOBS", 1, &config).await;
    for consumer in ["bulk", "wait"] {
        let config = json!({
            "durable_name": consumer,
            "ack_policy": "explicit",
            "max_ack_pending": -1,
            "filter_subject": format!("JOBS.{consumer}"),
        });
        let created = context.connection.create_consumer("JOBS", &config).await;
        created.unwrap();
    }
    let waiting = 400;
    for number in 0..waiting {
        let subject = String::from("JOBS.wait");
        let response = context.client.request(subject, format!("{number}").into());
        let _response = response.await.unwrap();
    }
    context.publish_bulk("JOBS", 2500, 4 << 10).await;
    let connection = context.connect().await;
    let client = context.client.clone();
    let working = tokio::spawn(async move {
        let consumer = connection.consumer("JOBS", "bulk");
        loop {
            let batch = consumer.pull(50, Duration::from_secs(1)).await.unwrap();
            for delivery in &batch.deliveries {
                let acknowledged = consumer.acknowledge(delivery, Duration::from_secs(5));
                acknowledged.await.unwrap();
                let subject = String::from("JOBS.bulk");
                let _published = client.publish(subject, vec![7; 4 << 10].into()).await;
            }
        }
    });
    for number in 0..5 {
        let target = context.path(&format!("{version}-{number}"));
        let summary = tokio::task::block_in_place(|| context.call_backup("JOBS", &target));
        let _backup = summary.expect_code(0);
        let archive =
            lifeboat_archive::internal::BackupLayout::at(&target).archive(context.format());
        let messages = crate::support::read_archive(&archive).unwrap().messages;
        let saved = messages
            .iter()
            .filter(|(_, message)| message.subject.ends_with("wait"));
        assert_eq!(saved.count(), waiting, "{version}, backup {number}");
    }
    working.abort();
}

#[tokio::test]
#[ignore = "slow"]
async fn backs_up_a_partial_stream_with_new_messages_before_replacing_it() {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 50, 100).await;
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    context.delete_stream(STREAM).await;
    let marker = json!({ "metadata": { "lifeboat-restoring": "_INBOX.gone" } });
    context.create_stream(STREAM, 1, &marker).await;
    context.publish_bulk(STREAM, 20, 100).await;
    let _restored = context.call_restore(&target, &REPLACE).expect_code(0);
    assert_eq!(count_replaced_backups(&context), 1);
    let state = context.connection.stream_info(STREAM).await.unwrap().state;
    assert_eq!(state.messages, 50);
}

/// Clients expect such consumers to exist, although they are not durable.
#[rstest]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[ignore = "slow"]
#[case::on_2_14("2.14.6")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn restores_named_consumers_with_a_long_inactive_threshold(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 20, 100).await;
    for (name, in_memory) in [("monthly", true), ("kept", false)] {
        let config = json!({
            "name": name,
            "ack_policy": "explicit",
            "mem_storage": in_memory,
            "inactive_threshold": 30 * 86_400_000_000_000_u64,
        });
        let call = format!("CONSUMER.CREATE.{STREAM}.{name}");
        let body = json!({ "stream_name": STREAM, "config": config });
        let _created = context.api(&call, &body).await.unwrap();
        context.consume(STREAM, name, 7, |_| true).await;
    }
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    context.delete_stream(STREAM).await;
    let _restored = context.call_restore(&target, &[]).expect_code(0);
    for name in ["monthly", "kept"] {
        let (position, ..) = context.consumer_status(name).await;
        assert_eq!(position.ack_floor.stream, 7, "{version}, {name}");
    }
}

/// The server publishes overdue scheduled messages immediately, and removes them.
#[tokio::test]
#[ignore = "slow"]
async fn overdue_message_schedules_do_not_count_as_missing() {
    let context = TestContext::start_version(1, "2.14.6").await;
    let schedules = json!({ "allow_msg_schedules": true, "allow_msg_ttl": true });
    context.create_stream(STREAM, 1, &schedules).await;
    context.publish_bulk(STREAM, 5, 100).await;
    let due = time::OffsetDateTime::now_utc() + Duration::from_secs(4);
    let due = due
        .format(&time::format_description::well_known::Rfc3339)
        .unwrap();
    let mut headers = async_nats::HeaderMap::new();
    headers.insert("Nats-Schedule", format!("@at {due}"));
    headers.insert("Nats-Schedule-Target", format!("{STREAM}.due"));
    let subject = format!("{STREAM}.schedule");
    let response = context
        .client
        .request_with_headers(subject, headers, "x".into());
    let response = response.await.unwrap().payload;
    assert!(
        response.windows(5).any(|part| part == b"\"seq\""),
        "{response:?}"
    );
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    context.delete_stream(STREAM).await;
    pause_for(Duration::from_secs(5)).await;
    let _restored = context.call_restore(&target, &[]).expect_code(0);
    let _replaced = context.call_restore(&target, &REPLACE).expect_code(0);
}

#[tokio::test]
#[ignore = "slow"]
async fn replaces_sealed_streams_and_promoted_mirrors() {
    let context = TestContext::start_version(1, "2.14.6").await;
    context.create_stream("ORIGIN", 1, &json!({})).await;
    context.publish_bulk("ORIGIN", 30, 100).await;
    let mirror = json!({ "name": "COPY", "mirror": { "name": "ORIGIN" }, "storage": "file" });
    let created = context.connection.create_stream("COPY", &mirror).await;
    created.unwrap();
    context.wait_messages("COPY", 30).await;
    let copy = context.path("copy");
    let _backup = context.call_backup("COPY", &copy).expect_code(0);
    context.delete_stream("COPY").await;
    context.create_stream("COPY", 1, &json!({})).await;
    context.publish_bulk("COPY", 3, 100).await;
    let _restored = context.call_restore(&copy, &REPLACE).expect_code(0);
    context.wait_messages("COPY", 30).await;

    let mut config = context
        .connection
        .stream_info("ORIGIN")
        .await
        .unwrap()
        .config;
    config["sealed"] = json!(true);
    let sealed = context.connection.update_stream("ORIGIN", &config).await;
    sealed.unwrap();
    let origin = context.path("origin");
    let _backup = context.call_backup("ORIGIN", &origin).expect_code(0);
    context.delete_stream("ORIGIN").await;
    context.create_stream("ORIGIN", 1, &json!({})).await;
    context.publish_bulk("ORIGIN", 3, 100).await;
    for _ in 0..2 {
        let _restored = context.call_restore(&origin, &REPLACE).expect_code(0);
        context.wait_messages("ORIGIN", 30).await;
    }
    assert_eq!(count_replaced_backups(&context), 3);
    let names = context.connection.stream_names().await.unwrap();
    assert_eq!(names, ["COPY", "ORIGIN"]);
}

/// The killed replacement left a placeholder, and the stream without its subjects.
#[tokio::test]
async fn an_account_backup_restores_subjects_after_a_killed_replacement() {
    let context = TestContext::start(1).await;
    let metadata = json!({ "lifeboat-replacing": r#"["ORDERS.>"]"# });
    let config = json!({ "subjects": ["_lifeboat.replacing.ORDERS"], "metadata": metadata });
    context.create_stream(STREAM, 1, &config).await;
    let placeholder = format!("lifeboat-replacing-{STREAM}");
    let subjects = json!({ "subjects": ["ORDERS.>"], "max_bytes": 1, "discard": "new" });
    context.create_stream(&placeholder, 1, &subjects).await;
    let target = context.path("account");
    let account = target.to_str().unwrap();
    let _backup = context.call(&["backup", "account", account]).expect_code(0);
    assert!(!target.join(&placeholder).exists());
    for stream in [STREAM, &placeholder] {
        context.delete_stream(stream).await;
    }
    let _restored = context
        .call(&["restore", "account", account])
        .expect_code(0);
    assert_eq!(context.connection.stream_names().await.unwrap(), [STREAM]);
    let config = context.connection.stream_info(STREAM).await.unwrap().config;
    assert_eq!(config["subjects"], json!(["ORDERS.>"]));
}

#[tokio::test]
#[ignore = "slow"]
async fn restores_file_streams_in_a_cluster_without_memory_storage() {
    let version = lifeboat_harness::parse_version("2.14.6").unwrap();
    let builder = Cluster::builder().nodes(3).version(version);
    let context = TestContext::launch(builder.storage_limits(1 << 30, 1)).await;
    context.create_stream(STREAM, 3, &json!({})).await;
    context.publish_bulk(STREAM, 10, 100).await;
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    context.delete_stream(STREAM).await;
    let _restored = context.call_restore(&target, &[]).expect_code(0);
}

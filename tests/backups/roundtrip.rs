//! Restored streams have the same messages, consumers and configuration as before their backup.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use lifeboat_client::internal::{OutgoingMessage, SnapshotOptions, StreamState};
use lifeboat_engine::internal::backup::{BackupOptions, StreamBackup, back_up_stream};
use rstest::rstest;
use serde_json::json;

use crate::support::context::{ConsumerStatus, STREAM, StreamContent, TIMEOUT, TestContext};

const CONSUMERS: [&str; 4] = ["done", "fresh", "half", "some"];

/// The sample stream, its consumers, and the sequences that each of them still has to deliver.
struct Expected {
    content: StreamContent,
    consumers: Vec<(ConsumerStatus, BTreeSet<u64>)>,
}

/// Reads the sample stream, and checks that it covers the cases of these tests.
async fn read_expected(context: &TestContext) -> Expected {
    let content = context.content(STREAM).await;
    let messages = &content.messages;
    assert_eq!(content.deleted, [1, 9, 10, 23, 59, 60]);
    assert_eq!((content.state.first_seq, content.state.last_seq), (2, 60));
    assert_eq!(
        (content.state.messages, content.state.consumer_count),
        (54, 4)
    );
    assert!(messages.iter().any(|message| message.headers.is_empty()));
    assert!(messages.iter().any(|message| message.id() == "id-1"));
    assert!(messages.iter().any(|message| message.payload.is_empty()));
    assert!(messages.iter().any(|message| message.payload.len() > 256));
    let present: Vec<u64> = messages.iter().map(|message| message.sequence).collect();
    let mut consumers = Vec::new();
    for name in CONSUMERS {
        let status = context.consumer_status(name).await;
        let undelivered = match name {
            "done" => BTreeSet::new(),
            "fresh" => present.iter().copied().collect(),
            // It received ten messages, and acknowledged the first four and the eighth.
            "half" => present[4..]
                .iter()
                .copied()
                .filter(|sequence| *sequence != present[7])
                .collect(),
            // It received two of the messages with its subject, and acknowledged the first.
            _ => messages
                .iter()
                .filter(|message| message.subject.ends_with("日本"))
                .skip(1)
                .map(|message| message.sequence)
                .collect(),
        };
        assert_eq!(status.1 + status.2, undelivered.len() as u64, "{status:?}");
        consumers.push((status, undelivered));
    }
    Expected { content, consumers }
}

/// Compares a restored stream. `is_reset`: whether its consumers restart at their ack floors.
async fn compare(context: &TestContext, before: &Expected, replicas: usize, is_reset: bool) {
    // In a cluster, consumers respond before the stream's leader counts them.
    let consumers = before.content.state.consumer_count;
    context.wait_consumers(STREAM, consumers).await;
    let mut after = context.content(STREAM).await;
    assert_eq!(after.config["num_replicas"], replicas);
    after.config["num_replicas"] = before.content.config["num_replicas"].clone();
    assert_eq!(after.config, before.content.config);
    assert_eq!(after.state, before.content.state);
    assert_eq!(after.deleted, before.content.deleted);
    for (after, before) in after.messages.iter().zip(&before.content.messages) {
        assert!(
            after == before,
            "{:?}\n{:?}",
            after.fingerprint(),
            before.fingerprint()
        );
    }
    assert_eq!(after.messages.len(), before.content.messages.len());
    for (status, sequences) in &before.consumers {
        let (mut status, mut sequences) = (status.clone(), sequences.clone());
        if is_reset && status.1 > 0 {
            // Acknowledgements above the ack floor are lost.
            sequences.extend(above_ack_floor(before, &status));
            let (position, pending, undelivered) = &mut status;
            position.delivered = position.ack_floor;
            (*pending, *undelivered) = (0, sequences.len() as u64);
        }
        context
            .wait_consumer_status(&status, &before.content.messages)
            .await;
        assert_eq!(
            context.remaining_deliveries(&status.0.name).await,
            sequences,
            "{status:?}"
        );
    }
    if context.cluster.nodes().len() > 1 {
        context.wait_replicas(STREAM, replicas).await;
    }
}

/// Returns the sequences that a consumer delivers above its ack floor.
fn above_ack_floor(before: &Expected, (position, ..): &ConsumerStatus) -> BTreeSet<u64> {
    let messages = before.content.messages.iter();
    messages
        .filter(|message| position.name != "some" || message.subject.ends_with("日本"))
        .map(|message| message.sequence)
        .filter(|sequence| *sequence > position.ack_floor.stream)
        .collect()
}

#[rstest]
#[case::standalone(None, 1)]
#[ignore = "slow"]
#[case::cluster(None, 3)]
#[ignore = "slow"]
#[case::cluster_of_2_12(Some("2.12.8"), 3)]
#[tokio::test]
async fn restores_a_stream_unchanged(#[case] version: Option<&str>, #[case] nodes: usize) {
    let context = &match version {
        Some(version) => TestContext::start_version(nodes, version).await,
        None => TestContext::start(nodes).await,
    };
    let fields = json!({ "description": "größer 🛟", "metadata": { "owner": "größe" } });
    context.create_sample_stream(nodes, &fields).await;
    let before = read_expected(context).await;
    let summary = context.back_up(STREAM, "backup").await;
    let is_reset = context.resets_consumers();
    for (status, _) in &before.consumers {
        let mut consumers = summary.manifest.consumers.iter();
        let saved = consumers.find(|saved| saved.name == status.0.name).unwrap();
        assert_eq!(saved.ack_floor.stream, status.0.ack_floor.stream);
        if !is_reset {
            assert_eq!(saved.delivered, status.0.delivered);
            assert_eq!(saved.pending.len() as u64, status.1);
        }
    }
    context.delete_stream(STREAM).await;
    let restored = context.restore(&summary.directory, None).await;
    assert!(restored.sealed);
    assert_eq!(
        (
            restored.messages,
            restored.last_sequence,
            restored.consumers
        ),
        (54, 60, 4)
    );
    compare(context, &before, nodes, is_reset).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn restores_a_stream_to_another_cluster_with_more_replicas() {
    let (home, away) = tokio::join!(TestContext::start(1), TestContext::start(3));
    assert_ne!(home.cluster.name(), away.cluster.name());
    home.create_sample_stream(1, &json!({})).await;
    let before = read_expected(&home).await;
    let summary = home.back_up(STREAM, "backup").await;
    away.restore(&summary.directory, Some(3)).await;
    compare(&away, &before, 3, false).await;
    away.delete_stream(STREAM).await;
    away.restore(&summary.directory, None).await;
    compare(&away, &before, 1, false).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_commands_back_up_and_restore_a_stream() {
    let (home, away) = tokio::join!(TestContext::start(1), TestContext::start(3));
    home.create_sample_stream(1, &json!({})).await;
    let before = read_expected(&home).await;
    let target = home.path("new/backup");
    let called = home.call(&[
        "backup",
        "stream",
        STREAM,
        target.to_str().unwrap(),
        "--json",
    ]);
    let summary = called.expect_code(0).json();
    assert_eq!(summary["manifest"]["messages"], 54);
    assert_eq!(summary["manifest"]["last_sequence"], 60);
    fs::remove_file(BackupLayout::at(&target).manifest()).unwrap();
    let called = away
        .call_restore(&target, &["--replicas", "3", "--json"])
        .expect_code(0);
    let summary = called.json();
    assert_eq!(
        (&summary["messages"], &summary["consumers"]),
        (&json!(54), &json!(4))
    );
    assert_eq!(summary["sealed"], false);
    assert!(
        called.stderr.contains("has no manifest"),
        "{}",
        called.stderr
    );
    compare(&away, &before, 3, false).await;
    away.delete_stream(STREAM).await;
    // With a manifest, there is no warning.
    let target = home.path("again");
    let called = home.call_backup(STREAM, &target).expect_code(0);
    assert!(
        called
            .stdout
            .starts_with("ORDERS: 54 messages up to sequence 60"),
        "{}",
        called.stdout
    );
    let called = away.call_restore(&target, &[]).expect_code(0);
    assert!(
        called
            .stdout
            .contains("54 messages up to sequence 60 and 4 consumers restored")
    );
    assert!(!called.stderr.contains("warning"), "{}", called.stderr);
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn older_archives_are_restored_by_old_and_new_servers(
    #[values("2.10.26", "2.12.8")] version: &str,
) {
    let (old, new) = tokio::join!(
        TestContext::start_version(1, version),
        TestContext::start_version(1, "2.15.1")
    );
    old.create_sample_stream(1, &json!({ "compression": "s2" }))
        .await;
    let before = read_expected(&old).await;
    let summary = old.back_up(STREAM, "backup").await;
    assert_eq!(summary.manifest.format, ArchiveFormat::Block);
    old.delete_stream(STREAM).await;
    old.restore(&summary.directory, None).await;
    compare(&old, &before, 1, false).await;
    let restored = new.restore(&summary.directory, None).await;
    assert!(restored.sealed);
    let after = new.content(STREAM).await;
    assert_eq!(after.messages, before.content.messages);
    assert_eq!(after.deleted, before.content.deleted);
    for (status, sequences) in &before.consumers {
        new.wait_consumer_status(status, &after.messages).await;
        assert_eq!(new.remaining_deliveries(&status.0.name).await, *sequences);
    }
}

#[tokio::test]
async fn backs_up_a_stream_without_consumers() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let target = context.path("backup");
    let options = BackupOptions {
        snapshot: SnapshotOptions {
            no_consumers: true,
            ..SnapshotOptions::default()
        },
        ..BackupOptions::default()
    };
    let summary = back_up_stream(&context.connection, STREAM, &target, options, Arc::new(()))
        .await
        .unwrap();
    assert_eq!(summary.manifest.consumers, []);
    context.delete_stream(STREAM).await;
    assert_eq!(context.restore(&target, None).await.consumers, 0);
    let after = context.content(STREAM).await;
    assert_eq!(after.messages, before.messages);
    assert_eq!(after.state.consumer_count, 0);
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn an_empty_stream_keeps_its_last_sequence(
    #[values(None, Some("2.12.8"))] version: Option<&str>,
) {
    let context = match version {
        Some(version) => TestContext::start_version(1, version).await,
        None => TestContext::start(1).await,
    };
    for (stream, count) in [("UNUSED", 0), ("PURGED", 20)] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, count, 100).await;
        context
            .api(&format!("STREAM.PURGE.{stream}"), &json!({}))
            .await
            .unwrap();
        let config = json!({ "durable_name": "c", "ack_policy": "explicit" });
        context
            .connection
            .create_consumer(stream, &config)
            .await
            .unwrap();
        let before = context.content(stream).await;
        assert_eq!((before.state.messages, before.state.last_seq), (0, count));
        let target = context.path(stream);
        let options = BackupOptions::default();
        let summary = back_up_stream(&context.connection, stream, &target, options, Arc::new(()))
            .await
            .unwrap();
        assert_eq!(
            (summary.manifest.messages, summary.manifest.first_sequence),
            (0, 0)
        );
        let opened = StreamBackup::open(&target).await.unwrap();
        assert_eq!(opened.scan.indexed_sequence, count);
        context.delete_stream(stream).await;
        context.restore(&target, None).await;
        // The first sequence of an empty stream is 0 or 1, depending on the version.
        let state = |state: StreamState| StreamState {
            first_seq: state.first_seq.max(1),
            ..state
        };
        let after = context.content(stream).await.state;
        assert_eq!(state(after), state(before.state));
        context.publish_bulk(stream, 1, 100).await;
        assert_eq!(context.content(stream).await.state.last_seq, count + 1);
    }
}

/// Block archives may contain evicted messages, which do not belong to the stream.
#[rstest]
#[case::on_2_15("2.15.1")]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[ignore = "slow"]
#[case::on_2_10("2.10.26")]
#[tokio::test]
async fn does_not_restore_evicted_messages(#[case] version: &str) {
    for limits in [
        json!({ "max_msgs": 40 }),
        json!({ "max_msgs_per_subject": 1 }),
    ] {
        let context = TestContext::start_version(1, version).await;
        context.create_stream(STREAM, 1, &limits).await;
        for number in 0..100 {
            let message = OutgoingMessage {
                subject: format!("{STREAM}.{}", number % 7),
                headers: Vec::new(),
                payload: format!("payload {number}").into(),
            };
            let published = context.connection.publish(&message, TIMEOUT).await;
            published.unwrap();
        }
        let before = context.connection.stream_info(STREAM).await.unwrap().state;
        assert!(before.messages < 100, "{limits} evicts nothing");
        let summary = context.back_up(STREAM, "backup").await;
        assert_eq!(
            summary.manifest.messages, before.messages,
            "{version} {limits}"
        );
        context.delete_stream(STREAM).await;
        let restored = context.restore(&summary.directory, None).await;
        assert_eq!(restored.messages, before.messages, "{version} {limits}");
    }
}

//! Backups of a stream that evicts messages. Snapshots of servers up to 2.14 then lack messages that the stream still
//! has. The backup detects this and requests another snapshot.

use std::path::Path;
use std::sync::Arc;

use lifeboat_archive::internal::BackupLayout;
use lifeboat_client::internal::SnapshotOptions;
use lifeboat_engine::internal::backup::{
    BackupError, BackupOptions, BackupSummary, back_up_stream,
};
use rstest::rstest;
use serde_json::json;

use crate::support::context::{STREAM, TestContext};
use crate::support::gate::Gate;
use crate::support::read_archive;

/// The number and size of the messages in the stream: five full blocks of 8 MiB.
const MESSAGES: u64 = 635;
const BYTES: usize = 64 << 10;
/// Just over the first block. Its removal shifts the server's list of blocks, so the snapshot silently skips another one.
const EVICTED: u64 = 130;

/// Backs up a full stream, which evicts its first block while the server sends it.
async fn back_up_during_eviction(
    version: &str,
    target: &Path,
    retries: u32,
) -> Result<BackupSummary, BackupError> {
    let context = TestContext::start_version(1, version).await;
    context
        .create_stream(STREAM, 1, &json!({ "max_msgs": MESSAGES }))
        .await;
    context.publish_bulk(STREAM, MESSAGES, BYTES).await;
    let gate = Gate::before(&context.cluster.client_urls()[0]).await;
    let connection = context.connect_to(vec![gate.address.clone()]).await;
    let options = BackupOptions {
        snapshot: SnapshotOptions {
            window_bytes: Some(256 << 10),
            ..SnapshotOptions::default()
        },
        retries,
        ..BackupOptions::default()
    };
    let backup = back_up_stream(&connection, STREAM, target, options, Arc::new(()));
    let eviction = async {
        let subject = format!("{STREAM}.new");
        let publishes = (0..EVICTED).map(|_| context.client.request(subject.clone(), "".into()));
        futures_util::future::try_join_all(publishes).await.unwrap();
    };
    tokio::join!(backup, gate.hold_during(eviction)).0
}

#[rstest]
#[case::on_2_10("2.10.26", 2)]
#[case::on_2_12("2.12.8", 2)]
#[case::on_2_14("2.14.6", 2)]
#[case::on_2_15("2.15.1", 1)]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn backs_up_all_messages_during_eviction(#[case] version: &str, #[case] snapshots: u32) {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("backup");
    let summary = back_up_during_eviction(version, &target, 1).await.unwrap();
    assert_eq!(summary.attempts, snapshots);
    let archive = BackupLayout::at(&target).archive(summary.manifest.format);
    let saved = read_archive(&archive).unwrap().messages;
    // The stream had these during the whole backup.
    for sequence in EVICTED + 1..=MESSAGES {
        assert!(saved.contains_key(&sequence), "{sequence} is missing");
    }
}

/// In place of the skipped block, the snapshot has its last one twice.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn incomplete_snapshot_leaves_no_backup() {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("backup");
    let error = back_up_during_eviction("2.12.8", &target, 0)
        .await
        .unwrap_err();
    assert!(
        matches!(error, BackupError::DamagedSnapshot { .. }),
        "{error:?}"
    );
    assert!(!target.exists());
}

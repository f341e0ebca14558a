//! Backups of a stream that evicts messages. Snapshots of servers up to 2.14 then lack messages that the stream still
//! has. The backup detects this and requests another snapshot.

use std::sync::{Arc, Mutex};

use lifeboat_archive::Archive;
use lifeboat_archive::{BackupLayout, Level};
use lifeboat_engine::backup::{BackupError, BackupOptions, Progress, back_up_stream};
use lifeboat_engine::jetstream::SnapshotOptions;
use rstest::rstest;
use serde_json::json;
use tokio::task::JoinHandle;

use crate::support::context::{STREAM, TestContext, log};

/// The number and size of the messages in the stream: about 50 MiB, in blocks of 8 MiB.
const MESSAGES: u64 = 800;
const BYTES: usize = 64 << 10;

/// Collects the notes of a backup.
#[derive(Default)]
struct Notes(Mutex<Vec<String>>);

impl Progress for Notes {
    fn phase(&self, _name: &'static str, _total: Option<u64>) {}
    fn done(&self, _steps: u64) {}
    fn note(&self, text: &str) {
        self.0.lock().unwrap().push(text.to_owned());
    }
}

/// Publishes messages until it is dropped.
struct Publisher(JoinHandle<()>);

impl Publisher {
    fn start(context: &TestContext) -> Self {
        let client = context.client.clone();
        Self(tokio::spawn(async move {
            let payload = bytes::Bytes::from(vec![7; BYTES]);
            loop {
                // It waits for each acknowledgement, so that the server has time for the snapshot.
                let _answer = client.request(format!("{STREAM}.x"), payload.clone()).await;
            }
        }))
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[rstest]
#[tokio::test]
async fn backs_up_all_messages_during_eviction(
    #[values("2.10.26", "2.12.8", "2.14.6", "2.15.1")] version: &str,
) {
    let context = TestContext::start_version(1, version).await;
    context
        .create_stream(STREAM, 1, &json!({ "max_msgs": MESSAGES }))
        .await;
    context.publish_bulk(STREAM, MESSAGES, BYTES).await;
    let publisher = Publisher::start(&context);
    let options = BackupOptions {
        snapshot: SnapshotOptions {
            // Small chunks make the snapshot slower.
            chunk_bytes: Some(16 << 10),
            window_bytes: Some(256 << 10),
            ..SnapshotOptions::default()
        },
        retries: 20,
    };
    let mut incomplete = 0;
    for number in 0..4 {
        let notes = Arc::new(Notes::default());
        let target = context.path(&format!("backup-{number}"));
        let before = context.connection.stream_info(STREAM).await.unwrap().state;
        let summary =
            back_up_stream(&context.connection, STREAM, &target, options, notes.clone()).await;
        let after = context.connection.stream_info(STREAM).await.unwrap().state;
        let notes = notes.0.lock().unwrap();
        incomplete += notes
            .iter()
            .filter(|note| !note.contains("connection"))
            .count();
        log(&format!("{version} #{number}: {notes:?}"));
        let summary = match summary {
            Ok(summary) => summary,
            // All 21 snapshots were incomplete.
            Err(BackupError::RetriesExhausted { failure, .. }) => {
                assert!(
                    matches!(*failure, BackupError::IncompleteSnapshot { .. }),
                    "{failure}"
                );
                assert!(!target.exists());
                continue;
            }
            Err(error) => panic!("{version}: {error}"),
        };
        let archive = BackupLayout::at(&target).archive(summary.manifest.format);
        let scan = Archive::open(&archive)
            .unwrap()
            .scan(Level::Content)
            .unwrap();
        // The archive has all messages that the stream had during the whole backup.
        for sequence in after.first_seq..=before.last_seq {
            assert!(
                scan.live.contains(sequence) || scan.evicted.contains(sequence),
                "{version}: {sequence} of {before:?} to {after:?}"
            );
        }
    }
    drop(publisher);
    if version == "2.15.1" {
        assert_eq!(incomplete, 0);
    }
}

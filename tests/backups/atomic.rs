//! Backups of streams that receive atomic batches.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lifeboat_client::internal::{Connection, OutgoingMessage};
use lifeboat_wait::pause_for;
use rstest::rstest;
use serde_json::json;
use tokio::task::block_in_place;

use crate::support::context::{STREAM, TIMEOUT, TestContext};
use crate::support::read_archive;

/// Writes the number of a batch to some keys.
async fn publish(connection: &Connection, batch: u64, keys: &[u64], bytes: usize) {
    let message = |(position, key): (usize, &u64)| {
        let mut headers = vec![
            ("Nats-Batch-Id", batch.to_string()),
            ("Nats-Batch-Sequence", position.to_string()),
        ];
        headers.extend((position == keys.len()).then(|| ("Nats-Batch-Commit", String::from("1"))));
        OutgoingMessage {
            subject: format!("{STREAM}.{key}"),
            headers: (headers
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value)))
            .collect(),
            payload: format!("{batch:<bytes$}").into(),
        }
    };
    let mut messages: Vec<_> = (1..).zip(keys).map(message).collect();
    let commit = messages.pop().unwrap();
    connection.stage_batch(&messages, TIMEOUT).await.unwrap();
    connection.publish(&commit, TIMEOUT).await.unwrap();
}

/// The keys that a batch writes. The first one writes all.
fn keys_of(batch: u64, size: usize) -> Vec<u64> {
    let mut keys: Vec<_> = (0..1000).collect();
    fastrand::Rng::with_seed(batch).shuffle(&mut keys);
    keys.truncate(if batch == 0 { 1000 } else { size });
    keys
}

/// A snapshot of the log often begins inside a batch. One of the bucket often lacks a key, whose successor is part of a batch.
#[rstest]
#[case::log(json!({ "allow_atomic": true }), 1000, 8)]
#[case::bucket(json!({ "allow_atomic": true, "max_msgs_per_subject": 1 }), 3, 8000)]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_key_is_older_than_another_one_of_its_batch(
    #[case] fields: serde_json::Value,
    #[case] size: usize,
    #[case] bytes: usize,
) {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_stream(STREAM, 1, &fields).await;
    let connection = context.connect().await;
    publish(&connection, 0, &keys_of(0, size), bytes).await;
    let publishing = tokio::spawn(async move {
        for batch in 1..=u64::MAX {
            publish(&connection, batch, &keys_of(batch, size), bytes).await;
            pause_for(Duration::from_millis(10)).await;
        }
    });
    let mut complete = 0;
    for attempt in 0..8 {
        let directory = context.path(&format!("backup-{attempt}"));
        let called = block_in_place(|| context.call_backup(STREAM, &directory));
        // On a busy machine, the publisher can outrun the repair.
        if called.stderr.contains("pause the publishers") {
            let _incomplete = called.expect_code(12);
            continue;
        }
        let _complete = called.expect_code(0);
        let archive = directory.join("stream.arc.s2");
        let mut batches = BTreeMap::new();
        for message in read_archive(&archive).unwrap().messages.into_values() {
            let batch = std::str::from_utf8(&message.payload).unwrap().trim();
            batches.insert(message.subject.clone(), batch.parse::<u64>().unwrap());
        }
        for batch in batches.values().collect::<BTreeSet<_>>() {
            for key in keys_of(*batch, size) {
                let found = batches[&format!("{STREAM}.{key}")];
                assert!(
                    found >= *batch,
                    "key {key} of batch {batch} is from {found}"
                );
            }
        }
        complete += 1;
    }
    assert!(complete > 0 && !publishing.is_finished());
    publishing.abort();
}

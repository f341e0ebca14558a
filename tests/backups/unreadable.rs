//! Servers respond with "no message found" to every error of their store. That must not count as a deletion.

use std::time::Duration;

use lifeboat_wait::pause_for;
use rstest::rstest;
use serde_json::{Value, json};
use tokio::task::{JoinSet, block_in_place};

use super::bounded::start_editing_link;
use crate::support::Lifeboat;
use crate::support::context::{STREAM, TestContext};

/// Changes the subject of each read, so that the server finds no message.
fn misdirect_reads(requests: &mut [u8]) {
    const FIELD: &[u8] = b"_by_subj\":\"";
    let fields: Vec<_> = memchr::memmem::find_iter(requests, FIELD).collect();
    for at in fields {
        if let Some(first) = requests.get_mut(at + FIELD.len()) {
            *first = b'x';
        }
    }
}

#[rstest]
#[case::bucket(json!({ "max_msgs_per_subject": 1 }), "subject \"ORDERS.busy\"")]
#[case::queue(json!({ "retention": "workqueue" }), "from sequence")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn what_the_server_lists_and_does_not_find_is_missing(
    #[case] fields: Value,
    #[case] named: &str,
) {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_stream(STREAM, 1, &fields).await;
    let client = context.client.clone();
    // They exceed the window of a snapshot, so the server reads the last key late.
    for key in 0..40 {
        let mut value = vec![0; 512 << 10];
        fastrand::fill(&mut value);
        let subject = format!("{STREAM}.{key}");
        client.request(subject, value.into()).await.unwrap();
    }
    let mut writer = JoinSet::new();
    writer.spawn(async move {
        for round in 1..=u64::MAX {
            for _ in 0..2 {
                let subject = format!("{STREAM}.busy");
                client.request(subject, "value".into()).await.unwrap();
            }
            let first = json!({ "seq": 39 + 2 * round, "no_erase": true }).to_string();
            let call = format!("$JS.API.STREAM.MSG.DELETE.{STREAM}");
            client.request(call, first.into()).await.unwrap();
            pause_for(Duration::from_millis(20)).await;
        }
    });
    let mut connect = context.connect_arguments();
    let delay = |bytes| Duration::from_micros(bytes / 16);
    connect[1] = start_editing_link(connect[1].clone(), delay, misdirect_reads).await;
    let backup = ["backup", "stream", STREAM, "b", "--retries=0"].map(String::from);
    let called = block_in_place(|| Lifeboat::new().call(&[&backup[..], &connect].concat()));
    let called = called.expect_code(12);
    let output = called.stdout + &called.stderr;
    assert!(
        output.contains(named) && output.contains("the server could not read"),
        "{output}"
    );
}

/// The step `delete_messages` relies on this when a consumer or a limit is faster than the step.
#[tokio::test]
async fn deleting_a_message_that_is_gone_finds_no_message() {
    let context = TestContext::start(1).await;
    context
        .create_stream(STREAM, 1, &json!({ "max_msgs": 3 }))
        .await;
    context.publish_bulk(STREAM, 4, 10).await;
    context.connection.delete_message(STREAM, 3).await.unwrap();
    let (evicted, deleted) = (1, 3);
    for sequence in [evicted, deleted] {
        let error = context
            .connection
            .delete_message(STREAM, sequence)
            .await
            .unwrap_err();
        assert!(error.is_message_not_found(), "{sequence}: {error}");
    }
}

//! Restores into an account in which some streams have returned empty.

use lifeboat_wait::{Probe, until};
use serde_json::json;

use crate::support::context::{TIMEOUT, TestContext};

const STREAMS: [&str; 5] = ["BEGUN", "DRAINED", "EMPTY", "GONE", "HEALTHY"];

async fn messages(context: &TestContext) -> Vec<u64> {
    let mut counts = Vec::new();
    for stream in STREAMS {
        counts.push(
            context
                .connection
                .stream_info(stream)
                .await
                .unwrap()
                .state
                .messages,
        );
    }
    counts
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_streams_are_reported_or_replaced_and_the_others_stay() {
    let context = TestContext::start(1).await;
    for stream in STREAMS {
        let retention = if stream == "DRAINED" {
            "workqueue"
        } else {
            "limits"
        };
        context
            .create_stream(stream, 1, &json!({ "retention": retention }))
            .await;
        context.publish_bulk(stream, 10, 100).await;
    }
    let backup = context.path("nightly");
    let backup = backup.to_str().unwrap();
    let _saved = context.call(&["backup", "account", backup]).expect_code(0);
    let restore =
        |options: &[&str]| context.call(&[&["restore", "account", backup], options].concat());

    for request in [
        "DELETE.BEGUN",
        "DELETE.EMPTY",
        "DELETE.GONE",
        "PURGE.DRAINED",
    ] {
        context
            .api(&format!("STREAM.{request}"), &json!({}))
            .await
            .unwrap();
    }
    for stream in ["BEGUN", "EMPTY"] {
        context.create_stream(stream, 1, &json!({})).await;
    }
    for stream in ["BEGUN", "HEALTHY"] {
        context.publish_bulk(stream, 12, 100).await;
    }

    let skipped = restore(&["--if-exists", "skip", "--exclude", "GONE"])
        .expect_code(12)
        .stderr;
    let reports = Vec::from_iter(
        skipped
            .lines()
            .filter(|line| line.starts_with("incomplete")),
    );
    assert!(
        matches!(*reports, [begun, empty] if begun.contains("BEGUN: it exists, but has started again") && empty.contains("EMPTY: it exists, but is empty")),
        "{skipped}"
    );

    let replaced = restore(&["--replace-empty"]).expect_code(12).stderr;
    assert!(
        replaced.contains("BEGUN: it exists, but has started again")
            && replaced.contains("HEALTHY (22 messages)"),
        "{replaced}"
    );
    assert_eq!(messages(&context).await, [12, 0, 10, 10, 22]);

    let _repeated = restore(&["--replace-empty", "--exclude", "BEGUN"]).expect_code(0);
    assert_eq!(messages(&context).await, [12, 0, 10, 10, 22]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_surviving_copy_is_replaced_only_on_request() {
    let context = TestContext::start(1).await;
    context.create_stream("ORDERS", 1, &json!({})).await;
    context
        .create_stream(
            "COPY",
            1,
            &json!({ "subjects": [], "mirror": { "name": "ORDERS" } }),
        )
        .await;
    let backup = context.path("nightly");
    let backup = backup.to_str().unwrap();
    let _saved = context.call(&["backup", "account", backup]).expect_code(0);

    context.publish_bulk("ORDERS", 10, 100).await;
    let copied = async || {
        context
            .connection
            .stream_info("COPY")
            .await
            .unwrap()
            .state
            .messages
    };
    let caught_up = until(TIMEOUT, || async {
        match copied().await {
            10 => Probe::Ready(()),
            messages => Probe::Pending(messages.to_string()),
        }
    });
    caught_up.await.unwrap();

    context.delete_stream("ORDERS").await;
    for (options, code, messages) in [(&[][..], 15, 10), (&["--with-copies"], 0, 0)] {
        let _restored = context
            .call(&[&["restore", "account", backup, "--replace-empty"], options].concat())
            .expect_code(code);
        assert_eq!(copied().await, messages);
    }
}

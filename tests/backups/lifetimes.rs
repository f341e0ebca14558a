//! Messages with a time to live return as the stream had them.

use std::time::Duration;

use async_nats::HeaderMap;
use lifeboat_wait::pause_for;
use rstest::rstest;
use serde_json::json;

use crate::support::context::{STREAM, TestContext};

async fn publish_with_ttl(context: &TestContext, ttl: &str) {
    let mut headers = HeaderMap::new();
    headers.insert("Nats-TTL", ttl);
    let subject = format!("{STREAM}.new");
    let published = context
        .client
        .request_with_headers(subject, headers, "x".into());
    published.await.unwrap();
}

#[tokio::test]
async fn a_memory_mirror_keeps_the_messages_whose_ttl_it_ignores() {
    let context = TestContext::start_version(1, "2.15.1").await;
    let with_ttls = json!({ "allow_msg_ttl": true });
    context.create_stream(STREAM, 1, &with_ttls).await;
    let mirror = json!({ "subjects": [], "storage": "memory", "mirror": { "name": STREAM } });
    context.create_stream("KEPT", 1, &mirror).await;
    // The mirror is connected before the message that expires.
    publish_with_ttl(&context, "never").await;
    context.wait_messages("KEPT", 1).await;
    publish_with_ttl(&context, "2s").await;
    context.wait_messages("KEPT", 2).await;
    context.wait_messages(STREAM, 1).await;
    let before = context.content("KEPT").await.messages;
    let backup = context.path("backup");
    let _saved = context.call_backup("KEPT", &backup).expect_code(0);
    context.delete_stream("KEPT").await;

    let in_memory = context.call_restore(&backup, &["--set", "storage=memory"]);
    assert!(in_memory.expect_code(15).stderr.contains("Nats-TTL"));
    let plan = context.call_restore(&backup, &["--dry-run"]).expect_code(0);
    assert!(plan.stdout.contains("file storage"), "{}", plan.stdout);
    let _restored = context.call_restore(&backup, &[]).expect_code(0);
    assert_eq!(context.content("KEPT").await.messages, before);
}

#[rstest]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn a_message_that_never_expires_outlives_max_age(#[case] version: &str) {
    const MAX_AGE: Duration = Duration::from_secs(1);
    let context = TestContext::start_version(1, version).await;
    let limits = json!({ "allow_msg_ttl": true, "max_age": MAX_AGE.as_nanos() });
    context.create_stream(STREAM, 1, &limits).await;
    publish_with_ttl(&context, "never").await;
    let before = context.content(STREAM).await;
    let backup = context.path("backup");
    let _saved = context.call_backup(STREAM, &backup).expect_code(0);
    context.delete_stream(STREAM).await;
    pause_for(MAX_AGE).await;
    let _restored = context.call_restore(&backup, &[]).expect_code(0);
    assert_eq!(context.content(STREAM).await, before);
}

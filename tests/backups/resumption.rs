//! Where consumers and sources continue after a restore.

use std::time::Duration;

use lifeboat_wait::{Probe, until};
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TestContext, edit_json};
use lifeboat_model::internal::finding::{Findings, Kind};

const TIMEOUT: Duration = Duration::from_secs(30);
const UPSTREAM: &str = "UPSTREAM";

async fn create_consumer(context: &TestContext, name: &str, mut config: Value) {
    config["durable_name"] = json!(name);
    config["ack_policy"] = json!("explicit");
    let created = context.connection.create_consumer(STREAM, &config).await;
    created.unwrap();
}

async fn remaining(context: &TestContext, consumer: &str) -> Vec<u64> {
    let sequences = context.remaining_deliveries(consumer).await;
    sequences.into_iter().collect()
}

/// Backs up the stream, deletes it and restores it. Returns the notes of the restore.
async fn round_trip(context: &TestContext) -> String {
    let findings = save_and_restore(context).await;
    assert_eq!(findings.texts(Kind::Incomplete), Vec::<String>::new());
    findings.texts(Kind::Information).join("\n")
}

async fn save_and_restore(context: &TestContext) -> Findings {
    let backup = context.path("backup");
    let _saved = context.call_backup(STREAM, &backup).expect_code(0);
    context.delete_stream(STREAM).await;
    let summary = context.restore(&backup, None).await;
    assert_eq!(summary.missing_messages.total(), 0);
    summary.findings
}

#[rstest]
#[ignore = "slow"]
#[case::exported("2.12.8", 1, "memory", "workqueue")]
#[case::interest("2.15.1", 1, "file", "interest")]
#[ignore = "slow"]
#[case::cluster("2.15.1", 3, "file", "workqueue")]
#[tokio::test]
async fn jobs_that_reached_max_deliver_stay_in_the_stream(
    #[case] version: &str,
    #[case] nodes: usize,
    #[case] storage: &str,
    #[case] retention: &str,
) {
    let context = TestContext::start_version(nodes, version).await;
    let fields = json!({ "retention": retention, "storage": storage });
    context.create_stream(STREAM, nodes, &fields).await;
    let config = json!({ "max_deliver": 1, "ack_wait": 1_000_000_000, "filter_subject": format!("{STREAM}.*") });
    create_consumer(&context, "worker", config).await;
    context.publish_bulk(STREAM, 5, 10).await;
    context
        .consume(STREAM, "worker", 5, |index| index != 2)
        .await;
    assert!(remaining(&context, "worker").await.is_empty());
    // This acknowledgement moves the ack floor past the failed job.
    context.publish_bulk(STREAM, 1, 10).await;
    assert_eq!(remaining(&context, "worker").await, [6]);
    context.wait_messages(STREAM, 1).await;
    assert_eq!(round_trip(&context).await.matches("again").count(), 0);
    context.publish_bulk(STREAM, 1, 10).await;
    assert_eq!(remaining(&context, "worker").await, [7]);
    let job = context.connection.message_at(STREAM, 3).await.unwrap();
    assert!(job.is_some());
}

#[rstest]
#[ignore = "slow"]
#[case::on_2_14("2.14.6")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn memory_consumers_that_start_at_the_end_keep_their_backlog(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 3, 10).await;
    let config = json!({ "deliver_policy": "new", "mem_storage": true });
    create_consumer(&context, "billing", config).await;
    context.publish_bulk(STREAM, 3, 10).await;
    let _notes = round_trip(&context).await;
    assert_eq!(remaining(&context, "billing").await, [4, 5, 6]);
}

#[tokio::test]
#[ignore = "slow"]
async fn late_consumer_without_an_acknowledgement_gets_no_earlier_message() {
    let context = TestContext::start_version(1, "2.14.6").await;
    let memory = json!({ "storage": "memory" });
    context.create_stream(STREAM, 1, &memory).await;
    context.publish_bulk(STREAM, 5, 10).await;
    create_consumer(&context, "mailer", json!({ "deliver_policy": "new" })).await;
    context.publish_bulk(STREAM, 3, 10).await;
    context.consume(STREAM, "mailer", 2, |_| false).await;
    let _notes = round_trip(&context).await;
    assert_eq!(remaining(&context, "mailer").await, [6, 7, 8]);
}

/// The export of a memory stream has only the ack floors, like a snapshot of a 2.15 cluster.
#[tokio::test]
#[ignore = "slow"]
async fn repeats_what_follows_the_ack_floor_and_announces_the_number() {
    let context = TestContext::start_version(1, "2.14.6").await;
    let memory = json!({ "storage": "memory" });
    context.create_stream(STREAM, 1, &memory).await;
    context.publish_bulk(STREAM, 8, 10).await;
    for name in ["one", "two"] {
        create_consumer(&context, name, json!({})).await;
    }
    context.consume(STREAM, "one", 8, |index| index != 2).await;
    context
        .consume(STREAM, "two", 8, |index| index != 2 && index != 5)
        .await;
    let notes = round_trip(&context).await;
    assert!(
        notes.contains("consumer two receives up to 4 messages again"),
        "{notes}"
    );
    assert!(
        notes.contains("consumer one receives up to 5 messages again"),
        "{notes}"
    );
    // A count of 1 does not show which message is pending.
    assert_eq!(remaining(&context, "one").await, [3, 4, 5, 6, 7, 8]);
    assert_eq!(remaining(&context, "two").await, [3, 4, 5, 6, 7, 8]);
}

#[rstest]
#[ignore = "slow"]
#[case::start("2.12.8", 1, "memory", false)]
#[case::index("2.15.1", 1, "file", false)]
#[ignore = "slow"]
#[case::index_on_one_replica("2.15.1", 3, "file", true)]
#[tokio::test]
async fn a_queue_does_not_source_finished_jobs_again(
    #[case] version: &str,
    #[case] nodes: usize,
    #[case] storage: &str,
    #[case] keeps_first: bool,
) {
    let context = TestContext::start_version(nodes, version).await;
    context.create_stream(UPSTREAM, 1, &json!({})).await;
    context.publish_bulk(UPSTREAM, 5, 10).await;
    let fields =
        json!({ "retention": "workqueue", "storage": storage, "sources": [{ "name": UPSTREAM }] });
    context.create_stream(STREAM, nodes, &fields).await;
    create_consumer(&context, "worker", json!({})).await;
    context.wait_messages(STREAM, 5).await;
    let is_finished: fn(usize) -> bool = if keeps_first {
        |index| index > 0
    } else {
        |_| true
    };
    context.consume(STREAM, "worker", 5, is_finished).await;
    context.wait_messages(STREAM, u64::from(keeps_first)).await;
    // The followers lack the position.
    let gaps = save_and_restore(&context).await.texts(Kind::Incomplete);
    assert_eq!(gaps.len(), usize::from(nodes > 1), "{gaps:?}");
    context.publish_bulk(UPSTREAM, 1, 20).await;
    let info = until(TIMEOUT, || async {
        match context.connection.last_message(STREAM, ">").await {
            Ok(Some(last)) if last.payload.len() == 20 => {
                Probe::Ready(context.connection.stream_info(STREAM).await.unwrap())
            }
            other => Probe::Pending(format!("{other:?}")),
        }
    });
    let info = info.await.unwrap();
    assert_eq!(info.state.last_seq, 6);
    assert_eq!(info.config["sources"][0]["opt_start_seq"], Value::Null);
    assert_eq!(info.config["max_msg_size"], -1);

    let backup = context.path("backup");
    edit_json(&backup.join("lifeboat-sources.json"), |file| {
        file["positions"]["UPSTREAM > >"] = json!(9)
    });
    let _damaged = context
        .call_offline(&["verify", backup.to_str().unwrap()])
        .expect_code(13);
}

#[tokio::test]
#[ignore = "slow"]
async fn the_consumer_of_a_sourcing_stream_resumes_at_its_ack_floor() {
    let context = TestContext::start_version(1, "2.14.6").await;
    context
        .create_stream(STREAM, 1, &json!({ "retention": "workqueue" }))
        .await;
    // This is how servers create it. It has pending messages as long as nothing answers its flow control.
    let config = json!({
        "durable_name": "JS_SRC_test",
        "ack_policy": "flow_control",
        "deliver_subject": "copy",
        "flow_control": true,
        "idle_heartbeat": 1_000_000_000,
        "sourcing": true,
    });
    context
        .connection
        .create_consumer(STREAM, &config)
        .await
        .unwrap();
    let subscription = context.client.subscribe("copy").await.unwrap();
    context.publish_bulk(STREAM, 3, 10).await;
    let pending = until(TIMEOUT, || async {
        match context.consumer_status("JS_SRC_test").await {
            (_, 3, _) => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    });
    pending.await.unwrap();
    drop(subscription);
    assert_eq!(round_trip(&context).await, "");
    context.wait_messages(STREAM, 3).await;
}

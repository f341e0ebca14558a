//! Tests of the audit's comparison of consumers with the end of their stream.

use std::fs;

use lifeboat_harness::StoreArea;
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::topics;
use lifeboat_triage::internal::audit::{Rules, check, observe};
use serde_json::json;

use crate::support::context::{STREAM, TestContext};

/// Returns the consumer and the description of each finding about a consumer that is ahead.
fn consumers_ahead(context: &TestContext) -> Vec<(String, String)> {
    let audit = context.call(&["audit", "--json"]).json();
    let findings = audit["findings"].as_array().unwrap().iter();
    let ahead = findings.filter(|finding| finding["kind"] == "consumer-ahead");
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    let ahead = ahead.map(|finding| (text(&finding["consumer"]), text(&finding["detail"])));
    ahead.collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn reports_a_consumer_beyond_the_end_of_its_stream() {
    let context = TestContext::start_version(1, "2.12.8").await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 15, 10).await;
    let reader = json!({ "durable_name": "billing", "ack_policy": "explicit" });
    let waiting = json!({
        "durable_name": "waiting", "deliver_policy": "by_start_sequence", "opt_start_seq": 100,
    });
    for config in [reader, waiting] {
        let created = context.connection.create_consumer(STREAM, &config).await;
        created.unwrap();
    }
    context.consume(STREAM, "billing", 15, |_| true).await;
    assert_eq!(consumers_ahead(&context), []);

    // A power failure loses the last five messages, but not the state of the consumer.
    let (node, store) = (context.cluster.node("n1"), context.path("store"));
    let area = StoreArea::Stream {
        account: context.cluster.credentials().account.clone(),
        stream: STREAM.to_owned(),
    };
    node.stop().await.unwrap();
    assert!(node.copy_store(&area, &store).await.unwrap());
    let block = fs::read(store.join("msgs/1.blk")).unwrap();
    fs::write(store.join("msgs/1.blk"), &block[..block.len() / 15 * 10]).unwrap();
    fs::remove_file(store.join("msgs/index.db")).unwrap();
    node.replace_store(&area, &store).await.unwrap();
    node.start().await.unwrap();

    let ahead = consumers_ahead(&context);
    assert_eq!(ahead.len(), 1, "{ahead:?}");
    let (consumer, detail) = &ahead[0];
    assert_eq!(consumer, "billing");
    assert!(detail.contains("the next 5 messages"), "{detail}");
    assert!(detail.ends_with("opt_start_seq 11"), "{detail}");
}

#[tokio::test]
async fn a_consumer_that_follows_a_busy_stream_is_not_ahead() {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    let _deliveries = context.client.subscribe("deliveries").await.unwrap();
    let config =
        json!({ "durable_name": "live", "deliver_subject": "deliveries", "ack_policy": "none" });
    let connection = &context.connection;
    connection.create_consumer(STREAM, &config).await.unwrap();
    let rules = Rules {
        now: time::OffsetDateTime::now_utc(),
        max_age: None,
        max_lag: 0,
        max_last_seen: None,
    };
    let audits = async {
        for _ in 0..20 {
            let facts = observe(connection, None, &NameFilter::default()).await;
            let facts = facts.unwrap();
            assert_eq!(facts.streams[0].consumers.len(), 1);
            let findings = check(&facts, &rules);
            let mut found = findings.iter().map(|finding| finding.topic);
            assert!(
                found.all(|topic| topic != topics::CONSUMER_AHEAD),
                "{findings:?}"
            );
        }
    };
    tokio::select! {
        () = audits => {}
        () = context.publish_bulk(STREAM, u64::MAX, 10) => {}
    }
}

//! The audit finds what the backups have and the account lacks.

use serde_json::json;

use crate::backup::context::TestContext;

fn audit(context: &TestContext, options: &[&str]) -> Vec<String> {
    let backups = context.path("nightly");
    let arguments = [
        "audit",
        "--json",
        "--fail-on",
        "never",
        "--backups",
        backups.to_str().unwrap(),
    ];
    let report = context
        .call(&[&arguments, options].concat())
        .expect_code(0)
        .json();
    let findings = report["findings"].as_array().unwrap().iter();
    let lines = findings.map(|one| {
        ["severity", "kind", "stream"]
            .map(|key| one[key].as_str().unwrap())
            .join(" ")
    });
    lines.filter(|line| line.contains("-gone")).collect()
}

#[tokio::test]
async fn what_only_the_backups_have_is_a_finding_until_it_is_dismissed() {
    let context = TestContext::start(1).await;
    for stream in ["DELETED", "PURGED", "REFILLED", "UNREAD", "FULL"] {
        let limit = if stream == "FULL" { 10 } else { -1 };
        context
            .create_stream(stream, 1, &json!({ "max_msgs": limit }))
            .await;
        context.publish_bulk(stream, 10, 10).await;
    }
    let consumer = json!({ "durable_name": "billing", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer("UNREAD", &consumer)
        .await
        .unwrap();
    let nightly = context.path("nightly");
    let _saved = context
        .call(&["backup", "account", nightly.to_str().unwrap()])
        .expect_code(0);
    context.publish_bulk("FULL", 15, 10).await;
    assert_eq!(audit(&context, &[]), [""; 0]);

    context.delete_stream("DELETED").await;
    context.connection.purge_stream("PURGED", 2).await.unwrap();
    context.delete_stream("REFILLED").await;
    context.create_stream("REFILLED", 1, &json!({})).await;
    context.publish_bulk("REFILLED", 20, 10).await;
    context
        .api("CONSUMER.DELETE.UNREAD.billing", &json!({}))
        .await
        .unwrap();
    let expected = [
        "critical stream-gone DELETED",
        "critical messages-gone PURGED",
        "critical messages-gone REFILLED",
        "warning consumer-gone UNREAD",
    ];
    assert_eq!(audit(&context, &[]), expected);
    let dismissed = ["--dismiss", "DEL*", "--dismiss", "UNREAD/billing"];
    assert_eq!(audit(&context, &dismissed), expected[1..3]);
}

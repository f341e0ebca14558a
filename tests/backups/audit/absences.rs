//! The audit finds what the backups have and the account lacks.

use serde_json::json;

use crate::support::context::TestContext;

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
        "critical consumer-gone UNREAD",
    ];
    assert_eq!(audit(&context, &[]), expected);
    let dismissed = ["--accept", "DEL*", "--accept", "UNREAD/billing"];
    assert_eq!(audit(&context, &dismissed), expected[1..3]);
}

#[tokio::test]
async fn a_backup_after_a_loss_does_not_hide_it() {
    let context = TestContext::start(1).await;
    let back_up = |night: &str| {
        let path = context.path("nightly").join(night);
        let called = context.call(&["backup", "account", path.to_str().unwrap()]);
        let _saved = called.expect_code(0);
        path
    };
    let full = json!({ "max_msgs": 10 });
    context.create_stream("FULL", 1, &full).await;
    context.publish_bulk("FULL", 10, 10).await;
    for stream in ["EMPTY", "LONGER"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 10, 10).await;
    }
    let before = back_up("1");
    for stream in ["EMPTY", "LONGER"] {
        context.delete_stream(stream).await;
        context.create_stream(stream, 1, &json!({})).await;
    }
    for night in ["2", "3"] {
        context.publish_bulk("LONGER", 15, 10).await;
        context.publish_bulk("FULL", 15, 10).await;
        back_up(night);
    }
    let expected = [
        "critical messages-gone EMPTY",
        "critical messages-gone LONGER",
    ];
    assert_eq!(audit(&context, &[]), expected);
    context.delete_stream("EMPTY").await;
    context.restore(&before.join("EMPTY"), None).await;
    assert_eq!(audit(&context, &["--accept", "LONGER"]), [""; 0]);
}

//! `config apply --update-streams` removes no message, and lets no source repeat one.

use std::fs;
use std::time::Duration;

use async_nats::HeaderMap;
use lifeboat_wait::pause_for;
use serde_json::{Value, json};

use crate::support::Called;
use crate::support::context::TestContext;

const MESSAGES: u64 = 6;

/// Publishes three messages on each of the subjects `NAME.a` and `NAME.b`.
async fn fill(context: &TestContext, stream: &str) {
    for token in ["a", "b"].repeat(3) {
        let subject = format!("{stream}.{token}");
        context
            .publish_acknowledged(&subject, None, "x".into())
            .await;
    }
}

fn with(mut config: Value, changes: &Value) -> Value {
    for (field, value) in changes.as_object().unwrap() {
        config[field] = value.clone();
    }
    config
}

async fn changed_stream(context: &TestContext, stream: &str, changes: &Value) -> Value {
    let info = context.connection.stream_info(stream).await.unwrap();
    with(info.config, changes)
}

fn apply(context: &TestContext, config: &Value, options: &[&str]) -> Called {
    let path = context.path("update.json");
    fs::write(&path, config.to_string()).unwrap();
    let command = ["config", "apply", "--update-streams"];
    context.call(&[&command, options, &[path.to_str().unwrap()]].concat())
}

async fn messages(context: &TestContext, stream: &str) -> u64 {
    let info = context.connection.stream_info(stream).await.unwrap();
    info.state.messages
}

async fn expect_refusal(context: &TestContext, stream: &str, config: &Value, reason: &str) {
    let plan = apply(context, config, &["--dry-run", "--json"]).expect_code(15);
    assert_eq!(plan.json()["findings"][0]["name"], "evicting-settings");
    let error = apply(context, config, &[]).expect_code(15).stderr;
    assert!(error.contains(reason), "{error}");
    assert_eq!(messages(context, stream).await, MESSAGES, "{config}");
}

#[tokio::test]
async fn an_update_that_removes_messages_is_refused() {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    fill(&context, "S").await;
    // The first message has to be older than the shortest `max_age`.
    pause_for(Duration::from_millis(200)).await;

    let old = json!({ "max_age": 100_000_000, "duplicate_window": 100_000_000 });
    for (changes, reason) in [
        (json!({ "max_msgs": 5 }), "less than its 6 messages"),
        (json!({ "max_bytes": 100 }), "max_bytes 100"),
        (json!({ "max_msgs_per_subject": 2 }), "all but 2 messages"),
        (json!({ "retention": "interest" }), "no consumer waits"),
        (json!({ "first_seq": 2 }), "first_seq 2"),
        (old, "max_age 100ms"),
    ] {
        let config = changed_stream(&context, "S", &changes).await;
        expect_refusal(&context, "S", &config, reason).await;
    }
}

#[tokio::test]
async fn limits_that_the_stream_meets_are_applied() {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    fill(&context, "S").await;
    let limits = json!({
        "max_msgs": MESSAGES, "max_msgs_per_subject": 3, "max_bytes": 1000, "max_age": "24h", "first_seq": 1,
    });
    let config = changed_stream(&context, "S", &limits).await;
    let _applied = apply(&context, &config, &[]).expect_code(0);
    assert_eq!(messages(&context, "S").await, MESSAGES);

    context.create_stream("EMPTY", 1, &json!({})).await;
    let changes = json!({ "retention": "interest", "max_age": "10m" });
    let config = changed_stream(&context, "EMPTY", &changes).await;
    let _applied = apply(&context, &config, &[]).expect_code(0);
}

#[tokio::test]
async fn a_stream_above_its_limit_does_not_begin_to_evict() {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    fill(&context, "S").await;
    let rejecting = json!({ "max_msgs": 2, "discard": "new" });
    let config = changed_stream(&context, "S", &rejecting).await;
    let _applied = apply(&context, &config, &[]).expect_code(0);

    let config = changed_stream(&context, "S", &json!({ "discard": "old" })).await;
    expect_refusal(&context, "S", &config, "max_msgs 2").await;
}

#[tokio::test]
async fn a_file_is_accepted_after_the_advised_change() {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    fill(&context, "S").await;
    let config = changed_stream(&context, "S", &json!({ "max_msgs": 2 })).await;
    expect_refusal(&context, "S", &config, "nats stream edit").await;

    context.api("STREAM.UPDATE.S", &config).await.unwrap();
    let _matches = apply(&context, &config, &[]).expect_code(0);
    assert_eq!(messages(&context, "S").await, 2);
}

#[tokio::test]
async fn a_consumer_of_an_interest_stream_keeps_its_messages() {
    let context = TestContext::start(1).await;
    let consumer = json!({ "durable_name": "C", "ack_policy": "explicit" });
    for (stream, retention) in [("JOBS", "interest"), ("LOG", "limits")] {
        let fields = json!({ "retention": retention });
        context.create_stream(stream, 1, &fields).await;
        let creation = context.connection.create_consumer(stream, &consumer);
        creation.await.unwrap();
        fill(&context, stream).await;
    }
    let file = |stream: &str, changes| json!({ "stream_name": stream, "config": with(consumer.clone(), &changes) });

    let narrower = file("JOBS", json!({ "filter_subject": "JOBS.a" }));
    expect_refusal(&context, "JOBS", &narrower, "its new filter").await;
    let expiring = file("JOBS", json!({ "inactive_threshold": 1_000_000_000 }));
    expect_refusal(&context, "JOBS", &expiring, "inactive_threshold 1s").await;

    for (stream, filter) in [("JOBS", "JOBS.*"), ("LOG", "LOG.a")] {
        let config = file(stream, json!({ "filter_subject": filter }));
        let _applied = apply(&context, &config, &[]).expect_code(0);
        assert_eq!(messages(&context, stream).await, MESSAGES);
    }
}

#[tokio::test]
async fn a_mirror_does_not_begin_to_obey_copied_ttls() {
    let context = TestContext::start(1).await;
    let ttls = json!({ "allow_msg_ttl": true });
    context.create_stream("S", 1, &ttls).await;
    let mirror = json!({ "subjects": [], "mirror": { "name": "S" } });
    context.create_stream("COPY", 1, &mirror).await;
    let mut headers = HeaderMap::new();
    headers.insert("Nats-TTL", "1h");
    for _ in 0..MESSAGES {
        context
            .publish_acknowledged("S.a", Some(headers.clone()), "x".into())
            .await;
    }
    context.wait_messages("COPY", MESSAGES).await;

    let config = changed_stream(&context, "COPY", &ttls).await;
    expect_refusal(&context, "COPY", &config, "with allow_msg_ttl").await;
}

#[tokio::test]
async fn ttls_are_allowed_unless_a_stored_message_has_one() {
    let context = TestContext::start(1).await;
    let ttls = json!({ "allow_msg_ttl": true });
    context.create_stream("S", 1, &ttls).await;
    let source = json!({ "sources": [{ "name": "S" }] });
    context.create_stream("FORMER", 1, &source).await;
    for sequence in 1..=MESSAGES {
        let mut headers = HeaderMap::new();
        headers.insert(if sequence == 4 { "Nats-TTL" } else { "Age" }, "1h");
        context
            .publish_acknowledged("S.a", Some(headers), "x".into())
            .await;
    }
    context.wait_messages("FORMER", MESSAGES).await;
    let config = changed_stream(&context, "FORMER", &json!({ "sources": [] })).await;
    let _applied = apply(&context, &config, &[]).expect_code(0);

    let config = changed_stream(&context, "FORMER", &ttls).await;
    expect_refusal(&context, "FORMER", &config, "header of message 4").await;

    context.create_stream("PLAIN", 1, &json!({})).await;
    fill(&context, "PLAIN").await;
    let config = changed_stream(&context, "PLAIN", &ttls).await;
    let _applied = apply(&context, &config, &[]).expect_code(0);
}

#[tokio::test]
async fn an_interest_stream_keeps_what_its_source_has_not_copied() {
    let context = TestContext::start(1).await;
    let interest = json!({ "retention": "interest" });
    context.create_stream("JOBS", 1, &interest).await;
    let consumer = json!({ "durable_name": "C", "ack_policy": "explicit" });
    let creation = context.connection.create_consumer("JOBS", &consumer);
    creation.await.unwrap();
    let source = json!({ "sources": [{ "name": "JOBS" }] });
    context.create_stream("COPY", 1, &source).await;
    fill(&context, "JOBS").await;

    let narrower = json!([{ "name": "JOBS", "filter_subject": "JOBS.a" }]);
    for sources in [json!([]), narrower] {
        let config = changed_stream(&context, "COPY", &json!({ "sources": sources })).await;
        expect_refusal(&context, "JOBS", &config, "stop copying messages of JOBS").await;
    }
    let config = changed_stream(&context, "COPY", &json!({ "description": "new" })).await;
    let _applied = apply(&context, &config, &[]).expect_code(0);
}

#[tokio::test]
async fn a_changed_source_copies_no_message_again() {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    let source = json!({ "sources": [{ "name": "S", "filter_subject": "S.a" }] });
    context.create_stream("COPY", 1, &source).await;
    fill(&context, "S").await;
    context.wait_messages("COPY", 3).await;
    let file = async |source: Value| {
        changed_stream(&context, "COPY", &json!({ "sources": [source] })).await
    };

    let transforms = json!([{ "src": "S.a", "dest": "copied.a" }]);
    for source in [
        json!({ "name": "S" }),
        json!({ "name": "S", "subject_transforms": transforms }),
    ] {
        let config = file(source).await;
        let plan = apply(&context, &config, &["--dry-run", "--json"]).expect_code(15);
        assert_eq!(plan.json()["findings"][0]["name"], "harmed-copies");
        let error = apply(&context, &config, &[]).expect_code(15).stderr;
        assert!(error.contains("set opt_start_seq"), "{error}");
    }
    let disjoint = file(json!({ "name": "S", "filter_subject": "S.b" })).await;
    let _accepted = apply(&context, &disjoint, &["--dry-run"]).expect_code(0);

    let advised = file(json!({ "name": "S", "opt_start_seq": MESSAGES + 1 })).await;
    let _applied = apply(&context, &advised, &[]).expect_code(0);
    context
        .publish_acknowledged("S.b", None, "new".into())
        .await;
    context.wait_messages("COPY", 4).await;
    let fourth = context.connection.message_at("COPY", 4).await.unwrap();
    assert_eq!(fourth.unwrap().payload, "new");
}

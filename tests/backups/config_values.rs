//! A number that was meant in another unit is refused, unless a server has written it.

use std::fs;

use rstest::rstest;
use serde_json::{Value, json};

use crate::support::Lifeboat;
use crate::support::context::{TestContext, edit_json};

#[rstest]
#[case(json!({ "durable_name": "C", "ack_wait": 30 }), "write 30s")]
#[case(json!({ "durable_name": "C", "inactive_threshold": 1 }), "write 1s")]
#[case(json!({ "durable_name": "C", "backoff": [5000] }), "for milliseconds, 5s")]
#[case(json!({ "name": "S", "max_age": 604_800_000 }), "for milliseconds, 168h")]
#[case(json!({ "name": "S", "consumer_limits": { "inactive_threshold": 3600 } }), "write 1h")]
#[case(json!({ "name": "S", "max_msg_size": "3GB" }), "at most 2147483647")]
fn a_mistaken_number_reaches_no_server(#[case] config: Value, #[case] advice: &str) {
    let lifeboat = Lifeboat::new();
    let file = json!({ "stream_name": "S", "config": config });
    let file = lifeboat.scenario("mistake.json", &file.to_string());
    let apply = ["config", "apply", &file, "--server", "127.0.0.1:1"];
    let error = lifeboat.call(&apply).expect_code(2).stderr;
    assert!(error.contains(advice), "{error}");
}

#[rstest]
#[case("consumers = [{ name = 'C', ack_wait = 30 }]", "write 30s")]
#[case("config.max_age = 604800000", "for milliseconds, 168h")]
#[case("config.consumer_limits.inactive_threshold = 3600", "write 1h")]
#[case("config.max_msg_size = '3GB'", "at most 2147483647")]
fn a_scenario_with_a_mistaken_number_is_invalid(#[case] line: &str, #[case] advice: &str) {
    let lifeboat = Lifeboat::new();
    let text = format!(
        "name = 'x'\nabout = 'x'\nstep = [{{ run = '1s' }}]\nexpect.lost = 'nothing'\n[[stream]]\nname = 'S'\nsubjects = ['s.>']\n{line}"
    );
    let file = lifeboat.scenario("mistake.toml", &text);
    let error = lifeboat
        .call(&["drill", "check", &file])
        .expect_code(2)
        .stderr;
    assert!(error.contains(advice), "{error}");
}

#[tokio::test]
async fn the_durations_of_a_server_are_applied_again() {
    let context = TestContext::start(1).await;
    let week = json!({ "max_age": 604_800_000 });
    context.create_stream("S", 1, &week).await;
    let ack_waits = [("nack", 1), ("mistake", 30), ("short", 50_000_000)];
    for (name, ack_wait) in ack_waits {
        let config =
            json!({ "durable_name": name, "ack_policy": "explicit", "ack_wait": ack_wait });
        context
            .connection
            .create_consumer("S", &config)
            .await
            .unwrap();
    }
    let (files, backup) = (context.path("files"), context.path("backup"));
    let save = ["config", "save", files.to_str().unwrap()];
    let _saved = context.call(&save).expect_code(0);
    let _saved = context.call_backup("S", &backup).expect_code(0);

    for source in [&files, &backup] {
        context.delete_stream("S").await;
        let apply = ["config", "apply", source.to_str().unwrap()];
        let _applied = context.call(&apply).expect_code(0);
        let stream = context.connection.stream_info("S").await.unwrap();
        assert_eq!(stream.config["max_age"], week["max_age"]);
        for (name, ack_wait) in ack_waits {
            let config = context.connection.consumer_config("S", name).await;
            assert_eq!(config.unwrap().unwrap()["ack_wait"], ack_wait);
        }
    }

    // The numbers that the `nats` CLI can take stay, and an edit is checked like any other file.
    edit_json(&files.join("stream_S_consumer_nack.json"), |config| {
        assert_eq!(config["ack_wait"], 1);
        config["ack_wait"] = json!(30);
    });
    let apply = ["config", "apply", files.to_str().unwrap()];
    let _refused = context.call(&apply).expect_code(2);
}

#[tokio::test]
async fn nack_resources_keep_their_nanoseconds() {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    let file = context.path("consumer.yaml");
    let resource = "apiVersion: jetstream.nats.io/v1beta2
kind: Consumer
spec: {streamName: S, durableName: C, ackPolicy: explicit, ackWait: 30ns}";
    fs::write(&file, resource).unwrap();
    let apply = ["config", "apply", file.to_str().unwrap()];
    let _applied = context.call(&apply).expect_code(0);
    let config = context.connection.consumer_config("S", "C").await;
    assert_eq!(config.unwrap().unwrap()["ack_wait"], 30);
}

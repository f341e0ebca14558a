//! Clusters with the configuration file of a production server.

use std::fs;

use lifeboat_harness::{Cluster, ClusterBuilder, Error, ServerConfig, ServerRequest};
use serde_json::{Value, json};

use crate::support::{connect_any, create_stream, request, start};

fn read(text: &str) -> Result<ServerConfig, lifeboat_harness::ConfigError> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("nats.conf");
    fs::write(&path, text).unwrap();
    ServerConfig::read(path)
}

fn builder(text: &str) -> ClusterBuilder {
    Cluster::builder().server_config(read(text).unwrap())
}

async fn varz(cluster: &Cluster) -> Value {
    let monitor = cluster.node("n1").monitor().unwrap();
    monitor.get("/varz").await.unwrap()
}

#[tokio::test]
async fn servers_get_the_limits_and_timing_of_a_file() {
    let file = r#"
        LIMIT = 3MB
        max_payload: $LIMIT, MAX_CONN = 500; max_control_line 8192
        write_deadline: "7s"
        ping_interval: 50
        lame_duck_duration: "40s"
        lame_duck_grace_period: "100ms"
        jetstream { max_file: "5G", domain: hub, sync: always, unique_tag: "AZ:", limits { max_ha_assets: 9 } }
        cluster { port: 6222, pool_size: 2, compression { mode: s2_auto, rtt: [10ms, 50ms] } }
        accounts {
          SYS { users: [{ user: admin, password: $LIFEBOAT_TEST_UNSET }] }
          SHOP { jetstream { max_streams: 4 }, limits { max_subs: 900 } }
        }"#;
    let builder = builder(file).sync_interval("9s").storage_limits(1, 1 << 20);
    let usage = builder.config_usage().unwrap();
    assert_eq!(usage.replaced, ["cluster.port", "jetstream.sync_interval"]);
    assert_eq!(usage.not_used, ["accounts.SYS"]);
    let cluster = start(builder).await;
    let varz = varz(&cluster).await;
    for (pointer, expected) in [
        ("/max_payload", json!(3 << 20)),
        ("/max_connections", json!(500)),
        ("/max_control_line", json!(8192)),
        ("/write_deadline", json!(7_000_000_000_u64)),
        ("/ping_interval", json!(50_000_000_000_u64)),
        ("/cluster/pool_size", json!(2)),
        ("/jetstream/config/domain", json!("hub")),
        ("/jetstream/config/max_storage", json!(5_u64 << 30)),
        ("/jetstream/config/max_memory", json!(1 << 20)),
        ("/jetstream/config/sync_interval", json!(9_000_000_000_u64)),
    ] {
        assert_eq!(varz.pointer(pointer), Some(&expected), "{pointer}");
    }
    let client = connect_any(&cluster).await;
    // Each node has a tag with the unique prefix.
    create_stream(&client, "ORDERS", 3).await;
    let account = request(&client, "$JS.API.INFO", &json!({})).await.unwrap();
    assert_eq!(account["limits"]["max_streams"], 4);
    cluster.node("n3").stop().await.unwrap();
}

#[tokio::test]
async fn invalid_settings_have_the_message_of_the_server_and_their_line() {
    let file = "port: 4222\njetstream {\n  max_files: 1GB\n}\nwrite_deadline: \"soon\"\n";
    let error = builder(file).start().await.unwrap_err();
    assert!(matches!(error, Error::Config(_)), "{error}");
    for expected in [
        "nats.conf:3: `jetstream.max_files`: unknown field \"max_files\"",
        "nats.conf:5: `write_deadline`: error parsing write_deadline",
    ] {
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[tokio::test]
async fn syntax_errors_have_the_message_of_the_server_without_secrets() {
    let server = ServerRequest::from_env().unwrap().locate().unwrap();
    for (line, expected) in [
        (
            "token: \"sesame\"Q",
            "Parse error on line 4: 'Expected a map value terminator",
        ),
        (
            "token: \"sesame\\Q\"",
            "Parse error on line 4: 'Invalid escape character",
        ),
        (
            "token: 12-sesameQ",
            "Parse error on line 4: 'All ISO8601 dates",
        ),
        ("token: \"sesameQ", "Parse error on line 4: 'Unexpected EOF"),
    ] {
        let file = format!("# sesame\nauthorization {{\n  user: $USER_OF_SESAME\n  {line}\n}}\n");
        let error = read(&file).unwrap_err();
        assert!(!format!("{error:?}").contains("sesame"), "{error:?}");
        let message = error.with_message_of(&server).await.to_string();
        let (_, message) = message.split_once("nats.conf:4: ").unwrap();
        assert!(message.contains(expected), "{message}");
        assert!(
            !message.contains("sesame") && !message.contains('Q'),
            "{message}"
        );
    }
}

#[test]
fn variable_needs_a_value_only_if_its_setting_is_used() {
    let builder =
        builder("server_name: $LIFEBOAT_TEST_UNSET\njetstream { domain: $LIFEBOAT_TEST_UNSET }");
    let error = builder.config_usage().unwrap_err().to_string();
    let expected =
        "nats.conf:2: `jetstream.domain`: the variable `$LIFEBOAT_TEST_UNSET` is not set";
    assert!(error.contains(expected), "{error}");
    let usage = builder.domain("own").config_usage().unwrap();
    assert_eq!(usage.replaced, ["jetstream.domain", "server_name"]);
}

#[test]
fn limits_of_an_account_are_never_left_out_by_mistake() {
    let builder = builder("accounts { A { jetstream { streams: 1 } }, B { jetstream: on }, C {} }");
    let usage_of = |name| builder.clone().accounts([name]).config_usage();
    assert_eq!(
        usage_of("A").unwrap().used,
        ["accounts.A.jetstream.max_streams"]
    );
    assert_eq!(usage_of("B").unwrap().not_used, ["accounts.A"]);
    for (name, expected) in [("APP", "is not in this file"), ("C", "has no JetStream")] {
        let error = usage_of(name).unwrap_err().to_string();
        assert!(
            error.ends_with(&format!("{expected}; choose one of A, B")),
            "{error}"
        );
    }
}

//! The version that counts is that of the server that stores the stream, and a replacement that can't work changes nothing.

use lifeboat_harness::{Cluster, ServerRequest, parse_version};
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TIMEOUT, TestContext, edit_json};

const REPLACE: [&str; 2] = ["--if-exists", "replace"];

async fn create_memory_stream(context: &TestContext, replicas: usize) {
    // A server of 2.10 returns this metadata as it was stored.
    let fields = json!({ "storage": "memory", "metadata": { "_nats.ver": "2.15.1" } });
    context.create_stream(STREAM, replicas, &fields).await;
    context.publish_bulk(STREAM, 50, 10).await;
}

#[rstest]
#[ignore = "slow"]
#[case::newer_leaf("2.14.6", "2.15.1", "file")]
#[ignore = "slow"]
#[case::hub_that_reports_no_version("2.10.26", "2.15.1", "file")]
#[case::hub_that_restores_memory("2.15.1", "2.15.1", "memory")]
#[tokio::test(flavor = "multi_thread")]
async fn memory_stream_is_replaced_through_a_leaf_node(
    #[case] hub_version: &str,
    #[case] leaf_version: &str,
    #[case] storage: &str,
) {
    let builder = |version, domain| {
        let version = parse_version(version).unwrap();
        Cluster::builder().nodes(1).version(version).domain(domain)
    };
    let hub = TestContext::launch(builder(hub_version, "hub").accept_leaf_nodes()).await;
    let leaf = builder(leaf_version, "edge").node_prefix("e");
    let leaf = TestContext::launch(leaf.leaf_of(&hub.cluster)).await;
    create_memory_stream(&hub, 1).await;
    let through_leaf = leaf.connection.with_api("$JS.hub.API");
    let connected = until(TIMEOUT, || async {
        match through_leaf.stream_info(STREAM).await {
            Ok(_) => Probe::Ready(()),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    connected.await.unwrap();
    let before = hub.content(STREAM).await;
    let backup = hub.path("backup").display().to_string();
    let call =
        |arguments: &[&str]| leaf.call(&[arguments, &["--js-domain=hub", "--json"]].concat());

    let saved = call(&["backup", "stream", STREAM, &backup]).expect_code(0);
    assert_eq!(saved.json()["manifest"]["server"], hub_version);
    let _restored = call(&["restore", "stream", &backup, "--if-exists=replace"]).expect_code(0);
    let after = hub.content(STREAM).await;
    assert_eq!(after.messages, before.messages);
    assert_eq!(after.config["storage"], storage);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn oldest_node_of_a_cluster_decides_the_storage() {
    let old = ServerRequest {
        version: Some(parse_version("2.14.6").unwrap()),
        ..ServerRequest::default()
    };
    let builder = Cluster::builder().version(parse_version("2.15.1").unwrap());
    let builder = builder.nodes(3).node_server(3, old.locate().unwrap());
    let context = TestContext::launch(builder).await;
    create_memory_stream(&context, 1).await;
    let backup = context.path("backup");
    let _saved = context.call_backup(STREAM, &backup).expect_code(0);
    let mut connect = context.connect_arguments();
    connect[1] = context.cluster.node("n1").client_url().unwrap();
    let mut command = crate::support::Lifeboat::new().command(&["restore", "stream"]);
    command.current_dir(context.directory.path());
    let output = command.arg(&backup).args(REPLACE).args(connect).output();
    let called = crate::support::Called::from(output.unwrap()).expect_code(0);
    assert!(called.stderr.contains("has 2.14.6"), "{}", called.stderr);
    let after = context.content(STREAM).await;
    assert_eq!(after.messages.len(), 50);
    assert_eq!(after.config["storage"], "file");
}

/// Checks that a replacement is refused, and that the stream was not even deleted and put back.
async fn expect_untouched(context: &TestContext, options: &[&str], reason: &str) {
    let before = context.connection.stream_info(STREAM).await.unwrap();
    let called = context.call_restore(&context.path("backup"), &[&REPLACE, options].concat());
    let error = called.expect_code(15).stderr;
    assert!(error.contains(reason), "{error}");
    assert!(!error.contains("saving the existing stream"), "{error}");
    let after = context.connection.stream_info(STREAM).await.unwrap();
    assert_eq!(
        (after.created, after.state, after.config),
        (before.created, before.state, before.config)
    );
}

#[rstest]
#[ignore = "slow"]
#[case::on_2_10("2.10.26")]
#[case::on_2_15("2.15.1")]
#[tokio::test(flavor = "multi_thread")]
async fn stream_is_kept_if_the_server_rejects_the_backup(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 5, 10).await;
    let backup = context.path("backup");
    let _saved = context.call_backup(STREAM, &backup).expect_code(0);
    std::fs::remove_file(backup.join("lifeboat.json")).unwrap();
    edit_json(&backup.join("backup.json"), |metadata: &mut Value| {
        metadata["config"]["republish"] = json!({ "src": "ORDERS.>", "dest": "ORDERS.>" });
    });
    expect_untouched(&context, &[], "the server rejects it").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn stream_is_kept_if_it_could_not_be_put_back() {
    let builder = Cluster::builder().version(parse_version("2.14.6").unwrap());
    let context = TestContext::launch(builder.nodes(1).storage_limits(1 << 20, 64 << 20)).await;
    create_memory_stream(&context, 1).await;
    let saved = context.call_backup(STREAM, &context.path("backup"));
    let _saved = saved.expect_code(0);
    // This server restores only to files, and the stream has outgrown them.
    context.publish_bulk(STREAM, 4, 512 << 10).await;
    expect_untouched(&context, &[], "could not be put back").await;
}

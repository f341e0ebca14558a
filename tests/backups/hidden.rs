//! What servers do not show: limits that no account can read, a wrong index of subjects, and that a replica is behind.

use std::time::Duration;

use lifeboat_harness::{Cluster, ServerConfig, parse_version};
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TestContext};

const REPLACE: [&str; 2] = ["--if-exists", "replace"];

async fn add_consumers(context: &TestContext, count: usize) {
    for number in 0..count {
        let config = json!({ "durable_name": format!("c{number}"), "ack_policy": "explicit" });
        context
            .connection
            .create_consumer(STREAM, &config)
            .await
            .unwrap();
    }
}

async fn update(context: &TestContext, field: &str, value: Value) {
    let mut config = context.connection.stream_info(STREAM).await.unwrap().config;
    config[field] = value;
    context
        .api(&format!("STREAM.UPDATE.{STREAM}"), &config)
        .await
        .unwrap();
}

#[rstest]
#[case::one_node(1)]
#[ignore = "slow"]
#[case::three_nodes(3)]
#[tokio::test]
async fn a_replacement_keeps_more_consumers_than_servers_admit_by_default(#[case] nodes: usize) {
    let builder = Cluster::builder()
        .version(parse_version("2.15.1").unwrap())
        .nodes(nodes);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "jetstream { limits { default_max_consumers: 2 } }").unwrap();
    let context =
        TestContext::launch(builder.server_config(ServerConfig::read(&file).unwrap())).await;
    context
        .create_stream(STREAM, nodes, &json!({ "max_consumers": 4 }))
        .await;
    context.publish_bulk(STREAM, 10, 10).await;
    add_consumers(&context, 4).await;
    update(&context, "max_consumers", json!(-1)).await;
    let another = json!({ "durable_name": "another" });
    let rejection = context.connection.create_consumer(STREAM, &another).await;
    assert_eq!(rejection.unwrap_err().err_code(), Some(10026));
    let backup = context.back_up(STREAM, "backup").await.directory;
    let _replaced = context.call_restore(&backup, &REPLACE).expect_code(0);
    let info = context.connection.stream_info(STREAM).await.unwrap();
    assert_eq!((info.state.messages, info.state.consumer_count), (10, 4));
    assert_eq!(info.config["max_consumers"], -1);
}

#[tokio::test]
async fn a_stream_with_more_consumers_than_its_limit_is_not_replaced() {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_stream(STREAM, 1, &json!({})).await;
    let backup = context.back_up(STREAM, "backup").await.directory;
    add_consumers(&context, 3).await;
    update(&context, "max_consumers", json!(2)).await;
    let refused = context.call_restore(&backup, &REPLACE).expect_code(15);
    assert!(
        refused.stderr.contains("could not be put back"),
        "{}",
        refused.stderr
    );
    context.wait_consumers(STREAM, 3).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn keys_that_the_index_of_an_old_server_misplaces_can_be_read_after_a_restore() {
    let source = TestContext::start_version(1, "2.12.8").await;
    source
        .create_stream(STREAM, 1, &json!({ "max_msgs_per_subject": 1 }))
        .await;
    let put = async |key: String, value: Vec<u8>| {
        let subject = format!("{STREAM}.{key}");
        source.client.request(subject, value.into()).await.unwrap();
    };
    // The large values end the block of the first ones.
    for (prefix, size) in [("key", 1), ("large", 250_000), ("key", 2)] {
        for number in 0..20 {
            put(format!("{prefix}{number}"), vec![0; size]).await;
        }
    }
    let backup = source.back_up(STREAM, "backup").await.directory;
    let target = TestContext::start_version(1, "2.15.1").await;
    let _restored = target.call_restore(&backup, &[]).expect_code(0);
    for number in 0..20 {
        let request = json!({ "last_by_subj": format!("{STREAM}.key{number}") });
        let found = target
            .api(&format!("STREAM.MSG.GET.{STREAM}"), &request)
            .await;
        assert_eq!(found.unwrap()["message"]["seq"], 41 + number);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_replica_without_a_leader_does_not_decide_which_messages_exist() {
    // Without a meta leader, no replica responds.
    let context = TestContext::start_version(5, "2.15.1").await;
    context.create_stream(STREAM, 3, &json!({})).await;
    context.publish_bulk(STREAM, 1, 10).await;
    context.wait_replicas(STREAM, 3).await;
    let info = context.connection.stream_info(STREAM).await.unwrap();
    let node = |name| context.cluster.node(name);
    let (leader, followers) = (info.leader().unwrap(), info.followers());
    let (stale, current) = (node(followers[0]), [node(leader), node(followers[1])]);
    stale.stop().await.unwrap();
    // The client may have to connect to another node.
    let reachable = until(Duration::from_secs(30), || async {
        match context
            .client
            .request(format!("$JS.API.STREAM.INFO.{STREAM}"), "".into())
            .await
        {
            Ok(_) => Probe::Ready(()),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    reachable.await.unwrap();
    context.publish_bulk(STREAM, 5, 10).await;
    for node in &current {
        node.kill().await.unwrap();
    }
    stale.start().await.unwrap();
    let connection = context.connect_to(vec![stale.client_url().unwrap()]).await;
    let answers = until(Duration::from_secs(60), || async {
        match connection.stream_info(STREAM).await {
            Ok(info) => Probe::Ready(info.state.last_seq),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    assert!(answers.await.unwrap() <= 1);
    let (stored, started) = tokio::join!(connection.stored_sequences(STREAM), current[0].start());
    started.unwrap();
    assert_eq!(stored.unwrap().iter().count(), 6);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_stream_with_a_first_sequence_keeps_its_messages_on_2_10() {
    let context = TestContext::start_version(1, "2.10.26").await;
    context
        .create_stream("S", 1, &json!({ "first_seq": 1000 }))
        .await;
    context.publish_bulk("S", 10, 10).await;
    let _saved = context.call_backup("S", &context.path("b")).expect_code(0);
    context.delete_stream("S").await;
    let _restored = context.call_restore(&context.path("b"), &[]).expect_code(0);
    let info = context.api("STREAM.INFO.S", &json!({})).await.unwrap();
    assert_eq!(
        [&info["config"]["first_seq"], &info["state"]["messages"]],
        [1000, 10]
    );
}

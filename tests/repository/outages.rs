//! Backups continue while nodes, the meta leader or the connection are lost.

use std::fs;

use futures_util::StreamExt as _;
use lifeboat_harness::{Cluster, parse_version};
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use serde_json::{Value, json};

use super::context::RepoContext;
use crate::support::context::{TIMEOUT, TestContext};
use crate::support::{Called, read_archive};

/// Three nodes. LARGE, LIVE and its consumer are on the first one, and each other one has twelve streams.
async fn start_spread(version: &str) -> RepoContext {
    let builder = Cluster::builder()
        .nodes(3)
        .version(parse_version(version).unwrap());
    let builder = builder.tags(["n1"]).tags(["n2"]).tags(["n3"]);
    let context = RepoContext::new(TestContext::launch(builder).await);
    let on = |node: &str| json!({ "placement": { "tags": [node] } });
    context.create_stream("LIVE", 1, &on("n1")).await;
    for number in 0..24 {
        let node = if number < 12 { "n2" } else { "n3" };
        context
            .create_stream(&format!("S{number}"), 1, &on(node))
            .await;
    }
    context.publish_bulk("LIVE", 10, 10).await;
    context.create_stream("LARGE", 1, &on("n1")).await;
    context.publish_bulk("LARGE", 18, 1_000_000).await;
    let consumer = json!({ "durable_name": "c", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer("LIVE", &consumer)
        .await
        .unwrap();
    context.consume("LIVE", "c", 4, |_| true).await;
    context
}

/// Publishes to LIVE, whichever server the client is connected to.
async fn publish(context: &RepoContext, sequence: u64) {
    let published = until(TIMEOUT, || async {
        let mut headers = async_nats::HeaderMap::new();
        headers.insert("Nats-Msg-Id", sequence.to_string());
        match context
            .client
            .request_with_headers("LIVE.x", headers, "x".into())
            .await
        {
            Ok(response) => Probe::Ready(serde_json::from_slice::<Value>(&response.payload)),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    assert_eq!(published.await.unwrap().unwrap()["seq"], sequence);
}

/// Returns the number of messages in LIVE at the newest point.
fn saved_messages(context: &RepoContext) -> u64 {
    context.json("repo list", 0)["streams"]["LIVE"]["messages"]
        .as_u64()
        .unwrap()
}

async fn wait_saved(context: &RepoContext, messages: u64, missing: f64) {
    let saved = until(TIMEOUT * 2, || async {
        match (saved_messages(context), context.metric("missing")) {
            own if own == (messages, Some(missing)) => Probe::Ready(()),
            own => Probe::Pending(format!(
                "{own:?} {:?}",
                fs::read_to_string(context.path("writer.log"))
            )),
        }
    });
    saved.await.unwrap();
}

#[rstest]
#[case::block_archives("2.10.26")]
#[case::message_archives("2.15.1")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn what_responds_is_saved_without_nodes_and_without_a_meta_leader(#[case] version: &str) {
    let context = start_spread(version).await;
    let writer = context.follow("500ms");
    context.wait_current().await;
    context.cluster.node("n3").kill().await.unwrap();
    publish(&context, 11).await;
    wait_saved(&context, 11, 12.0).await;
    context.cluster.node("n2").kill().await.unwrap();
    // Only the meta leader could tell whether there are further streams.
    wait_saved(&context, 11, 25.0).await;
    publish(&context, 12).await;
    wait_saved(&context, 12, 25.0).await;
    // It waits for an election, and then gets a snapshot too.
    context.publish("LARGE.x", "late").await;

    // New processes know no names of consumers.
    let (stream, account) = (context.path("stream"), context.path("account"));
    let (saved, unlisted) = std::thread::scope(|scope| {
        let saved = scope.spawn(|| context.call_backup("LIVE", &stream));
        let unlisted = context.call(&["backup", "account", account.to_str().unwrap()]);
        (saved.join().unwrap(), unlisted)
    });
    let _saved = saved.expect_code(0);
    assert!(unlisted.expect_code(14).stderr.contains("--include"));
    let has_large = until(TIMEOUT, || async {
        match context.json("repo list", 0)["streams"]["LARGE"]["messages"].as_u64() {
            Some(19) => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    });
    has_large.await.unwrap();

    for node in ["n2", "n3"] {
        context.cluster.node(node).start().await.unwrap();
    }
    wait_saved(&context, 12, 0.0).await;
    drop(writer);
    assert_eq!(context.json("repo list", 0)["incidents"], json!([]));
    let content = context.content("LIVE").await.messages;
    context.delete_stream("LIVE").await;
    context.restore(&stream, None).await;
    assert_eq!(context.content("LIVE").await.messages, content);
    let consumer = context
        .api("CONSUMER.INFO.LIVE.c", &json!({}))
        .await
        .unwrap();
    assert_eq!(consumer["num_pending"], 8);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn idle_streams_cost_no_requests_and_one_read_of_their_point() {
    let context = RepoContext::start(1).await;
    for number in 0..40 {
        context
            .create_stream(&format!("S{number}"), 1, &json!({}))
            .await;
        context.publish_bulk(&format!("S{number}"), 2, 10).await;
    }
    context.add_point();
    context.publish("S0.x", "second").await;
    context.add_point();
    context.publish("S0.x", "third").await;
    let mut requests = 0;
    let mut seen = context.client.subscribe("$JS.API.>").await.unwrap();
    context.api("INFO", &json!({})).await.unwrap();
    context.run(
        &format!(
            "backup account --metrics {}",
            context.path("writer.prom").display()
        ),
        0,
    );
    context
        .api("STREAM.INFO.END", &json!({}))
        .await
        .unwrap_err();
    while seen.next().await.unwrap().subject.as_str() != "$JS.API.STREAM.INFO.END" {
        requests += 1;
    }
    assert!((5..25).contains(&requests), "{requests}");
    // Each stream needs one list of its parts, and its verification another list and a read of each part.
    assert!(context.metric("requests").unwrap() < 70.0 + 40.0 + 41.0);
    context.run("repo export out", 0);
    let exported = context.lifeboat.home.path().join("out/S0/stream.tar.s2");
    assert_eq!(read_archive(&exported).unwrap().messages.len(), 4);
}

#[tokio::test]
async fn a_full_work_directory_is_no_damage() {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    for _ in 0..4 {
        let payload: String = std::iter::repeat_with(fastrand::alphanumeric)
            .take(80_000)
            .collect();
        context.publish("S.x", &payload).await;
        context.add_point();
    }
    let export = context.command("repo export out");
    // Each part fits, and their sum does not.
    let mut limited = std::process::Command::new("bash");
    limited.args(["-c", "trap '' XFSZ; ulimit -f 110; exec \"$@\"", "-"]);
    limited.arg(export.get_program()).args(export.get_args());
    let called = Called::from(context.lifeboat.settle(&mut limited).output().unwrap());
    let stderr = called.expect_code(1).stderr;
    assert!(
        stderr.contains(context.lifeboat.home.path().to_str().unwrap())
            && stderr.contains("--work-dir"),
        "{stderr}"
    );
}

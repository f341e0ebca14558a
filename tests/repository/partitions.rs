//! The minority of a partition has stale streams. A backup does not take them for the current ones.

use std::fs;

use async_nats::{Client, ConnectOptions};
use lifeboat_harness::Cluster;
use lifeboat_wait::{Probe, until};
use serde_json::{Value, json};

use super::context::RepoContext;
use crate::support::context::{TIMEOUT, TestContext};
use crate::support::{Called, Lifeboat};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Each node has its name as a tag.
async fn start() -> RepoContext {
    let builder = Cluster::builder().nodes(3);
    let builder = builder.tags(["n1"]).tags(["n2"]).tags(["n3"]);
    RepoContext::new(TestContext::launch(builder).await)
}

async fn connect(context: &RepoContext, node: usize) -> Client {
    let user = context.cluster.credentials();
    let login = ConnectOptions::with_user_and_password(user.user.clone(), user.password.clone());
    let url = &context.cluster.client_urls()[node];
    login.connect(url).await.unwrap()
}

async fn isolate(context: &RepoContext, node: usize) {
    let others = [NODES[(node + 1) % 3], NODES[(node + 2) % 3]];
    let network = context.cluster.between(&[NODES[node]], &others).unwrap();
    network.partition().await.unwrap();
}

fn call_through(context: &RepoContext, node: usize, line: &str) -> Called {
    let (user, url) = (
        context.cluster.credentials(),
        &context.cluster.client_urls()[node],
    );
    let (user, password) = (&user.user, &user.password);
    let line =
        format!("{line} --timeout 1s --retries 0 -s {url} --user {user} --password {password}");
    Lifeboat::new().call(&shlex::split(&line).unwrap())
}

/// Repeats a request until it succeeds.
async fn request(client: &Client, subject: &str, body: &Value) {
    let succeeded = until(TIMEOUT * 2, || async {
        let request = async_nats::Request::new().payload(body.to_string().into());
        let request = request.timeout(Some(std::time::Duration::from_secs(1)));
        match client.send_request(subject.to_owned(), request).await {
            Ok(response) if !String::from_utf8_lossy(&response.payload).contains("error") => {
                Probe::Ready(())
            }
            other => Probe::Pending(format!("{other:?}")),
        }
    });
    succeeded.await.unwrap();
}

async fn wait_saved(context: &RepoContext, streams: &[&str], messages: u64) {
    let saved = until(TIMEOUT * 2, || async {
        let saved = context.json("repo list", 0)["streams"].take();
        match streams.iter().all(|one| saved[one]["messages"] == messages) {
            true => Probe::Ready(()),
            false => Probe::Pending(fs::read_to_string(context.path("writer.log")).unwrap()),
        }
    });
    saved.await.unwrap();
}

/// Whichever server the backup begins with, one of the streams is behind the partition. Then the majority replaces TWIN, which
/// lives on in the minority.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn both_sides_get_points_and_a_replaced_stream_does_not_return() {
    let context = start().await;
    let on = |node: &str| json!({ "placement": { "tags": [node] } });
    for (stream, node) in [("ALONE", "n1"), ("TWIN", "n1"), ("MOST", "n2")] {
        context.create_stream(stream, 1, &on(node)).await;
    }
    context.publish_bulk("TWIN", 5, 10).await;
    let (minority, majority) = (connect(&context, 0).await, connect(&context, 1).await);
    let writer = context.follow("500ms");
    context.wait_current().await;
    isolate(&context, 0).await;
    let save_both_sides = async |messages| {
        minority.request("ALONE.x", "x".into()).await.unwrap();
        majority.request("MOST.x", "x".into()).await.unwrap();
        wait_saved(&context, &["ALONE", "MOST"], messages).await;
    };
    save_both_sides(1).await;
    save_both_sides(2).await;
    assert_eq!(context.json("repo list", 0)["incidents"], json!([]));
    // No point has both streams as they were at one time.
    context.run("repo export out", 12);

    // The only replica would respond to the deletion.
    let is_deleted = until(TIMEOUT * 2, || async {
        let (call, reply) = ("$JS.API.STREAM.DELETE.TWIN", majority.new_inbox());
        let sent = majority.publish_with_reply(call, reply, "".into());
        sent.await.unwrap();
        match majority.request("$JS.API.STREAM.NAMES", "".into()).await {
            Ok(names) if names.payload.ends_with(br#"["ALONE","MOST"]}"#) => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    });
    is_deleted.await.unwrap();
    let config = json!({ "name": "TWIN", "placement": { "tags": ["n2"] } });
    request(&majority, "$JS.API.STREAM.CREATE.TWIN", &config).await;
    majority.request("TWIN", "new".into()).await.unwrap();
    wait_saved(&context, &["TWIN"], 1).await;
    save_both_sides(3).await;
    save_both_sides(4).await;
    drop(writer);
    let listed = context.json("repo list", 0);
    assert_eq!(listed["streams"]["TWIN"]["messages"], 1);
    assert_eq!(listed["incidents"].as_array().unwrap().len(), 1, "{listed}");
}

/// The meta leader is cut off, and does not learn of a stream that a point from the majority has.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_deposed_meta_leader_deletes_no_new_stream() {
    let context = start().await;
    context.create_stream("OLD", 3, &json!({})).await;
    let leader = context.cluster.meta_leader().await.unwrap();
    let leader = NODES.iter().position(|one| *one == leader).unwrap();
    let other = (leader + 1) % 3;
    let on = |node: usize| json!({ "placement": { "tags": [NODES[node]] } });
    context.create_stream("ALONE", 1, &on(leader)).await;
    let majority = connect(&context, other).await;
    isolate(&context, leader).await;
    let mut config = on(other);
    config["name"] = json!("NEW");
    request(&majority, "$JS.API.STREAM.CREATE.NEW", &config).await;
    let add_point = |node, streams| {
        let line = format!("backup account --repo {} {streams}", context.location);
        call_through(&context, node, &line)
    };
    let _saved = add_point(other, "--include NEW").expect_code(0);
    let stale = add_point(leader, "--include NEW --include ALONE");
    assert_eq!(context.json("repo list", 0)["incidents"], json!([]));
    let _incomplete = stale.expect_code(12);
}

/// It responds as the leader for some seconds after the majority has elected another one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_backup_from_a_deposed_leader_is_not_complete() {
    let context = start().await;
    context.create_stream("S", 3, &json!({})).await;
    context.publish_bulk("S", 5, 10).await;
    // Without a meta leader on its side, the backup would take so long that it has stepped down.
    let meta = &context.cluster.meta_leader().await.unwrap();
    let leads_both = until(TIMEOUT, || async {
        let info = context.connection.stream_info("S").await;
        if info.is_ok_and(|info| info.leader() == Some(meta)) {
            return Probe::Ready(());
        }
        Probe::Pending(format!(
            "{:?}",
            context.connection.step_down("S", meta).await
        ))
    });
    leads_both.await.unwrap();
    let leader = NODES.iter().position(|one| one == meta).unwrap();
    let minority = connect(&context, leader).await;
    isolate(&context, leader).await;
    // No election ends earlier.
    let is_late = until(TIMEOUT, || async {
        let info = minority.request("$JS.API.STREAM.INFO.S", "".into()).await;
        let info = info.map(|info| serde_json::from_slice::<Value>(&info.payload).unwrap());
        let group = info.unwrap_or_default()["cluster"].take();
        let silence = |follower: usize| group["replicas"][follower]["active"].as_u64();
        match silence(0).min(silence(1)) {
            Some(..4_000_000_000) => Probe::Pending(group.to_string()),
            Some(_) | None => Probe::Ready(()),
        }
    });
    is_late.await.unwrap();
    let called = call_through(&context, leader, "backup stream S b --no-consumers");
    let is_saved = called.stderr.contains("lost most of its followers");
    // On a slow machine, it has stepped down by now.
    let _called = called.expect_code(if is_saved { 12 } else { 14 });
}

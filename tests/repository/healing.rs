//! No point builds on a damaged part for long.

use std::fs;

use lifeboat_wait::{Probe, until};
use serde_json::json;

use super::context::RepoContext;
use crate::support::context::TIMEOUT;

/// Adds three points, each with ten further messages of `S` and of `T`.
pub(super) async fn add_three_points(context: &RepoContext, options: &str) {
    for stream in ["S", "T"] {
        context.create_stream(stream, 1, &json!({})).await;
    }
    for _ in 0..3 {
        for stream in ["S", "T"] {
            context.publish_bulk(stream, 10, 100).await;
        }
        context.run(&format!("backup account {options}"), 0);
    }
}

async fn start_with_three_points() -> RepoContext {
    let context = RepoContext::start(1).await;
    add_three_points(&context, "").await;
    context
}

fn flip_first_part(context: &RepoContext) {
    let part = &context.objects("data/S/*")[0];
    let mut content = fs::read(part).unwrap();
    let middle = content.len() / 2;
    content[middle] ^= 1;
    fs::write(part, content).unwrap();
}

async fn assert_restores(context: &RepoContext) {
    let content = context.content("S").await;
    context.delete_stream("S").await;
    context.run("restore stream S", 0);
    assert_eq!(context.content("S").await, content);
}

#[tokio::test]
async fn a_single_backup_replaces_a_damaged_chain() {
    let context = start_with_three_points().await;
    flip_first_part(&context);
    let result = context.add_point_after_loss();
    assert_eq!(result["snapshots"], json!(["S"]), "{result}");
    assert!(
        result.to_string().contains("repository-damaged"),
        "{result}"
    );
    assert_eq!(context.add_point()["snapshots"], json!([]));
    assert_restores(&context).await;
}

#[tokio::test]
async fn a_running_backup_replaces_a_chain_that_decays() {
    let context = start_with_three_points().await;
    let writer = context.follow("100ms");
    context.wait_current().await;
    flip_first_part(&context);
    let reported = until(TIMEOUT, || async {
        context.publish("T.a", "pays for a share").await;
        let log = fs::read_to_string(context.path("writer.log")).unwrap();
        if log.contains("stream S gets a full backup") {
            Probe::Ready(())
        } else {
            Probe::Pending(log)
        }
    });
    reported.await.unwrap();
    context.wait_current().await;
    drop(writer);
    assert_restores(&context).await;
}

#[tokio::test]
async fn an_audit_counts_no_point_whose_damage_the_backup_could_not_repair() {
    let context = start_with_three_points().await;
    flip_first_part(&context);
    // No backup reads a stream with the mark of a restore.
    let mut config = context.connection.stream_info("S").await.unwrap().config;
    config["metadata"] = json!({ "lifeboat-restoring": "_INBOX.ended" });
    context.api("STREAM.UPDATE.S", &config).await.unwrap();
    let point = context.json("backup account", 12)["point"].take();
    assert!(point["missing"].to_string().contains("SHA-256"), "{point}");
    config["metadata"] = json!({});
    context.api("STREAM.UPDATE.S", &config).await.unwrap();

    let audit = context.run("audit", 10).stdout;
    assert!(audit.contains("differs from its SHA-256"), "{audit}");
    context.add_point_after_loss();
    context.run("audit", 0);
}

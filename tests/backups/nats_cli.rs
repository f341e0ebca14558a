//! Exchanges backups with the `nats` CLI in both directions.
//!
//! Without the program, a plain client makes its requests: those of `snapshots.go` in jsm.go.

use std::fs;
use std::path::Path;
use std::process::Command;

use futures_util::StreamExt as _;
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::Called;
use crate::support::context::{STREAM, TIMEOUT, TestContext, read_json};

const SNAPSHOT_CHUNK: usize = 128 << 10;
const RESTORE_CHUNK: usize = 64 << 10;

enum Cli {
    Replayed,
    Real,
}

impl Cli {
    async fn back_up(&self, context: &TestContext, target: &Path) {
        match self {
            Self::Replayed => replay_backup(context, target).await,
            Self::Real => call(context, &["backup", STREAM], target),
        }
    }

    async fn restore(&self, context: &TestContext, backup: &Path) {
        match self {
            Self::Replayed => replay_restore(context, backup).await,
            Self::Real => call(context, &["restore"], backup),
        }
    }
}

/// Runs a command of `nats stream`, which all versions of the CLI have.
fn call(context: &TestContext, arguments: &[&str], directory: &Path) {
    let mut command = Command::new("nats");
    command.arg("stream").args(arguments).arg(directory);
    command.args(["--no-progress", "--no-context"]);
    let output = command.args(context.connect_arguments()).output();
    let _called = Called::from(output.expect("`nats` is in the path")).expect_code(0);
}

fn archive_name(context: &TestContext) -> &'static str {
    match context.cluster.binary().version.minor {
        ..15 => "stream.tar.s2",
        _ => "stream.arc.s2",
    }
}

async fn replay_backup(context: &TestContext, target: &Path) {
    let client = &context.client;
    let inbox = client.new_inbox();
    let mut chunks = client.subscribe(inbox.clone()).await.unwrap();
    let request = json!({ "deliver_subject": inbox, "chunk_size": SNAPSHOT_CHUNK });
    let call = format!("STREAM.SNAPSHOT.{STREAM}");
    let response = context.api(&call, &request).await.unwrap();
    let mut archive = Vec::new();
    loop {
        let chunk = tokio::time::timeout(TIMEOUT, chunks.next()).await;
        let chunk = chunk.unwrap().unwrap();
        if chunk.payload.is_empty() {
            break;
        }
        archive.extend_from_slice(&chunk.payload);
        if let Some(reply) = chunk.reply {
            client.publish(reply, Vec::new().into()).await.unwrap();
        }
    }
    let metadata = json!({ "config": response["config"], "state": response["state"] });
    fs::create_dir(target).unwrap();
    fs::write(target.join("backup.json"), format!("{metadata:#}")).unwrap();
    fs::write(target.join(archive_name(context)), archive).unwrap();
}

async fn replay_restore(context: &TestContext, backup: &Path) {
    let metadata = read_json(&backup.join("backup.json"));
    let request = json!({ "config": metadata["config"], "state": metadata["state"] });
    let call = format!("STREAM.RESTORE.{STREAM}");
    let response = context.api(&call, &request).await.unwrap();
    let subject = response["deliver_subject"].as_str().unwrap();
    let send = async |chunk: &[u8]| {
        let response = (context.client).request(subject.to_owned(), chunk.to_vec().into());
        response.await.unwrap().payload
    };
    let archive = fs::read(backup.join(archive_name(context))).unwrap();
    for chunk in archive.chunks(RESTORE_CHUNK) {
        assert_eq!(send(chunk).await, "");
    }
    let response: Value = serde_json::from_slice(&send(&[]).await).unwrap();
    assert_eq!(response["config"]["name"], STREAM, "{response}");
}

async fn exchange(cli: Cli, version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_sample_stream(1, &json!({})).await;
    let content = async || {
        context.wait_consumers(STREAM, 4).await;
        let position = context.consumer_status("done").await;
        (context.content(STREAM).await.messages, position)
    };
    let (original, theirs, ours) = (
        content().await,
        context.path("theirs"),
        context.path("ours"),
    );
    cli.back_up(&context, &theirs).await;
    let _saved = context.call_backup(STREAM, &ours).expect_code(0);

    context.delete_stream(STREAM).await;
    let _restored = context.call_restore(&theirs, &[]).expect_code(0);
    assert_eq!(content().await, original);

    context.delete_stream(STREAM).await;
    cli.restore(&context, &ours).await;
    assert_eq!(content().await, original);
}

#[rstest]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn with_its_requests(#[case] version: &str) {
    exchange(Cli::Replayed, version).await;
}

mod needs_nats_cli {
    use super::*;

    #[rstest]
    #[tokio::test]
    #[ignore = "needs `nats` 0.5 or later in the path"]
    async fn with_the_program(#[values("2.12.8", "2.15.1")] version: &str) {
        exchange(Cli::Real, version).await;
    }
}

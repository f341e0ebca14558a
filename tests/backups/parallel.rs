//! Restores never overlap on the server, which would crash it. The server's advisories are the evidence.

use async_nats::Subscriber;
use futures_util::StreamExt as _;
use serde_json::json;

use crate::support::context::{TIMEOUT, TestContext};
use crate::support::{Called, Lifeboat};

const STREAMS: usize = 24;

/// Backs up an account, and subscribes to the advisories about its streams.
async fn prepare(context: &TestContext) -> (String, Subscriber) {
    for number in 0..STREAMS {
        let stream = format!("S{number}");
        context.create_stream(&stream, 1, &json!({})).await;
        context.publish_bulk(&stream, 3, 100).await;
    }
    let backup = context.path("backup").display().to_string();
    let _saved = context.call(&["backup", "account", &backup]).expect_code(0);
    let advisories = context.client.subscribe("$JS.EVENT.ADVISORY.STREAM.>");
    let advisories = advisories.await.unwrap();
    context.client.flush().await.unwrap();
    (backup, advisories)
}

/// Checks that no other stream is restored, created or deleted during the restore of a stream.
async fn expect_no_overlap(mut advisories: Subscriber) {
    let (mut running, mut completed) = (None::<String>, Vec::new());
    while completed.len() < STREAMS {
        let advisory = tokio::time::timeout(TIMEOUT, advisories.next()).await;
        let subject = advisory.unwrap().unwrap().subject;
        let mut words = subject.rsplit('.');
        let (stream, event) = (words.next().unwrap(), words.next().unwrap());
        // A stream announces its creation through its own queue, so that can follow the end of its restore.
        let is_late = event == "CREATED" && completed.iter().any(|done| done == stream);
        if ["RESTORE_CREATE", "CREATED", "DELETED"].contains(&event) && !is_late {
            let other = running.as_ref().filter(|running| *running != stream);
            assert_eq!(other, None, "{subject}");
        }
        if event == "RESTORE_CREATE" {
            running = Some(stream.to_owned());
        } else if event == "RESTORE_COMPLETE" {
            running = None;
            completed.push(stream.to_owned());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn jobs_replace_one_stream_at_a_time() {
    let context = TestContext::start(1).await;
    let (backup, advisories) = prepare(&context).await;
    let restore = ["restore", "account", &backup, "-j8", "--if-exists=replace"];
    let _restored = context.call(&restore).expect_code(0);
    expect_no_overlap(advisories).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn jobs_of_two_processes_send_one_stream_at_a_time() {
    let context = TestContext::start(1).await;
    let (backup, advisories) = prepare(&context).await;
    for number in 0..STREAMS {
        context.delete_stream(&format!("S{number}")).await;
    }
    let lifeboat = Lifeboat::new();
    std::thread::scope(|scope| {
        for selection in ["--include=S*[02468]", "--exclude=S*[02468]"] {
            let mut command = lifeboat.command(&["restore", "account", &backup, "-j8", selection]);
            command.args(context.connect_arguments());
            scope.spawn(move || drop(Called::from(command.output().unwrap()).expect_code(0)));
        }
    });
    expect_no_overlap(advisories).await;
}

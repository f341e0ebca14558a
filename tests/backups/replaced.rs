//! Replaces streams while clients use them, and restores accounts partially.

use std::time::Duration;

use bytes::Bytes;
use lifeboat_wait::{Probe, pause_for, until};
use rstest::rstest;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::support::Lifeboat;
use crate::support::context::{STREAM, TIMEOUT, TestContext, edit_json};

const REPLACE: [&str; 2] = ["--if-exists", "replace"];

/// Starts a publisher, and a controller that creates the stream whenever it is missing.
fn start_clients(context: &TestContext) -> JoinSet<()> {
    let mut clients = JoinSet::new();
    let client = context.client.clone();
    clients.spawn(async move {
        loop {
            let payload = Bytes::from_static(b"published live");
            let _answer = client.request(format!("{STREAM}.live"), payload).await;
            pause_for(Duration::from_millis(2)).await;
        }
    });
    let client = context.client.clone();
    clients.spawn(async move {
        let config =
            json!({ "name": STREAM, "subjects": [format!("{STREAM}.>")], "storage": "file" });
        loop {
            let subject = format!("$JS.API.STREAM.CREATE.{STREAM}");
            let _answer = client.request(subject, config.to_string().into()).await;
            pause_for(Duration::from_millis(20)).await;
        }
    });
    clients
}

/// Checks that the stream has its subjects, and that there is no placeholder or marker.
async fn check_in_service(context: &TestContext) {
    let names = context.connection.stream_names().await.unwrap();
    assert_eq!(names, [STREAM]);
    let config = context.connection.stream_info(STREAM).await.unwrap().config;
    assert_eq!(config["subjects"], json!([format!("{STREAM}.>")]));
    assert!(
        !config["metadata"].to_string().contains("lifeboat"),
        "{config}"
    );
}

/// Creates a stream with a consumer. Returns its backup.
async fn create_and_back_up(context: &TestContext) -> std::path::PathBuf {
    context.create_stream(STREAM, 1, &json!({})).await;
    let worker = json!({ "durable_name": "worker", "ack_policy": "explicit", "filter_subject": "ORDERS.bulk" });
    let created = context.connection.create_consumer(STREAM, &worker).await;
    created.unwrap();
    context.publish_bulk(STREAM, 1000, 20 << 10).await;
    context.consume(STREAM, "worker", 7, |_| true).await;
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    target
}

#[tokio::test]
async fn a_replacement_names_the_messages_and_consumers_that_it_undoes() {
    let context = TestContext::start(1).await;
    let backup = create_and_back_up(&context).await;
    let replace = |options: &[&str]| {
        let called = context
            .call_restore(&backup, &[&REPLACE, options].concat())
            .expect_code(0);
        called.stdout + &called.stderr
    };
    let plan = replace(&["--dry-run"]);
    assert!(!plan.contains("the replacement"), "{plan}");

    context.publish_bulk(STREAM, 15, 10).await;
    let later = json!({ "durable_name": "later", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer(STREAM, &later)
        .await
        .unwrap();
    for printed in [replace(&["--dry-run"]), replace(&[])] {
        assert!(printed.contains("sequences 1001 to 1015"), "{printed}");
        assert!(printed.contains("create them again: later\n"), "{printed}");
    }
}

#[rstest]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn replaces_a_stream_although_a_controller_recreates_it(
    #[values("2.12.8", "2.15.1")] version: &str,
) {
    let context = TestContext::start_version(1, version).await;
    let backup = create_and_back_up(&context).await;
    let clients = start_clients(&context);
    let called = tokio::task::block_in_place(|| context.call_restore(&backup, &REPLACE));
    let called = called.expect_code(0);
    assert!(
        called.stderr.contains("clients publish"),
        "{}",
        called.stderr
    );
    drop(clients);
    check_in_service(&context).await;
    let info = context.connection.stream_info(STREAM).await.unwrap();
    assert!(info.state.messages >= 1000, "{version}: {:?}", info.state);
    let (position, ..) = context.consumer_status("worker").await;
    assert_eq!(position.ack_floor.stream, 7, "{version}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_same_command_completes_a_killed_replacement() {
    let context = TestContext::start(1).await;
    let backup = create_and_back_up(&context).await;
    let placeholder = format!("lifeboat-replacing-{STREAM}");
    for pause in [0, 20, 60, 120, 200] {
        let lifeboat = Lifeboat::new();
        let mut arguments = vec!["restore", "stream", backup.to_str().unwrap()];
        arguments.extend(REPLACE);
        let connect = context.connect_arguments();
        arguments.extend(connect.iter().map(String::as_str));
        let mut command = lifeboat.command(&arguments);
        let mut child = command.stderr(std::process::Stdio::null()).spawn().unwrap();
        until(TIMEOUT, || async {
            match context.connection.stream_names().await {
                Ok(names) if names.contains(&placeholder) => Probe::Ready(()),
                other => Probe::Pending(format!("{other:?}")),
            }
        })
        .await
        .unwrap();
        pause_for(Duration::from_millis(pause)).await;
        child.kill().unwrap();
        child.wait().unwrap();
        let _restored = context.call_restore(&backup, &REPLACE).expect_code(0);
        check_in_service(&context).await;
        let state = context.connection.stream_info(STREAM).await.unwrap().state;
        assert_eq!(state.messages, 1000, "killed after {pause} ms");
    }
}

#[tokio::test]
async fn restores_the_other_streams_if_one_is_not_restorable() {
    let context = TestContext::start(1).await;
    for stream in ["A", "B", "C"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 10, 100).await;
    }
    let target = context.path("account");
    let account = target.to_str().unwrap();
    let _backup = context.call(&["backup", "account", account]).expect_code(0);
    for stream in ["A", "B", "C"] {
        context.delete_stream(stream).await;
    }
    // Another stream uses the subjects of B.
    context
        .create_stream("OTHER", 1, &json!({ "subjects": ["B.>"] }))
        .await;
    let restore = ["restore", "account", account, "--json"];
    let plan = context.call(&[&restore[..], &["--dry-run"]].concat());
    let plan = plan.expect_code(12).json();
    let reason = plan["not_restorable"]["B"].as_str().unwrap();
    assert!(reason.contains("overlap with stream OTHER"), "{reason}");
    let called = context.call(&[&restore[..], &["--all-or-nothing"]].concat());
    assert!(called.expect_code(15).stderr.contains("OTHER"));
    assert_eq!(context.connection.stream_names().await.unwrap(), ["OTHER"]);
    let restored = context.call(&restore).expect_code(12).json();
    let names: Vec<&String> = restored["restored"].as_object().unwrap().keys().collect();
    assert_eq!(names, ["A", "C"]);
    // The same with a damaged backup, which has another exit code.
    for stream in ["A", "C", "OTHER"] {
        context.delete_stream(stream).await;
    }
    edit_json(&target.join("C/backup.json"), |metadata| {
        metadata["state"] = Value::Null
    });
    let restored = context.call(&restore).expect_code(13).json();
    let names: Vec<&String> = restored["restored"].as_object().unwrap().keys().collect();
    assert_eq!(names, ["A", "B"]);
}

/// Archives of older servers do not contain such consumers, and all versions restore them without their position.
#[rstest]
#[ignore = "slow"]
#[case::on_2_10("2.10.26")]
#[ignore = "slow"]
#[case::on_2_14("2.14.6")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn restores_the_position_of_consumers_with_memory_storage(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 20, 100).await;
    let config = json!({ "durable_name": "mail", "ack_policy": "explicit", "mem_storage": true });
    let created = context.connection.create_consumer(STREAM, &config).await;
    created.unwrap();
    context.consume(STREAM, "mail", 7, |_| true).await;
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    context.delete_stream(STREAM).await;
    let called = context.call_restore(&target, &["--dry-run"]).expect_code(0);
    assert!(
        called.stdout.contains("memory storage"),
        "{}",
        called.stdout
    );
    let _restored = context.call_restore(&target, &[]).expect_code(0);
    let (position, pending, to_come) = context.consumer_status("mail").await;
    assert_eq!(position.ack_floor.stream, 7, "{version}");
    assert_eq!((pending, to_come), (0, 13), "{version}");
    // The configuration is unchanged: a client can create the consumer again.
    let created = context.connection.create_consumer(STREAM, &config).await;
    created.unwrap();
}

#[rstest]
#[case::after_a_timeout(false, 14)]
#[case::soon_after_sigterm(true, 130)]
#[tokio::test]
#[ignore = "slow"]
async fn a_restore_ends_when_its_server_is_gone(#[case] is_terminated: bool, #[case] code: i32) {
    let context = TestContext::start(1).await;
    for stream in ["A", "B", "C", "D"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 300, 20 << 10).await;
    }
    let target = context.path("account");
    let account = target.to_str().unwrap();
    let _backup = context.call(&["backup", "account", account]).expect_code(0);
    for stream in ["A", "B", "C", "D"] {
        context.delete_stream(stream).await;
    }
    let lifeboat = Lifeboat::new();
    let connect = context.connect_arguments();
    let mut arguments = vec!["restore", "account", account, "--jobs", "1"];
    arguments.extend(connect.iter().map(String::as_str));
    let mut command = lifeboat.command(&arguments);
    let mut child = command.stderr(std::process::Stdio::null()).spawn().unwrap();
    until(TIMEOUT, || async {
        match context.connection.stream_names().await {
            Ok(names) if !names.is_empty() => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    context.cluster.node("n1").kill().await.unwrap();
    if is_terminated {
        let mut kill = std::process::Command::new("kill");
        assert!(kill.arg(child.id().to_string()).status().unwrap().success());
    }
    assert_eq!(child.wait().unwrap().code(), Some(code));
}

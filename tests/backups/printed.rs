//! Printed commands are safe to paste, and neither they nor the log contain secrets.

use std::path::Path;
use std::process::Command;

use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TestContext};
use crate::support::{Called, Lifeboat};

#[rstest]
#[tokio::test(flavor = "multi_thread")]
async fn printed_command_restores_the_replaced_stream(#[values(false, true)] has_context: bool) {
    const NAME: &str = "x$(id);'y";
    let context = TestContext::start(1).await;
    context.create_stream(NAME, 1, &json!({})).await;
    let (lifeboat, user) = (Lifeboat::new(), context.cluster.credentials());
    let mut connect = context.connect_arguments();
    if has_context {
        let file = json!({ "url": connect[1], "user": user.user, "password": user.password });
        let directory = lifeboat.home.path().join(".config/nats/context");
        std::fs::create_dir_all(&directory).unwrap();
        std::fs::write(directory.join("my prod.json"), file.to_string()).unwrap();
        connect = vec![String::from("--context=my prod")];
    }
    let call = |arguments: &[&str]| {
        let output = lifeboat.command(arguments).args(&connect).output();
        Called::from(output.unwrap()).expect_code(0)
    };
    let _saved = call(&["backup", "stream", NAME, "empty"]);
    context.publish_bulk(NAME, 7, 10).await;
    let notes = call(&["restore", "stream", "empty", "--if-exists=replace"]).stderr;
    context.wait_messages(NAME, 0).await;
    assert!(!notes.contains(&user.password), "{notes}");
    assert_eq!(notes.contains("NATS_PASSWORD"), !has_context, "{notes}");

    let command = notes.split('`').find(|text| text.starts_with("lifeboat "));
    let programs = Path::new(env!("CARGO_BIN_EXE_lifeboat")).parent().unwrap();
    let elsewhere = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut shell = Command::new("/bin/sh");
    lifeboat.settle(shell.args(["-c", command.unwrap()]));
    shell
        .current_dir(context.directory.path())
        .env("PATH", programs);
    shell.env("NATS_URL", elsewhere.local_addr().unwrap().to_string());
    if !has_context {
        shell.env("NATS_PASSWORD", &user.password);
    }
    let _restored = Called::from(shell.output().unwrap()).expect_code(0);
    context.wait_messages(NAME, 7).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn verbose_logs_requests_and_responses_without_secrets_and_payloads() {
    let context = TestContext::start_version(1, "2.14.6").await;
    // The messages of this stream are read by requests.
    let fields = json!({ "storage": "memory", "metadata": { "key": "confidential" } });
    context.create_stream(STREAM, 1, &fields).await;
    let published = context.client.request("ORDERS.new", "confidential".into());
    published.await.unwrap();
    let backup = context.path("backup").display().to_string();
    let saved = context.call(&["--verbose", "backup", "stream", STREAM, &backup]);
    let saved = saved.expect_code(0).stderr;
    for expected in [
        r#"request subject="$JS.API.STREAM.MSG.GET.ORDERS""#,
        r#"response subject="$JS.API.STREAM.MSG.GET.ORDERS""#,
        "request failed error=\"$JS.API.STREAM.SNAPSHOT.ORDERS: snapshot failed",
    ] {
        assert!(saved.contains(expected), "{expected}: {saved}");
    }
    context.delete_stream(STREAM).await;
    let restored = context.call(&["restore", "stream", &backup, "--verbose", "--json"]);
    let restored = restored.expect_code(0).stderr;
    let mut events = (restored.lines()).map(|line| serde_json::from_str::<Value>(line).unwrap());
    assert!(events.any(|event| {
        event["event"] == "debug" && event["subject"] == "$JS.API.STREAM.RESTORE.ORDERS"
    }));
    let password = &context.cluster.credentials().password;
    for secret in [password, "confidential", "Y29uZmlkZW50aWFs"] {
        assert!(
            !saved.contains(secret) && !restored.contains(secret),
            "{secret}"
        );
    }
}

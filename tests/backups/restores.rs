//! Restores with options, restores of accounts, and dry runs.

use std::time::Duration;

use lifeboat_archive::internal::BackupLayout;
use lifeboat_harness::Cluster;
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use semver::Version;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TIMEOUT, TestContext, edit_json, read_json};
use crate::support::{Lifeboat, entries};

fn text(path: &std::path::Path) -> &str {
    path.to_str().unwrap()
}

/// Servers up to 2.14 restore such streams only with file storage.
#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn restores_streams_with_memory_storage(#[values("2.15.1", "2.14.6")] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context
        .create_sample_stream(1, &json!({ "storage": "memory" }))
        .await;
    let before = context.content(STREAM).await;
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    context.delete_stream(STREAM).await;
    if version == "2.14.6" {
        let memory = ["--set", "storage=memory"];
        let called = context.call_restore(&target, &memory).expect_code(15);
        assert!(called.stderr.contains("storage=file"), "{}", called.stderr);
        assert!(context.is_name_free(STREAM).await);
    }
    let _restored = context.call_restore(&target, &[]).expect_code(0);
    let after = context.content(STREAM).await;
    assert_eq!(after.messages, before.messages, "{version}");
    assert_eq!(after.deleted, before.deleted, "{version}");
    context.wait_consumers(STREAM, 4).await;
    if version == "2.15.1" {
        assert_eq!(after.config, before.config);
    }
}

/// With encryption at rest, 2.15 rejects an archive with an empty block.
#[rstest]
#[tokio::test]
async fn restores_a_stream_that_never_had_a_message_into_an_encrypted_server(
    #[values("2.15.1", "2.12.8")] saved_by: &str,
) {
    let source = TestContext::start_version(1, saved_by).await;
    source.create_stream(STREAM, 1, &json!({})).await;
    let backup = source.path("backup");
    let _backup = source.call_backup(STREAM, &backup).expect_code(0);

    let server = Cluster::builder().nodes(1).version(Version::new(2, 15, 1));
    let target = TestContext::launch(server.encrypted_at_rest("s3cret")).await;
    let _restored = target.call_restore(&backup, &[]).expect_code(0);
    target.publish_bulk(STREAM, 1, 10).await;
    assert_eq!(target.content(STREAM).await.state.last_seq, 1);
}

/// Older versions of the `nats` CLI give message archives the file name of block archives.
#[tokio::test]
async fn restores_message_archives_with_the_name_of_block_archives() {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    let layout = BackupLayout::at(&target);
    std::fs::remove_file(layout.manifest()).unwrap();
    std::fs::rename(target.join("stream.arc.s2"), target.join("stream.tar.s2")).unwrap();
    let lifeboat = Lifeboat::new();
    let verified = lifeboat.call(&["verify", text(&target)]).expect_code(0);
    assert!(
        verified.stdout.contains("but has the file name of a"),
        "{}",
        verified.stdout
    );
    let tar = context.path("block");
    let arguments = ["convert", text(&target), text(&tar), "--to", "block"];
    let _converted = lifeboat.call(&arguments).expect_code(0);
    context.delete_stream(STREAM).await;
    let _restored = context.call_restore(&target, &[]).expect_code(0);
    assert_eq!(context.content(STREAM).await.messages, before.messages);
    context.wait_consumers(STREAM, 4).await;
}

/// The backup has these consumers in a separate file, because they are missing from the snapshot.
#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn restores_consumers_that_are_missing_from_the_snapshot(
    #[values("2.14.6", "2.10.26")] version: &str,
) {
    let context = TestContext::start_version(3, version).await;
    context.create_stream(STREAM, 3, &json!({})).await;
    context.publish_bulk(STREAM, 30, 100).await;
    for number in 0..6 {
        let name = format!("c{number}");
        let config = json!({
            "durable_name": name, "ack_policy": "explicit", "num_replicas": 1,
        });
        context
            .connection
            .create_consumer(STREAM, &config)
            .await
            .unwrap();
        context.consume(STREAM, &name, 5, |_| true).await;
    }
    context.move_leader_away_from(STREAM, "c0").await;
    let target = context.path("backup");
    let _backup = context.call_backup(STREAM, &target).expect_code(0);
    let manifest = read_json(&target.join("lifeboat.json"));
    assert!(!manifest["missing_consumers"].as_array().unwrap().is_empty());
    context.delete_stream(STREAM).await;
    let called = context.call_restore(&target, &["--json"]).expect_code(0);
    let restored = called.json();
    assert_eq!(restored["consumers"], 6, "{}", called.stderr);
    assert_eq!(restored["replicas"].as_array().unwrap().len(), 3);
    for number in 0..6 {
        let (position, pending, undelivered) = context.consumer_status(&format!("c{number}")).await;
        assert_eq!(position.ack_floor.stream, 5, "{version} c{number}");
        assert_eq!((pending, undelivered), (0, 25), "{version} c{number}");
    }
}

/// Servers of 2.15 cannot create a snapshot with consumers if one of them has no leader.
#[tokio::test]
#[ignore = "slow"]
async fn backs_up_everything_but_a_consumer_without_a_leader() {
    let context = TestContext::start_version(3, "2.15.1").await;
    context.create_stream(STREAM, 3, &json!({})).await;
    context.publish_bulk(STREAM, 30, 100).await;
    for (name, replicas) in [("replicated", 3), ("single", 1)] {
        let config = json!({
            "durable_name": name, "ack_policy": "explicit", "num_replicas": replicas,
        });
        let created = context.connection.create_consumer(STREAM, &config).await;
        created.unwrap();
        context.consume(STREAM, name, 5, |_| true).await;
    }
    let single = context.connection.consumer(STREAM, "single");
    let node = single.leader().await.unwrap().unwrap();
    context.cluster.node(&node).kill().await.unwrap();
    until(TIMEOUT, || async {
        match context.connection.stream_info(STREAM).await {
            Ok(info) if info.leader().is_some_and(|leader| leader != node) => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    let target = context.path("backup");
    let backup = ["backup", "stream", STREAM, text(&target), "--retries", "0"];
    let called = context.call(&backup).expect_code(12);
    let message = "consumer single had no leader";
    assert!(called.stderr.contains(message), "{}", called.stderr);
    let manifest = read_json(&target.join("lifeboat.json"));
    assert_eq!(manifest["messages"], 30);
    assert_eq!(manifest["without_consumers"], false);
    let mut missing: Vec<_> = manifest["missing_consumers"].as_array().unwrap().clone();
    missing.sort_by_key(ToString::to_string);
    assert_eq!(missing, [json!("replicated"), json!("single")]);
    context.cluster.node(&node).start().await.unwrap();
    context.delete_stream(STREAM).await;
    let called = context.call_restore(&target, &["--json"]).expect_code(12);
    assert_eq!(called.json()["consumers"], 1, "{}", called.stderr);
    let (position, pending, undelivered) = context.consumer_status("replicated").await;
    assert_eq!(position.ack_floor.stream, 5);
    assert_eq!((pending, undelivered), (0, 25));
}

#[rstest]
#[case::on_2_15("2.15.1")]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[tokio::test]
async fn restores_a_stream_with_another_name(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let summary = context.back_up(STREAM, "backup").await;
    // The original stream still has the subjects.
    let rename = ["--rename", "COPY"];
    let called = context
        .call_restore(&summary.directory, &rename)
        .expect_code(15);
    assert!(called.stderr.contains("overlap"), "{}", called.stderr);
    let other = [&rename[..], &["--set", r#"subjects=["copy.>"]"#]].concat();
    let _restored = context
        .call_restore(&summary.directory, &other)
        .expect_code(0);
    let after = context.content("COPY").await;
    assert_eq!(after.messages, before.messages, "{version}");
    assert_eq!(after.state.consumer_count, 4);
    assert_eq!(context.content(STREAM).await, before);
}

#[tokio::test]
#[ignore = "slow"]
async fn skips_or_replaces_an_existing_stream() {
    let context = TestContext::start(3).await;
    context.create_sample_stream(3, &json!({})).await;
    let before = context.content(STREAM).await;
    let summary = context.back_up(STREAM, "backup").await;
    context.publish_bulk(STREAM, 5, 100).await;
    let newer = context.content(STREAM).await;
    let skip = ["--if-exists", "skip"];
    let called = context
        .call_restore(&summary.directory, &skip)
        .expect_code(0);
    assert!(
        called.stdout.contains("skipped, because the stream exists"),
        "{}",
        called.stdout
    );
    assert_eq!(context.content(STREAM).await.messages, newer.messages);
    let old = context.path("old");
    let replace = ["--if-exists", "replace", "--keep-old", text(&old)];
    let _replaced = context
        .call_restore(&summary.directory, &replace)
        .expect_code(0);
    assert_eq!(context.content(STREAM).await.messages, before.messages);
    // Audits ignore the backup of the replaced stream, although it is the newest.
    let backups = text(context.directory.path());
    let audit = context.call(&["audit", "--json", "--backups", backups]);
    let audit = audit.json();
    let findings = audit["findings"].as_array().unwrap();
    let mut replaced = findings.iter();
    let replaced = replaced.find(|finding| finding["kind"] == "backup-replaced");
    let detail = replaced.unwrap()["detail"].as_str().unwrap();
    assert!(detail.starts_with(text(&old)), "{detail}");
    let streams = audit["streams"].as_array().unwrap();
    let newest = &streams[0]["last_backup"]["path"];
    assert_eq!(*newest, text(&summary.directory), "{streams:?}");
    let info = context.call_offline(&["info", text(&old)]).expect_code(0);
    assert!(
        info.stdout.contains("created automatically"),
        "{}",
        info.stdout
    );
    // The replaced stream can be restored.
    context.delete_stream(STREAM).await;
    let _restored = context.call_restore(&old, &[]).expect_code(0);
    assert_eq!(context.content(STREAM).await.messages, newer.messages);
}

/// The new stream differs from its backup, because its configuration has another limit.
#[tokio::test]
async fn restores_the_old_stream_if_the_replacement_fails() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    std::fs::remove_file(BackupLayout::at(&summary.directory).manifest()).unwrap();
    edit_json(
        &BackupLayout::at(&summary.directory).metadata(),
        |metadata| {
            metadata["config"]["max_msgs"] = json!(5);
        },
    );
    context.publish_bulk(STREAM, 5, 100).await;
    let before = context.content(STREAM).await;
    let replace = ["--if-exists", "replace"];
    let called = context
        .call_restore(&summary.directory, &replace)
        .expect_code(10);
    assert!(called.stderr.contains("is back"), "{}", called.stderr);
    let after = context.content(STREAM).await;
    assert_eq!(after.messages, before.messages);
    let saved = entries(context.directory.path());
    let mut saved = saved.iter();
    let saved = saved.find(|name| name.starts_with("ORDERS-replaced-"));
    let manifest = context.path(saved.unwrap()).join("lifeboat.json");
    assert_eq!(read_json(&manifest)["replaced"], Value::Null);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_dry_run_lists_all_obstacles_and_changes_nothing() {
    let context = TestContext::start_version(1, "2.14.6").await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    let plan = context
        .call_restore(&summary.directory, &["--dry-run", "--json"])
        .expect_code(15)
        .json();
    assert_eq!(
        (&plan["action"], &plan["messages"]),
        (&json!("name-in-use"), &json!(54))
    );
    let called = context.call_restore(&summary.directory, &["--dry-run"]);
    let stdout = called.expect_code(15).stdout;
    assert!(stdout.contains("--if-exists replace"), "{stdout}");
    context.delete_stream(STREAM).await;
    let plan = context
        .call_restore(&summary.directory, &["--dry-run", "--json"])
        .expect_code(0)
        .json();
    assert_eq!(plan["action"], "create");
    assert_eq!(plan["messages"], 54);
    assert_eq!(plan["format"], "block");
    assert_eq!(plan["rewrite_reason"], Value::Null);
    assert!(context.is_name_free(STREAM).await);
    context
        .create_stream("OTHER", 1, &json!({ "subjects": ["ORDERS.a"] }))
        .await;
    let arguments = [
        "--dry-run",
        "--json",
        "--replicas",
        "3",
        "--set",
        "max_msgs=7",
        "--set",
        "storage=memory",
    ];
    let called = context
        .call_restore(&summary.directory, &arguments)
        .expect_code(15);
    let plan = called.json();
    let obstacles = plan["obstacles"].as_array().unwrap();
    for part in ["overlap", "3 replicas", "max_msgs 7", "memory stream"] {
        let mut obstacles = obstacles.iter().map(|text| text.as_str().unwrap());
        assert!(obstacles.any(|text| text.contains(part)), "{part}: {plan}");
    }
    let called = context
        .call_restore(&summary.directory, &["--set", "max_mgs=7"])
        .expect_code(2);
    assert!(called.stderr.contains("max_msgs"), "{}", called.stderr);
    assert!(context.is_name_free(STREAM).await);
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn expired_messages_do_not_count_as_missing(#[values("2.15.1", "2.12.8")] version: &str) {
    let context = TestContext::start_version(1, version).await;
    // Longer than the backup takes.
    let config = json!({ "max_age": 4_000_000_000_u64 });
    context.create_stream(STREAM, 1, &config).await;
    context.publish_bulk(STREAM, 20, 100).await;
    let summary = context.back_up(STREAM, "backup").await;
    until(TIMEOUT, || async {
        match context.connection.stream_info(STREAM).await {
            Ok(info) if info.state.messages == 0 => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    context.delete_stream(STREAM).await;
    let called = context
        .call_restore(&summary.directory, &["--json", "--allow", "all-expired"])
        .expect_code(0);
    let restored = called.json();
    assert_eq!(
        [&restored["messages"], &restored["expired"]],
        [0, 20],
        "{version}: {restored}"
    );
    assert_eq!(
        context
            .connection
            .stream_info(STREAM)
            .await
            .unwrap()
            .state
            .last_seq,
        20
    );
}

#[rstest]
#[case("2.15.1", 3)]
#[case("2.10.26", 1)]
#[tokio::test]
#[ignore = "slow"]
async fn restores_all_streams_of_an_account(#[case] version: &str, #[case] nodes: usize) {
    let context = TestContext::start_version(nodes, version).await;
    context.create_sample_stream(nodes, &json!({})).await;
    context.create_stream("BULK", 1, &json!({})).await;
    context.publish_bulk("BULK", 200, 20 << 10).await;
    // The name of the mirror is before that of its origin, so restores in this order would fail.
    let mirror = json!({ "subjects": [], "mirror": { "name": "BULK" } });
    context.create_stream("A-MIRROR", 1, &mirror).await;
    until(TIMEOUT, || async {
        match context.connection.stream_info("A-MIRROR").await {
            Ok(info) if info.state.messages == 200 => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    let streams = ["A-MIRROR", "BULK", STREAM];
    let mut before = Vec::new();
    for stream in streams {
        before.push(context.content(stream).await);
    }
    let target = context.path("account");
    let _backup = context
        .call(&["backup", "account", text(&target)])
        .expect_code(0);
    let restore = ["restore", "account", text(&target)];
    let dry_run = [&restore[..], &["--dry-run", "--json"]].concat();
    let plan = context.call(&dry_run).expect_code(15).json();
    for stream in streams {
        let reason = plan["not_restorable"][stream].as_str().unwrap();
        assert!(reason.contains("--if-exists"), "{reason}");
    }
    let called = context.call(&restore).expect_code(15);
    for stream in streams {
        assert!(called.stderr.contains(stream), "{}", called.stderr);
        context.delete_stream(stream).await;
    }
    let plan = context.call(&dry_run).expect_code(0).json();
    let order: Vec<_> = plan["streams"]
        .as_array()
        .unwrap()
        .iter()
        .map(|stream| stream["stream"].clone())
        .collect();
    assert_eq!(order.last(), Some(&json!("A-MIRROR")));
    let _restored = context.call(&restore).expect_code(0);
    for (stream, before) in streams.iter().zip(before) {
        let after = context.content(stream).await;
        assert_eq!(after.messages, before.messages, "{version} {stream}");
        assert_eq!(after.config, before.config, "{version} {stream}");
    }
    let again = [&restore[..], &["--if-exists", "skip"]].concat();
    let called = context.call(&again).expect_code(0);
    assert!(called.stdout.contains("3 skipped"), "{}", called.stdout);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_interrupted_account_restore_leaves_only_complete_streams() {
    let context = TestContext::start(1).await;
    for stream in ["A", "B", "C", "D"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 300, 40 << 10).await;
    }
    let target = context.path("account");
    let _backup = context
        .call(&["backup", "account", text(&target)])
        .expect_code(0);
    for stream in ["A", "B", "C", "D"] {
        context.delete_stream(stream).await;
    }
    let lifeboat = crate::support::Lifeboat::new();
    let connect = context.connect_arguments();
    let connect: Vec<&str> = connect.iter().map(String::as_str).collect();
    let restore = ["restore", "account", text(&target), "--jobs", "1"];
    let mut child = lifeboat
        .command(&[&restore[..], &connect].concat())
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    until(Duration::from_secs(20), || async {
        match context.connection.stream_names().await {
            Ok(names) if !names.is_empty() => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    let interrupted = std::process::Command::new("kill")
        .args(["-INT", &child.id().to_string()])
        .status();
    assert!(interrupted.unwrap().success());
    assert_eq!(child.wait().unwrap().code(), Some(130));
    for stream in context.connection.stream_names().await.unwrap() {
        let info = context.connection.stream_info(&stream).await.unwrap();
        assert_eq!(info.state.messages, 300, "{stream}");
    }
    let again = [&restore[..], &["--if-exists", "skip"]].concat();
    let _restored = context.call(&again).expect_code(0);
    for stream in ["A", "B", "C", "D"] {
        let info = context.connection.stream_info(stream).await.unwrap();
        assert_eq!(info.state.messages, 300, "{stream}");
    }
}

#[rstest]
#[case::on_2_15("2.15.1")]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[tokio::test]
async fn restores_the_data_of_saved_configurations(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let target = context.path("config");
    let _saved = context
        .call(&["config", "save", text(&target), "--data"])
        .expect_code(0);
    context.delete_stream(STREAM).await;
    let archive = target.join("stream_ORDERS.tgz");
    let called = context.call_restore(&archive, &[]).expect_code(0);
    assert!(
        called.stderr.contains("may be incomplete"),
        "{}",
        called.stderr
    );
    let after = context.content(STREAM).await;
    assert_eq!(after.messages, before.messages, "{version}");
    assert_eq!(after.config, before.config, "{version}");
    context.wait_consumers(STREAM, 4).await;
    let applied = context.call(&["config", "apply", text(&target)]);
    let _applied = applied.expect_code(0);
}

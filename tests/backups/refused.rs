//! Backups and restores that are rejected, or fail and clean up.

use std::fs;
use std::future::pending;

use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use lifeboat_engine::internal::backup::{BackupError, IfExists, RestoreOptions, restore_stream};
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use semver::Version;
use serde_json::json;

use crate::support::context::{STREAM, TIMEOUT, TestContext, edit_json, restore_options};
use crate::support::{Lifeboat, entries};

#[tokio::test]
async fn a_restore_does_not_change_an_existing_stream() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    context.publish_bulk(STREAM, 1, 10).await;
    let before = context.content(STREAM).await;
    let called = context
        .call_restore(&summary.directory, &[])
        .expect_code(15);
    assert!(
        called.stderr.contains("stream ORDERS already exists"),
        "{}",
        called.stderr
    );
    let options = RestoreOptions::default();
    let restored = restore_stream(
        &context.connection,
        &summary.directory,
        &options,
        &(),
        pending(),
    )
    .await;
    assert!(
        matches!(restored, Err(BackupError::StreamExists { .. })),
        "{restored:?}"
    );
    assert_eq!(context.content(STREAM).await, before);
}

#[tokio::test]
async fn a_backup_does_not_change_an_existing_target() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let (directory, file) = (context.path("directory"), context.path("file"));
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("mine"), "mine").unwrap();
    fs::write(&file, "mine").unwrap();
    for target in [&directory, &file] {
        let called = context.call_backup(STREAM, target).expect_code(15);
        assert!(
            called.stderr.contains("already exists"),
            "{}",
            called.stderr
        );
    }
    assert_eq!(entries(&directory), ["mine"]);
    assert_eq!(fs::read(&file).unwrap(), b"mine");
    assert_eq!(
        entries(context.directory.path()).len(),
        2,
        "unexpected files"
    );
}

#[rstest]
#[case::one_node(1)]
#[ignore = "slow"]
#[case::three_nodes(3)]
#[tokio::test]
async fn suggests_a_similar_name_for_an_unknown_stream(#[case] nodes: usize) {
    let context = TestContext::start(nodes).await;
    context.create_stream("PAYMENTS", 1, &json!({})).await;
    for (name, message) in [
        (
            "PAYMENTTS",
            "stream PAYMENTTS does not exist; did you mean `PAYMENTS`?\n",
        ),
        ("ORDERS", "stream ORDERS does not exist\n"),
    ] {
        let called = context.call_backup(name, &context.path("backup"));
        let stderr = called.expect_code(2).stderr;
        assert!(stderr.ends_with(message), "{stderr}");
    }
    assert_eq!(entries(context.directory.path()), [""; 0]);
}

#[test]
fn reports_an_unreachable_server() {
    // Port 1 is privileged, so no other process listens on it by chance.
    let server = "nats://127.0.0.1:1";
    let lifeboat = Lifeboat::new();
    for command in ["backup", "restore"] {
        let mut arguments = vec![command, "stream"];
        arguments.extend((command == "backup").then_some(STREAM));
        arguments.extend(["directory", "--server", server]);
        let called = lifeboat.call(&arguments).expect_code(14);
        assert!(called.stderr.contains(server), "{}", called.stderr);
    }
    assert_eq!(entries(lifeboat.home.path()), [""; 0]);
}

#[rstest]
#[case(1, "3")]
#[ignore = "slow"]
#[case(3, "5")]
#[tokio::test]
async fn a_rejected_restore_leaves_the_name_free(#[case] nodes: usize, #[case] replicas: &str) {
    let context = TestContext::start(nodes).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    context.delete_stream(STREAM).await;
    let called = context.call_restore(&summary.directory, &["--replicas", replicas]);
    let _rejected = called.expect_code(15);
    assert!(context.is_name_free(STREAM).await);
    // Another stream uses the subjects.
    context
        .create_stream("OTHER", 1, &json!({ "subjects": [format!("{STREAM}.>")] }))
        .await;
    let called = context
        .call_restore(&summary.directory, &[])
        .expect_code(15);
    assert!(called.stderr.contains("overlap"), "{}", called.stderr);
    assert!(context.is_name_free(STREAM).await);
    context.delete_stream("OTHER").await;
    // The same restore succeeds afterwards.
    assert_eq!(context.restore(&summary.directory, None).await.messages, 54);
}

/// The server reports success, but keeps only five messages because of the limit in the configuration.
#[rstest]
#[case::one_node(1)]
#[ignore = "slow"]
#[case::three_nodes(3)]
#[tokio::test]
async fn deletes_a_restored_stream_that_differs_from_the_backup(#[case] nodes: usize) {
    let context = TestContext::start(nodes).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    context.delete_stream(STREAM).await;
    // With the manifest, the changed configuration would count as damage.
    std::fs::remove_file(BackupLayout::at(&summary.directory).manifest()).unwrap();
    edit_json(
        &BackupLayout::at(&summary.directory).metadata(),
        |metadata| {
            metadata["config"]["max_msgs"] = json!(5);
        },
    );
    let called = context
        .call_restore(&summary.directory, &[])
        .expect_code(10);
    let difference = "it has 5 messages up to sequence 60, the backup 54 up to 60";
    assert!(called.stderr.contains(difference), "{}", called.stderr);
    assert!(context.is_name_free(STREAM).await);
    edit_json(
        &BackupLayout::at(&summary.directory).metadata(),
        |metadata| {
            metadata["config"]["max_msgs"] = json!(-1);
        },
    );
    assert_eq!(context.restore(&summary.directory, None).await.messages, 54);
}

/// The only node of the stream is down, so the stream exists but does not respond.
#[tokio::test]
#[ignore = "slow"]
async fn a_restore_does_not_delete_an_unavailable_stream() {
    let context = TestContext::start(3).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    let before = context.content(STREAM).await;
    let info = context.connection.stream_info(STREAM).await.unwrap();
    let node = context.cluster.node(info.leader().unwrap());
    node.kill().await.unwrap();
    until(TIMEOUT, || async {
        match context.cluster.meta_leader().await {
            Some(leader) if leader != node.name() => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    let options = restore_options(Some(5));
    let restored = restore_stream(
        &context.connection,
        &summary.directory,
        &options,
        &(),
        pending(),
    )
    .await;
    let error = restored.unwrap_err();
    assert!(
        matches!(error, BackupError::StreamUnavailable { .. }),
        "{error:?}"
    );
    let advice = error.to_string();
    assert!(advice.contains("Do not delete it yet"), "{advice}");
    assert!(advice.contains("`lifeboat triage`"), "{advice}");
    node.start().await.unwrap();
    context.wait_consumers(STREAM, 4).await;
    assert_eq!(context.content(STREAM).await.messages, before.messages);
}

/// Servers accept two concurrent restores of a stream and write both to the same files. When the second one fails,
/// they delete these files, even if the first one was complete. So clients must prevent concurrent restores. Clusters
/// of 2.10 lose the data anyway.
#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn at_most_one_of_two_concurrent_restores_succeeds(#[values(1, 3)] nodes: usize) {
    let mut context = TestContext::start(nodes).await;
    if nodes > 1 && context.cluster.binary().version < Version::new(2, 12, 0) {
        context = TestContext::start_version(nodes, "2.12.8").await;
    }
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let summary = context.back_up(STREAM, "backup").await;
    context.delete_stream(STREAM).await;
    let options = RestoreOptions::default();
    let restore = || {
        restore_stream(
            &context.connection,
            &summary.directory,
            &options,
            &(),
            pending(),
        )
    };
    let (one, other) = tokio::join!(restore(), restore());
    match (&one, &other) {
        (Ok(_), Ok(_)) => panic!("both restores succeeded: {one:?}\n{other:?}"),
        (Ok(_), Err(_)) | (Err(_), Ok(_)) => {}
        (Err(_), Err(_)) => {
            assert_eq!(context.connection.stream_names().await.unwrap(), [""; 0]);
            restore().await.unwrap();
        }
    }
    let after = context.content(STREAM).await;
    assert!(
        after.messages == before.messages,
        "{nodes} nodes have {} of {} messages after {one:?}\nand {other:?}",
        after.messages.len(),
        before.messages.len()
    );
}

#[tokio::test]
async fn concurrent_replacements_keep_the_stream_complete() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let summary = context.back_up(STREAM, "backup").await;
    for round in 0..5 {
        let options = ["one", "two"].map(|name| RestoreOptions {
            if_exists: IfExists::Replace,
            keep_old: Some(context.path(&format!("{name}-{round}"))),
            ..RestoreOptions::default()
        });
        let other = context.connect().await;
        let [first, second] = &options;
        let (one, two) = tokio::join!(
            restore_stream(
                &context.connection,
                &summary.directory,
                first,
                &(),
                pending()
            ),
            restore_stream(&other, &summary.directory, second, &(), pending()),
        );
        for error in [&one, &two]
            .into_iter()
            .filter_map(|result| result.as_ref().err())
        {
            assert!(
                matches!(error, BackupError::ConcurrentRestore { .. }),
                "{error:?}"
            );
        }
        assert_eq!(context.content(STREAM).await.messages, before.messages);
    }
}

/// The threads of tests and of Tokio have 2 MiB, and their own code needs a part of that.
#[tokio::test]
async fn a_replacement_leaves_room_on_a_default_stack() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    let options = RestoreOptions {
        if_exists: IfExists::Replace,
        keep_old: Some(context.path("old")),
        ..RestoreOptions::default()
    };
    let (connection, runtime) = (
        context.connection.clone(),
        tokio::runtime::Handle::current(),
    );
    let (done, result) = tokio::sync::oneshot::channel();
    let replace = move || {
        let restore = restore_stream(&connection, &summary.directory, &options, &(), pending());
        done.send(runtime.block_on(Box::pin(restore)).map(drop))
    };
    std::thread::Builder::new()
        .stack_size(1280 << 10)
        .spawn(replace)
        .unwrap();
    result.await.unwrap().unwrap();
}

/// Standalone servers do not reject concurrent restores, so the clients lock the name.
#[tokio::test]
#[ignore = "slow"]
async fn a_name_is_locked_by_at_most_one_client() {
    let context = TestContext::start(1).await;
    let other = context.connect().await;
    let mut locked = 0;
    for round in 0..200 {
        let name = format!("S{}", round % 3);
        let (one, two) = tokio::join!(context.connection.lock_name(&name), other.lock_name(&name));
        let (one, two) = (one.unwrap(), two.unwrap());
        assert!(
            one.is_none() || two.is_none(),
            "both clients locked {name} in round {round}"
        );
        if one.is_some() || two.is_some() {
            locked += 1;
            let late = [
                context.connection.lock_name(&name).await,
                other.lock_name(&name).await,
            ];
            assert!(late.iter().all(|late| late.as_ref().unwrap().is_none()));
        }
        for (connection, lock) in [(&context.connection, one), (&other, two)] {
            if let Some(lock) = lock {
                lock.release().await;
                let again = connection.lock_name(&name).await.unwrap();
                again.expect("the lock was released").release().await;
            }
        }
    }
    assert!(locked > 0, "no lock was acquired");
}

/// Snapshots of memory streams exist only in the message format.
#[tokio::test]
async fn backs_up_memory_streams_if_the_server_supports_it() {
    let context = TestContext::start(1).await;
    context
        .create_stream("MEM", 1, &json!({ "storage": "memory" }))
        .await;
    context.publish_bulk("MEM", 20, 100).await;
    let target = context.path("backup");
    if context.format() == ArchiveFormat::Message {
        let before = context.content("MEM").await;
        let _backup = context.call_backup("MEM", &target).expect_code(0);
        context.delete_stream("MEM").await;
        assert_eq!(context.restore(&target, None).await.messages, 20);
        assert_eq!(context.content("MEM").await, before);
    } else {
        let called = context.call_backup("MEM", &target).expect_code(15);
        assert!(
            called.stderr.contains("snapshot failed"),
            "{}",
            called.stderr
        );
        assert_eq!(entries(context.directory.path()), [""; 0]);
    }
}

//! Tests with backups that other tools and scripts have changed.

use std::fs;
use std::process::Command;
use std::time::Duration;

use lifeboat_archive::internal::{Archive, Level, MessageArchiveWriter, StreamState};
use lifeboat_wait::pause_for;
use serde_json::json;

use crate::support::Lifeboat;
use crate::support::context::{STREAM, TestContext, edit_json, read_json};

/// The first frame of an S2 stream.
const IDENTIFIER: &[u8] = b"\xff\x06\0\0S2sTwO";

/// `nats backup edit` writes the state without a message count, and as a separate S2 stream. With `--renumber`, it can
/// leave out the last sequence too.
#[rstest::rstest]
#[tokio::test]
async fn restores_an_edited_message_archive(#[values(false, true)] is_renumbered: bool) {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let backup = context.back_up(STREAM, "backup").await.directory;
    let path = backup.join("stream.arc.s2");
    let archive = Archive::open(&path).unwrap();
    let scan = archive.scan(Level::Content).unwrap();
    let state = scan.state.unwrap();
    let state = StreamState {
        messages: 0,
        last_seq: if is_renumbered { 0 } else { state.last_seq },
        ..state
    };
    let mut writer = MessageArchiveWriter::begin(Vec::new(), &state, &scan.consumers, 1).unwrap();
    archive
        .messages(None, &mut |message| {
            writer.message(message)?;
            Ok(())
        })
        .unwrap();
    let edited = [IDENTIFIER, &writer.finish().unwrap()].concat();
    fs::write(&path, edited).unwrap();
    fs::remove_file(backup.join("lifeboat.json")).unwrap();
    edit_json(&backup.join("backup.json"), |metadata| {
        metadata["state"]["messages"] = json!(0);
        if is_renumbered {
            metadata["state"]["last_seq"] = json!(scan.live.max());
        }
    });
    let called = context
        .call_offline(&["verify", backup.to_str().unwrap()])
        .expect_code(0);
    assert!(called.stdout.contains("54 messages"), "{}", called.stdout);
    context.delete_stream(STREAM).await;
    let _restored = context.call_restore(&backup, &[]).expect_code(0);
    assert_eq!(context.content(STREAM).await.messages, before.messages);
}

#[tokio::test]
async fn uses_empty_directories_and_recognizes_packed_backups() {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 5, 100).await;
    let target = context.path("today");
    fs::create_dir(&target).unwrap();
    let account = ["backup", "account", target.to_str().unwrap()];
    let _backup = context.call(&account).expect_code(0);
    let again = context.call(&account).expect_code(15);
    assert!(
        again.stderr.contains("choose another directory"),
        "{}",
        again.stderr
    );
    let packed = context.path("today.tgz");
    let tar = Command::new("tar")
        .current_dir(context.directory.path())
        .args(["czf", "today.tgz", "today"])
        .status();
    assert!(tar.unwrap().success());
    let called = Lifeboat::new()
        .call(&["verify", packed.to_str().unwrap()])
        .expect_code(2);
    assert!(called.stderr.contains("tar xf"), "{}", called.stderr);
}

/// Block archives may contain expired messages. They are not part of the backup.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn does_not_count_or_restore_expired_messages() {
    let context = TestContext::start_version(1, "2.14.6").await;
    let second = 1_000_000_000_u64;
    let config = json!({ "max_age": 2 * second, "duplicate_window": second });
    context.create_stream(STREAM, 1, &config).await;
    let client = context.client.clone();
    let publisher = tokio::spawn(async move {
        loop {
            let _response = client.request(format!("{STREAM}.x"), "x".into()).await;
            pause_for(Duration::from_millis(5)).await;
        }
    });
    let current_state = async || {
        let info = context.connection.stream_info(STREAM).await;
        info.unwrap().state
    };
    pause_for(Duration::from_secs(5)).await;
    for number in 0..3 {
        let target = context.path(&format!("backup-{number}"));
        let before = current_state().await;
        let _backup =
            tokio::task::block_in_place(|| context.call_backup(STREAM, &target)).expect_code(0);
        let state = read_json(&target.join("backup.json"))["state"].clone();
        let saved = read_json(&target.join("lifeboat.json"))["messages"]
            .as_u64()
            .unwrap();
        let after = current_state().await;
        assert!(before.first_seq > 1);
        // Messages arrive and expire during the backup.
        let last = state["last_seq"].as_u64().unwrap();
        let possible =
            (last + 1).saturating_sub(after.first_seq)..=after.last_seq + 1 - before.first_seq;
        assert!(possible.contains(&saved), "{saved} of {possible:?}");
        let options = [
            "--rename",
            "KEPT",
            "--set",
            "max_age=0",
            "--set",
            r#"subjects=["kept"]"#,
        ];
        let restored = tokio::task::block_in_place(|| context.call_restore(&target, &options));
        let _restored = restored.expect_code(0);
        let restored = context.connection.stream_info("KEPT").await.unwrap();
        assert_eq!(restored.state.messages, saved);
        context.delete_stream("KEPT").await;
    }
    publisher.abort();
}

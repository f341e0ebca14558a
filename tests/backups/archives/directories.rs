//! The directories of an account backup: no stream is left out unnoticed, and other entries do no harm.

use std::fs;
use std::path::Path;

use lifeboat_archive::internal::BackupLayout;
use serde_json::json;

use crate::support::context::TestContext;
use crate::support::{Called, entries};

const STREAMS: [&str; 3] = ["A", "B", "C"];

/// Runs a command on the backup in the directory `account`.
fn call(context: &TestContext, command: &str, options: &[&str]) -> Called {
    let path = context.path("account");
    let words: Vec<_> = command.split(' ').collect();
    let arguments = [&words, &[path.to_str().unwrap()][..], options].concat();
    if command.ends_with(" account") {
        context.call(&arguments)
    } else {
        context.call_offline(&arguments)
    }
}

async fn start_with_streams() -> TestContext {
    let context = TestContext::start(1).await;
    for stream in STREAMS {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 3, 10).await;
    }
    context
}

/// Backs up an account, and deletes its streams.
async fn start_with_backup() -> TestContext {
    let context = start_with_streams().await;
    let _saved = call(&context, "backup account", &[]).expect_code(0);
    for stream in STREAMS {
        context.delete_stream(stream).await;
    }
    context
}

fn rename(context: &TestContext, from: &str, to: &str) {
    fs::rename(context.path(from), context.path(to)).unwrap();
}

fn copy_stream(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for name in entries(from) {
        fs::copy(from.join(&name), to.join(&name)).unwrap();
    }
}

#[track_caller]
fn expect_output(called: Called, code: i32, text: &str) {
    let called = called.expect_code(code);
    let output = called.stdout + &called.stderr;
    assert!(output.contains(text), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn every_missing_directory_is_noticed() {
    let context = start_with_backup().await;
    for stream in STREAMS {
        let directory = format!("account/{stream}");
        rename(&context, &directory, "away");
        let text = format!("{stream}: it was saved, but its directory is missing");
        expect_output(call(&context, "verify", &[]), 13, &text);
        expect_output(
            call(&context, "restore account", &["--dry-run"]),
            13,
            "directory is missing",
        );
        let _selected = call(
            &context,
            "restore account",
            &["--dry-run", "--exclude", stream],
        )
        .expect_code(0);
        rename(&context, "away", &directory);
    }
    fs::remove_dir_all(context.path("account/A")).unwrap();
    expect_output(
        call(&context, "restore test", &[]),
        10,
        "directory is missing",
    );
    fs::remove_dir_all(context.path("account/B")).unwrap();
    expect_output(
        call(
            &context,
            "restore account",
            &["--dry-run", "--exclude", "A"],
        ),
        12,
        "3 streams were saved",
    );
    let _selected = call(
        &context,
        "restore account",
        &["--dry-run", "--include", "C"],
    )
    .expect_code(0);
    let _restored = call(&context, "restore account", &[]).expect_code(13);
    context.wait_messages("C", 3).await;
}

#[tokio::test]
async fn resume_reports_a_lost_directory_of_a_deleted_stream() {
    let context = start_with_backup().await;
    fs::remove_dir_all(context.path("account/B")).unwrap();
    expect_output(
        call(&context, "backup account", &["--resume"]),
        12,
        "stream B was not saved",
    );
}

#[tokio::test]
async fn the_name_in_the_backup_counts() {
    let context = start_with_backup().await;
    rename(&context, "account/A", "account/A.backup");
    rename(&context, "account/B", "account/B-20260101");
    let report = call(&context, "verify", &["--json"]).expect_code(0).json();
    assert_eq!(report["sealed"], true);
    expect_output(
        call(&context, "backup account", &["--resume"]),
        2,
        "rename the directory to A",
    );
    copy_stream(&context.path("account/C"), &context.path("account/C.old"));
    let text = "the directories C, C.old all contain stream C";
    expect_output(call(&context, "verify", &[]), 13, text);
    expect_output(call(&context, "restore account", &[]), 13, text);
    for stream in ["A", "B"] {
        context.wait_messages(stream, 3).await;
    }
    assert!(context.is_name_free("C").await);
}

#[tokio::test]
async fn a_stream_that_was_added_later_is_restored() {
    let context = start_with_backup().await;
    context.create_stream("D", 1, &json!({})).await;
    let _saved = context
        .call_backup("D", &context.path("account/D"))
        .expect_code(0);
    context.delete_stream("D").await;
    expect_output(
        call(&context, "restore account", &[]),
        0,
        "D: it was added later",
    );
    assert!(!context.is_name_free("D").await);
}

#[tokio::test]
async fn directories_of_the_system_do_no_harm() {
    let context = start_with_streams().await;
    // A stream may have the name of such a directory.
    context.create_stream("@tmp", 1, &json!({})).await;
    for path in [
        "account/lost+found",
        "account/@eaDir/A",
        "stream/lost+found",
    ] {
        fs::create_dir_all(context.path(path)).unwrap();
    }
    let _saved = context
        .call_backup("A", &context.path("stream"))
        .expect_code(0);
    assert!(context.path("stream/lifeboat.json").is_file());
    let _saved = call(&context, "backup account", &[]).expect_code(0);
    assert_eq!(entries(context.directory.path()).len(), 2);
    expect_output(call(&context, "verify", &[]), 0, "sound: 4 streams");
    // Without the record, only the name shows that a directory is not what remains of a stream.
    fs::remove_file(context.path("account/@tmp/lifeboat-account.json")).unwrap();
    fs::create_dir(context.path("account/#recycle")).unwrap();
    expect_output(call(&context, "verify", &[]), 0, "note    @eaDir");
    let _skipped = call(&context, "restore account", &["--if-exists", "skip"]).expect_code(0);
    fs::create_dir(context.path("account/D")).unwrap();
    let _damaged = call(&context, "verify", &[]).expect_code(13);
}

#[tokio::test]
async fn account_is_converted_completely_or_not_at_all() {
    let context = start_with_backup().await;
    let target = context.path("converted");
    let options = [target.to_str().unwrap(), "--to", "block"];
    let convert = || call(&context, "convert", &options);
    let renaming = [&options[..], &["--rename", "D"]].concat();
    expect_output(call(&context, "convert", &renaming), 2, "one stream");
    rename(&context, "account/B", "away");
    expect_output(convert(), 13, "B: it was saved");
    rename(&context, "away", "account/B");
    let archive = BackupLayout::at(context.path("account/C")).archive(context.format());
    let intact = fs::read(&archive).unwrap();
    fs::write(&archive, &intact[..intact.len() - 9]).unwrap();
    expect_output(convert(), 13, "stream C");
    assert!(!target.exists());

    fs::write(&archive, intact).unwrap();
    expect_output(convert(), 0, "3 streams converted");
    assert_eq!(entries(&target).len(), STREAMS.len());
    rename(&context, "account", "original");
    rename(&context, "converted", "account");
    let verified = call(&context, "verify", &["--json"]).expect_code(0);
    assert_eq!(verified.json()["sealed"], true);
    let _restored = call(&context, "restore account", &[]).expect_code(0);
    for stream in STREAMS {
        assert!(
            context
                .path(&format!("account/{stream}/stream.tar.s2"))
                .is_file()
        );
        context.wait_messages(stream, 3).await;
    }

    // What the original lacks is missing from the result too, even without the record.
    rename(&context, "account/B", "away");
    rename(&context, "account/A/lifeboat-account.json", "record");
    expect_output(convert(), 12, "3 streams were saved");
    expect_output(
        context.call_offline(&["verify", options[0]]),
        12,
        "3 streams were saved",
    );
}

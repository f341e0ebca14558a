//! Verifies and converts damaged backups of real servers.

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::context::{STREAM, TIMEOUT, TestContext, edit_json};
use crate::support::{Lifeboat, entries};

type Files = Vec<(String, Vec<u8>)>;

/// Reads the files in the tar archive of a backup.
fn files_of(backup: &Path) -> Files {
    let packed = fs::File::open(BackupLayout::at(backup).archive(ArchiveFormat::Block)).unwrap();
    let mut tar = tar::Archive::new(minlz::s2::Reader::new(packed));
    let mut files = Vec::new();
    for entry in tar.entries().unwrap() {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().to_string_lossy().into_owned();
        let mut content = Vec::new();
        entry.read_to_end(&mut content).unwrap();
        files.push((path, content));
    }
    files
}

/// Writes files to the archive of a copy of the backup. Returns the copy.
fn write_copy(backup: &Path, files: &Files) -> PathBuf {
    let copy = backup.with_extension("changed");
    let _removed = fs::remove_dir_all(&copy);
    fs::create_dir(&copy).unwrap();
    fs::copy(backup.join("backup.json"), copy.join("backup.json")).unwrap();
    let mut tar = tar::Builder::new(Vec::new());
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, path, &content[..]).unwrap();
    }
    let archive = fs::File::create(BackupLayout::at(&copy).archive(ArchiveFormat::Block)).unwrap();
    let mut packed = minlz::s2::Writer::new(archive);
    packed.write_all(&tar.into_inner().unwrap()).unwrap();
    packed.flush().unwrap();
    copy
}

/// Runs `verify`. Returns the exit code and the kinds of the defects.
fn verify(backup: &Path) -> (i32, Vec<String>) {
    let called = Lifeboat::new().call(&["verify", backup.to_str().unwrap(), "--json"]);
    let (code, report) = (called.code.unwrap(), called.json());
    let defects = report["defects"].as_array().unwrap().iter();
    let text = |defect: &Value| defect["kind"].as_str().unwrap().to_owned();
    (code, defects.map(text).collect())
}

/// Returns the content of a file in an archive.
fn file<'a>(files: &'a mut Files, path: &str) -> &'a mut Vec<u8> {
    let found = files.iter_mut().find(|(name, _)| name == path);
    &mut found.unwrap_or_else(|| panic!("no {path}")).1
}

/// Returns the lower byte of the length of a subject.
fn subject_length(files: &mut Files) -> &mut u8 {
    let subject = format!("{STREAM}.bulk");
    let block = file(files, "msgs/1.blk");
    let found = block.windows(subject.len());
    let mut found = found.map(|bytes| bytes == subject.as_bytes());
    let at = found.position(|is_match| is_match).unwrap();
    &mut block[at - 2]
}

/// A name, a change of the files, the expected exit code, and the expected defect.
type Damage = (&'static str, fn(&mut Files), i32, &'static str);

const DAMAGE: [Damage; 16] = [
    ("no change", |_| {}, 0, "no-manifest"),
    (
        "a server error",
        |files| {
            files.push((String::from("errors.txt"), b"could not read block".to_vec()));
        },
        13,
        "server-error",
    ),
    (
        "a duplicate block",
        |files| {
            let again = files[2].clone();
            files.insert(3, again);
        },
        13,
        "duplicate",
    ),
    (
        "a missing block",
        |files| {
            files.retain(|(path, _)| path != "msgs/2.blk");
        },
        13,
        "missing-block",
    ),
    (
        "missing last blocks",
        |files| {
            files.retain(|(path, _)| path == "msgs/1.blk" || !path.ends_with(".blk"));
        },
        12,
        "fewer-messages",
    ),
    (
        "blocks in another order",
        |files| files.swap(2, 3),
        13,
        "sequence-order",
    ),
    (
        "a changed payload",
        |files| file(files, "msgs/1.blk")[5000] ^= 1,
        13,
        "record-checksum",
    ),
    (
        "a truncated block",
        |files| {
            file(files, "msgs/1.blk").pop();
        },
        13,
        "truncated",
    ),
    (
        "a changed record length",
        |files| file(files, "msgs/1.blk")[3] = 0x7f,
        13,
        "record",
    ),
    // No checksum covers the length of a subject.
    (
        "a shorter subject",
        |files| *subject_length(files) -= 1,
        0,
        "subject-mismatch",
    ),
    (
        "a subject that ends with a dot",
        |files| *subject_length(files) -= u8::try_from("bulk".len()).unwrap(),
        0,
        "invalid-subject",
    ),
    (
        "a changed configuration",
        |files| {
            let meta = file(files, "meta.inf");
            let at = meta.windows(4).position(|word| word == b"file").unwrap();
            meta[at] = b'F';
        },
        13,
        "metadata-checksum",
    ),
    (
        "a changed index",
        |files| file(files, "msgs/index.db")[3] ^= 1,
        13,
        "index-checksum",
    ),
    (
        "no index",
        |files| files.retain(|(path, _)| path != "msgs/index.db"),
        0,
        "no-index",
    ),
    (
        "a consumer without its checksum",
        |files| {
            files.retain(|(path, _)| path != "obs/half/meta.sum");
        },
        13,
        "metadata",
    ),
    (
        "a consumer ahead of the stream",
        |files| {
            *file(files, "obs/half/o.dat") = vec![0x16, 2, 1, 1, 0xff, 0x7f, 0xff, 0x7f, 0, 0];
        },
        0,
        "consumer-saved-later",
    ),
];

#[tokio::test]
#[ignore = "slow"]
async fn reports_each_kind_of_damage() {
    let context = TestContext::start_version(1, "2.12.8").await;
    context
        .create_sample_stream(1, &json!({ "max_bytes": 16 << 20 }))
        .await;
    context.publish_bulk(STREAM, 40, 300 << 10).await;
    let summary = context.back_up(STREAM, "backup").await;
    let files = files_of(&summary.directory);
    let blocks = files
        .iter()
        .filter(|(path, _)| path.ends_with(".blk"))
        .count();
    assert!(blocks >= 3, "{blocks} blocks");
    for (name, damage, code, kind) in DAMAGE {
        let mut files = files.clone();
        damage(&mut files);
        let (found, kinds) = verify(&write_copy(&summary.directory, &files));
        assert_eq!(found, code, "{name}: {kinds:?}");
        assert!(kinds.iter().any(|found| found == kind), "{name}: {kinds:?}");
    }
    // All defects are reported, not only the first one.
    let mut several = files.clone();
    file(&mut several, "msgs/1.blk")[5000] ^= 1;
    file(&mut several, "msgs/2.blk")[5000] ^= 1;
    several.push((String::from("errors.txt"), Vec::new()));
    let (_, kinds) = verify(&write_copy(&summary.directory, &several));
    let count = |kind| kinds.iter().filter(|found| *found == kind).count();
    assert_eq!(
        (count("record-checksum"), count("server-error")),
        (2, 1),
        "{kinds:?}"
    );
    // The tar archive ends between two files, which servers accept.
    let mut fewer = files.clone();
    fewer.truncate(4);
    let (code, _) = verify(&write_copy(&summary.directory, &fewer));
    assert_eq!(code, 12);
    // Unknown files are ignored, and not extracted.
    let mut more = files;
    more.push((String::from("msgs/thing"), b"?".to_vec()));
    let changed = write_copy(&summary.directory, &more);
    assert_eq!(verify(&changed).0, 0);
    let data = context.path("data");
    fs::create_dir(&data).unwrap();
    let call = ["extract", changed.to_str().unwrap(), data.to_str().unwrap()];
    drop(Lifeboat::new().call(&call).expect_code(0));
    let extracted = data.join("jetstream/$G/streams").join(STREAM);
    assert!(extracted.join("msgs/1.blk").is_file() && !extracted.join("msgs/thing").exists());
}

#[tokio::test]
async fn the_manifest_detects_every_change() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    let backup = &summary.directory;
    assert_eq!(verify(backup), (0, Vec::new()));
    let metadata = backup.join("backup.json");
    let text = fs::read(&metadata).unwrap();
    fs::write(&metadata, [&text[..], b" "].concat()).unwrap();
    assert_eq!(verify(backup), (13, vec![String::from("manifest")]));
    let mut changed: Value = serde_json::from_slice(&text).unwrap();
    changed["state"]["messages"] = json!(1000);
    fs::write(&metadata, changed.to_string()).unwrap();
    let (_, kinds) = verify(backup);
    // In message archives, the message count is a second indication.
    assert!(kinds.contains(&String::from("manifest")), "{kinds:?}");
    assert!(kinds.contains(&String::from("fewer-messages")), "{kinds:?}");
    fs::write(&metadata, &text).unwrap();
    // A damaged archive.
    let archive = BackupLayout::at(backup).archive(context.format());
    let mut bytes = fs::read(&archive).unwrap();
    let last = bytes.len() - 3;
    bytes[last / 2] ^= 0x10;
    fs::write(&archive, bytes).unwrap();
    let call = |level| {
        let call = ["verify", backup.to_str().unwrap(), "--level", level];
        Lifeboat::new().call(&call).code
    };
    assert_eq!((call("checksums"), call("content")), (Some(13), Some(13)));
}

/// Servers do not restore block archives with memory storage.
#[tokio::test]
async fn converts_memory_streams_only_with_file_storage() {
    let context = TestContext::start_version(1, "2.15.1").await;
    context
        .create_stream("MEMORY", 1, &json!({ "storage": "memory" }))
        .await;
    context.publish_bulk("MEMORY", 10, 100).await;
    let before = context.content("MEMORY").await;
    let backup = context.path("backup");
    drop(context.call_backup("MEMORY", &backup).expect_code(0));
    let target = context.path("target");
    let call = [
        "convert",
        backup.to_str().unwrap(),
        target.to_str().unwrap(),
        "--to",
        "block",
    ];
    let called = Lifeboat::new().call(&call).expect_code(15);
    assert!(
        called.stderr.contains("--storage file"),
        "{}",
        called.stderr
    );
    assert!(!target.exists());
    let call = [&call[..], &["--storage", "file"]].concat();
    drop(Lifeboat::new().call(&call).expect_code(0));
    context.delete_stream("MEMORY").await;
    drop(context.call_restore(&target, &[]).expect_code(0));
    assert!(context.content("MEMORY").await.messages == before.messages);
}

/// Runs a command on a backup. Returns the exit code and the target.
fn call(command: &str, backup: &Path, more: &[&str]) -> (Option<i32>, PathBuf) {
    let home = TempDir::new().unwrap().keep();
    let target = home.join("target");
    if command == "extract" {
        fs::create_dir(&target).unwrap();
    }
    let arguments = [command, backup.to_str().unwrap(), target.to_str().unwrap()];
    let called = Lifeboat::new().call(&[&arguments[..], more].concat());
    (called.code, target)
}

/// Damaged and incomplete backups stay so when they are converted or extracted, and those without a manifest get
/// no valid one.
#[tokio::test]
#[ignore = "slow"]
async fn conversions_do_not_hide_defects() {
    let context = TestContext::start_version(1, "2.12.8").await;
    context.create_sample_stream(1, &json!({})).await;
    let early = context.back_up(STREAM, "early").await.directory;
    context.publish_bulk(STREAM, 5, 100).await;
    let summary = context.back_up(STREAM, "taken").await.directory;
    let copy = |name: &str| {
        let copy = context.path(name);
        fs::create_dir(&copy).unwrap();
        for file in entries(&summary) {
            fs::copy(summary.join(&file), copy.join(&file)).unwrap();
        }
        copy
    };
    // The archive of an earlier backup.
    let swapped = copy("swapped");
    fs::copy(early.join("stream.tar.s2"), swapped.join("stream.tar.s2")).unwrap();
    for (command, more) in [("convert", &["--to", "message"][..]), ("extract", &[])] {
        assert_eq!(call(command, &swapped, more).0, Some(13), "{command}");
    }
    let info = Lifeboat::new().call(&["info", swapped.to_str().unwrap(), "--json"]);
    assert_eq!(
        (info.code, &info.json()["sealed"]),
        (Some(13), &json!(false))
    );
    // Without the manifest, the backup is incomplete. The converted one as well.
    fs::remove_file(swapped.join("lifeboat.json")).unwrap();
    assert_eq!(verify(&swapped).0, 12);
    let (code, converted) = call("convert", &swapped, &["--to", "message"]);
    assert_eq!(code, Some(12));
    let report = Lifeboat::new().call(&["verify", converted.to_str().unwrap(), "--json"]);
    let report = report.expect_code(12).json();
    assert_eq!(
        (&report["result"], &report["sealed"]),
        (&json!("incomplete"), &json!(false))
    );
    assert_eq!(call("extract", &swapped, &[]).0, Some(12));
    // The restore reports it, too.
    context.delete_stream(STREAM).await;
    drop(context.call_restore(&swapped, &[]).expect_code(12));
    context.delete_stream(STREAM).await;
    drop(
        context
            .call_restore(&summary.join("stream.tar.s2"), &[])
            .expect_code(0),
    );
    // The state in a message archive has to match backup.json.
    let (_, message) = call("convert", &summary, &["--to", "message"]);
    fs::remove_file(message.join("lifeboat.json")).unwrap();
    fs::copy(early.join("backup.json"), message.join("backup.json")).unwrap();
    assert_eq!(verify(&message).0, 13);
    // A converted backup is only sealed if the original one was.
    let unsealed = copy("unsealed");
    fs::remove_file(unsealed.join("lifeboat.json")).unwrap();
    let (code, converted) = call("convert", &unsealed, &["--to", "block"]);
    let report = Lifeboat::new().call(&["verify", converted.to_str().unwrap(), "--json"]);
    assert_eq!(
        (code, &report.expect_code(0).json()["sealed"]),
        (Some(0), &json!(false))
    );
}

/// Stream names become part of paths.
#[tokio::test]
async fn rejects_stream_names_that_are_paths() {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await.directory;
    fs::remove_file(summary.join("lifeboat.json")).unwrap();
    for name in [
        "../../../../escaped",
        "/tmp/lifeboat-escaped",
        "a/b",
        "..",
        "",
    ] {
        edit_json(&summary.join("backup.json"), |metadata| {
            metadata["config"]["name"] = json!(name)
        });
        assert_eq!(verify(&summary).0, 13, "{name}");
        for (command, more) in [("convert", &["--to", "block"][..]), ("extract", &[])] {
            let (code, target) = call(command, &summary, more);
            assert_eq!(code, Some(13), "{command} {name}");
            let files = if target.exists() {
                entries(&target)
            } else {
                Vec::new()
            };
            assert_eq!(files, [""; 0]);
            assert_eq!(
                entries(target.parent().unwrap()).len(),
                usize::from(command == "extract")
            );
        }
    }
    assert!(!Path::new("/tmp/lifeboat-escaped").exists());
}

/// Servers then rebuild the index and apply the limits again. All commands read the same messages as these servers.
#[tokio::test]
#[ignore = "slow"]
async fn applies_limits_like_servers_if_the_index_is_missing_or_old() {
    let context = TestContext::start_version(1, "2.12.8").await;
    let limits = json!({ "subjects": ["kv.>"], "max_msgs_per_subject": 1 });
    for name in ["KEYS", "LAST"] {
        let more = if name == "KEYS" {
            limits.clone()
        } else {
            json!({ "max_msgs": 10 })
        };
        context.create_stream(name, 1, &more).await;
    }
    for round in 0..3 {
        for key in 0..20 {
            let text = format!("{round}");
            context
                .client
                .request(format!("kv.{key}"), text.clone().into())
                .await
                .unwrap();
            context.client.request("LAST.x", text.into()).await.unwrap();
        }
        context.back_up("KEYS", &format!("keys-{round}")).await;
    }
    context.back_up("LAST", "last").await;
    // The index of a later backup.
    let mut files = files_of(&context.path("keys-1"));
    let later = files_of(&context.path("keys-2"));
    *file(&mut files, "msgs/index.db") = file(&mut later.clone(), "msgs/index.db").clone();
    let busy = write_copy(&context.path("keys-1"), &files);
    let mut files = files_of(&context.path("last"));
    files.retain(|(path, _)| path != "msgs/index.db");
    let bare = write_copy(&context.path("last"), &files);
    // `extract` applies the limits as well.
    let (code, data) = call("extract", &busy, &[]);
    assert_eq!(code, Some(0));
    let extracted = crate::support::read_archive(&data.join("jetstream/$G/streams/KEYS"));
    assert_eq!(extracted.unwrap().messages.len(), 20);
    for (stream, backup, messages) in [("KEYS", busy, 20), ("LAST", bare, 10)] {
        let read =
            crate::support::read_archive(&BackupLayout::at(&backup).archive(ArchiveFormat::Block));
        assert_eq!(read.unwrap().messages.len(), messages, "{stream}");
        context.delete_stream(stream).await;
        drop(context.call_restore(&backup, &[]).expect_code(0));
        let restored = context.content(stream).await;
        assert_eq!(restored.messages.len(), messages, "{stream}");
        for format in ["block", "message"] {
            let (code, converted) = call("convert", &backup, &["--to", format]);
            assert_eq!(code, Some(0), "{stream} as {format}");
            let again = TestContext::start_version(1, "2.15.1").await;
            drop(again.call_restore(&converted, &[]).expect_code(0));
            assert!(again.content(stream).await.messages == restored.messages);
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn detects_every_missing_block() {
    let context = TestContext::start_version(1, "2.12.8").await;
    context
        .create_stream(STREAM, 1, &json!({ "max_bytes": 16 << 20 }))
        .await;
    context.publish_bulk(STREAM, 40, 300 << 10).await;
    let summary = context.back_up(STREAM, "backup").await.directory;
    let files = files_of(&summary);
    let blocks = files
        .iter()
        .filter(|(path, _)| path.ends_with(".blk"))
        .count();
    assert!(blocks >= 3, "{blocks} blocks");
    for number in 1..=blocks {
        let mut fewer = files.clone();
        fewer.retain(|(path, _)| *path != format!("msgs/{number}.blk"));
        let changed = write_copy(&summary, &fewer);
        let is_last = number == blocks;
        assert_eq!(
            verify(&changed).0,
            if is_last { 12 } else { 13 },
            "block {number}"
        );
        // In a store, even the last block is required.
        let store = context.path(&format!("store-{number}"));
        for (path, content) in &fewer {
            let path = store.join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        assert_eq!(verify(&store).0, 13, "block {number}");
        let called = Lifeboat::new().call(&["cat", store.to_str().unwrap()]);
        assert_eq!(called.code, Some(13));
    }
}

/// After a crash, the index may list blocks that were deleted later, for example those of a work queue.
#[tokio::test]
#[ignore = "slow"]
async fn accepts_an_old_index_with_deleted_blocks() {
    let context = TestContext::start_version(1, "2.12.8").await;
    context
        .create_stream(STREAM, 1, &json!({ "max_bytes": 16 << 20 }))
        .await;
    context.publish_bulk(STREAM, 20, 300 << 10).await;
    let early = files_of(&context.back_up(STREAM, "early").await.directory);
    context.publish_bulk(STREAM, 20, 300 << 10).await;
    let mut files = files_of(&context.back_up(STREAM, "later").await.directory);
    *file(&mut files, "msgs/index.db") = file(&mut early.clone(), "msgs/index.db").clone();
    files.retain(|(path, _)| path != "msgs/1.blk");
    let store = context.path("store");
    for (path, content) in &files {
        let path = store.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let (code, kinds) = verify(&store);
    assert_eq!(code, 0, "{kinds:?}");
    assert!(kinds.contains(&String::from("index-mismatch")), "{kinds:?}");
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn extracted_streams_have_one_replica(#[values("2.12.8", "2.15.1")] version: &str) {
    let context = TestContext::start_version(3, version).await;
    context.create_sample_stream(3, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await.directory;
    let (code, data) = call("extract", &summary, &[]);
    assert_eq!(code, Some(0));
    let stream = data.join("jetstream/$G/streams").join(STREAM);
    let meta = crate::support::context::read_json(&stream.join("meta.inf"));
    assert_eq!(meta["num_replicas"], 1);
    assert_eq!(verify(&stream).0, 0);
    // The server would load only one of two streams with the same subjects.
    let (_, renamed) = call("convert", &summary, &["--to", "block", "--rename", "OTHER"]);
    let call = ["extract", renamed.to_str().unwrap(), data.to_str().unwrap()];
    let called = Lifeboat::new().call(&call).expect_code(15);
    assert!(called.stderr.contains("overlaps"), "{}", called.stderr);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_interrupted_conversion_leaves_no_backup() {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 300, 500 << 10).await;
    let summary = context.back_up(STREAM, "backup").await;
    for signal in [Signal::INT, Signal::TERM, Signal::KILL] {
        let home = TempDir::new().unwrap();
        let target = home.path().join("target");
        let call = [
            "convert",
            summary.directory.to_str().unwrap(),
            target.to_str().unwrap(),
        ];
        let lifeboat = Lifeboat::new();
        let mut command = lifeboat.command(&[&call[..], &["--to", "block"]].concat());
        let mut running = command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        until(TIMEOUT, || async {
            let written = entries(home.path()).into_iter().any(|name| {
                let file = home.path().join(name).join("stream.tar.s2");
                fs::metadata(file).is_ok_and(|file| file.len() > 1 << 20)
            });
            if written {
                Probe::Ready(())
            } else {
                Probe::Pending(String::from("no output"))
            }
        })
        .await
        .unwrap();
        kill_process(Pid::from_child(&running), signal).unwrap();
        let status = running.wait().unwrap();
        assert!(!status.success());
        assert!(!target.exists());
        if signal == Signal::KILL {
            // The partial directory counts as damaged.
            let [partial] = &entries(home.path())[..] else {
                panic!()
            };
            let (code, kinds) = verify(&home.path().join(partial));
            assert_eq!(
                (code, kinds.contains(&String::from("truncated"))),
                (13, true)
            );
        } else {
            assert_eq!(status.code(), Some(130));
            assert_eq!(entries(home.path()), [""; 0], "{signal:?}");
        }
    }
}

//! Damaged backups are rejected before anything is sent to a server, with and without a manifest.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use lifeboat_engine::internal::backup::{BackupError, StreamBackup};
use rstest::rstest;
use serde_json::json;

use crate::support::context::{STREAM, TestContext, edit_json, sha256};
use crate::support::read_archive;

/// Copies a backup.
fn copy(from: &Path, to: &Path) -> BackupLayout {
    fs::create_dir(to).unwrap();
    for name in crate::support::entries(from) {
        fs::copy(from.join(&name), to.join(&name)).unwrap();
    }
    BackupLayout::at(to)
}

/// Damages a backup with an archive of this format.
type Damage = fn(&BackupLayout, ArchiveFormat);

fn change_archive(layout: &BackupLayout, format: ArchiveFormat, change: impl FnOnce(&mut Vec<u8>)) {
    let path = layout.archive(format);
    let mut bytes = fs::read(&path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

fn flip_bit(layout: &BackupLayout, format: ArchiveFormat) {
    change_archive(layout, format, |bytes| {
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
    });
}

fn truncate(layout: &BackupLayout, format: ArchiveFormat) {
    change_archive(layout, format, |bytes| bytes.truncate(bytes.len() - 7));
}

fn remove_manifest(layout: &BackupLayout) {
    fs::remove_file(layout.manifest()).unwrap();
}

/// Kinds of damage, with a part of the error message.
const DAMAGE: [(&str, Damage, &str); 10] = [
    ("flipped", flip_bit, "SHA-256"),
    ("truncated", truncate, "SHA-256"),
    (
        "flipped-without-manifest",
        |layout, format| (flip_bit(layout, format), remove_manifest(layout)).1,
        "",
    ),
    (
        "truncated-without-manifest",
        |layout, format| (truncate(layout, format), remove_manifest(layout)).1,
        "",
    ),
    (
        "two-archives",
        |layout, format| {
            let other = if format == ArchiveFormat::Block {
                ArchiveFormat::Message
            } else {
                ArchiveFormat::Block
            };
            fs::write(layout.archive(other), "").unwrap();
        },
        "it has two archives",
    ),
    (
        "no-archive",
        |layout, format| fs::remove_file(layout.archive(format)).unwrap(),
        "it has no archive",
    ),
    (
        "no-metadata",
        |layout, _| fs::remove_file(layout.metadata()).unwrap(),
        "backup.json",
    ),
    (
        "bad-metadata",
        |layout, _| fs::write(layout.metadata(), "{").unwrap(),
        "backup.json",
    ),
    (
        "no-name",
        |layout, _| {
            edit_json(&layout.metadata(), |metadata| {
                metadata["config"] = json!({})
            })
        },
        "backup.json",
    ),
    (
        "bad-manifest",
        |layout, _| fs::write(layout.manifest(), "{}").unwrap(),
        "lifeboat.json",
    ),
];

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn rejects_damaged_backups_before_the_restore(#[values("2.15.1", "2.12.8")] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    context.delete_stream(STREAM).await;
    for (name, damage, message) in DAMAGE {
        let path = context.path(name);
        damage(&copy(&summary.directory, &path), context.format());
        let called = context.call_restore(&path, &[]).expect_code(13);
        assert!(called.stderr.contains(message), "{name}: {}", called.stderr);
        assert!(context.is_name_free(STREAM).await, "{name}");
    }
    let _missing = context
        .call_restore(&context.path("missing"), &[])
        .expect_code(2);
    // A manifest of a later version is unsupported, not damaged.
    let path = context.path("newer-manifest");
    let layout = copy(&summary.directory, &path);
    edit_json(&layout.manifest(), |manifest| {
        manifest["version"] = json!(99)
    });
    let called = context.call_restore(&path, &[]).expect_code(16);
    assert!(
        called.stderr.contains("it has format version 99"),
        "{}",
        called.stderr
    );
}

/// Without a manifest, only the checksums in the archive detect damage.
#[rstest]
#[case::on_2_15("2.15.1")]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[tokio::test]
async fn detects_every_flipped_bit_and_truncation_without_a_manifest(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 3, 40).await;
    let summary = context.back_up(STREAM, "backup").await;
    let content = fs::read(BackupLayout::at(&summary.directory).archive(context.format())).unwrap();
    assert_eq!(sha256(&content), summary.manifest.archive_sha256);
    assert!(
        content.len() < 4096,
        "{} bytes take too long",
        content.len()
    );
    let archive = BackupLayout::at(&summary.directory).archive(context.format());
    let original = read_archive(&archive).unwrap();
    // The file is changed in place, because thousands of new files would be slow.
    let path = context.path("changed");
    fs::write(&path, &content).unwrap();
    let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
    let mut detected = 0;
    for bit in 0..content.len() * 8 {
        let (offset, byte) = ((bit / 8) as u64, content[bit / 8]);
        file.write_all_at(&[byte ^ (1 << (bit % 8))], offset)
            .unwrap();
        // A few bits do not change the content, such as the source of a copied run of zeros.
        match read_archive(&path) {
            Ok(found) => assert_eq!(found, original, "bit {bit}"),
            Err(_) => detected += 1,
        }
        file.write_all_at(&[byte], offset).unwrap();
    }
    let (bits, least) = (content.len() * 8, content.len() * 8 * 95 / 100);
    assert!(detected > least, "{detected} of {bits} bits");
    for length in (0..content.len()).rev() {
        file.set_len(length as u64).unwrap();
        assert!(read_archive(&path).is_err(), "truncated to {length} bytes");
    }
}

#[tokio::test]
async fn restores_backups_without_a_manifest() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let summary = context.back_up(STREAM, "backup").await;
    remove_manifest(&BackupLayout::at(&summary.directory));
    let opened = StreamBackup::open(&summary.directory).await.unwrap();
    assert!(opened.files.manifest.is_none());
    context.delete_stream(STREAM).await;
    let restored = context.restore(&summary.directory, None).await;
    assert!(!restored.sealed);
    assert_eq!(context.content(STREAM).await, before);
}

#[tokio::test]
async fn opening_a_damaged_backup_fails() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    let summary = context.back_up(STREAM, "backup").await;
    let opened = StreamBackup::open(&summary.directory).await.unwrap();
    assert_eq!(opened.stream(), STREAM);
    assert_eq!(opened.files.manifest, Some(summary.manifest));
    for (name, damage, _) in DAMAGE {
        let path = context.path(name);
        damage(&copy(&summary.directory, &path), context.format());
        let error = StreamBackup::open(&path).await.unwrap_err();
        let is_damage = matches!(
            error,
            BackupError::NotABackup { .. } | BackupError::Archive(_)
        );
        assert!(is_damage, "{name}: {error:?}");
    }
}

//! Reads and converts archives of each server version, and restores them on all versions.

use std::path::{Path, PathBuf};

use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use lifeboat_harness::{Cluster, parse_version};
use lifeboat_model::internal::SequencePair;
use rstest::rstest;
use serde_json::Value;
use tempfile::TempDir;

use super::streams::{SourceStream, compare, create_streams};
use crate::support::Lifeboat;
use crate::support::context::TestContext;

/// A server version of each series.
const TARGETS: [&str; 5] = ["2.10.26", "2.11.11", "2.12.8", "2.14.6", "2.15.1"];

/// Backups of all streams of a server.
struct BackupSet {
    directory: TempDir,
    format: ArchiveFormat,
    streams: Vec<SourceStream>,
}

impl BackupSet {
    fn backup(&self, stream: &SourceStream) -> PathBuf {
        self.directory.path().join(&stream.name)
    }

    /// Returns the path of a converted backup.
    fn converted(&self, stream: &SourceStream, format: &str) -> PathBuf {
        self.directory
            .path()
            .join(format!("{}-{format}", stream.name))
    }
}

async fn launch(version: &str, is_encrypted: bool) -> TestContext {
    let version = parse_version(version).unwrap();
    let mut builder = Cluster::builder().nodes(1).version(version);
    if is_encrypted {
        builder = builder.encrypted_at_rest("a key for tests");
    }
    TestContext::launch(builder).await
}

/// Backs up all streams of a server, and compares the archives with the streams.
async fn back_up_streams(version: &str, is_encrypted: bool) -> BackupSet {
    let context = launch(version, is_encrypted).await;
    let streams = create_streams(&context).await;
    let backups = BackupSet {
        directory: tempfile::tempdir().unwrap(),
        format: context.format(),
        streams,
    };
    for stream in &backups.streams {
        let path = backups.backup(stream);
        let called = context.call_backup(&stream.name, &path).expect_code(0);
        drop(called);
        let archive = BackupLayout::at(&path).archive(backups.format);
        let consumers = compare(&archive, stream);
        assert_eq!(
            consumers.len(),
            stream.content.state.consumer_count,
            "{}",
            stream.name
        );
        for consumer in consumers {
            let source = context.connection.consumer(&stream.name, &consumer.name);
            let (position, ..) = source.position().await.unwrap();
            assert_eq!(
                consumer.state.delivered, position.delivered,
                "{}",
                stream.name
            );
            assert_eq!(
                consumer.state.ack_floor, position.ack_floor,
                "{}",
                stream.name
            );
        }
    }
    backups
}

/// Verifies each backup, and converts it to both formats.
fn convert(backups: &BackupSet) {
    let lifeboat = Lifeboat::new();
    for stream in &backups.streams {
        let backup = backups.backup(stream);
        verify(&lifeboat, &backup);
        for format in ["block", "message"] {
            let target = backups.converted(stream, format);
            let arguments = [
                backup.to_str().unwrap(),
                target.to_str().unwrap(),
                "--to",
                format,
            ];
            drop(
                lifeboat
                    .call(&[&["convert"], &arguments[..]].concat())
                    .expect_code(0),
            );
            verify(&lifeboat, &target);
        }
        // Two conversions preserve the content.
        let back = backups.converted(stream, "back");
        let format = if backups.format == ArchiveFormat::Block {
            "block"
        } else {
            "message"
        };
        let other = if backups.format == ArchiveFormat::Block {
            "message"
        } else {
            "block"
        };
        let from = backups.converted(stream, other);
        let arguments = [
            from.to_str().unwrap(),
            back.to_str().unwrap(),
            "--to",
            format,
        ];
        drop(
            lifeboat
                .call(&[&["convert"], &arguments[..]].concat())
                .expect_code(0),
        );
        let archive = BackupLayout::at(&back).archive(backups.format);
        let consumers = compare(&archive, stream);
        let original = compare(&BackupLayout::at(&backup).archive(backups.format), stream);
        for (consumer, original) in consumers.iter().zip(&original) {
            assert_eq!(consumer.position(), original.position());
            assert_eq!(consumer.state.redelivered, original.state.redelivered);
        }
    }
}

fn verify(lifeboat: &Lifeboat, backup: &Path) {
    let arguments = ["verify", backup.to_str().unwrap(), "--json"];
    let report = lifeboat.call(&arguments).expect_code(0).json();
    assert_eq!(report["result"], "sound", "{report}");
    assert_eq!(report["sealed"], true);
}

/// Restores the converted backups, and compares the streams with the original ones.
async fn restore(backups: &BackupSet, version: &str, formats: &[&str]) {
    let context = launch(version, false).await;
    for stream in &backups.streams {
        for format in formats {
            let from = backups.converted(stream, format);
            drop(context.call_restore(&from, &[]).expect_code(0));
            context
                .wait_consumers(&stream.name, stream.content.state.consumer_count)
                .await;
            let after = context.content(&stream.name).await;
            let case = format!("{} as {format} on {version}", stream.name);
            assert_eq!(
                after.messages.len(),
                stream.content.messages.len(),
                "{case}"
            );
            assert!(after.messages == stream.content.messages, "{case}");
            assert_eq!(
                after.state.last_seq, stream.content.state.last_seq,
                "{case}"
            );
            assert_eq!(
                after.state.first_seq, stream.content.state.first_seq,
                "{case}"
            );
            compare_consumers(&context, &from, stream, &case).await;
            context.delete_stream(&stream.name).await;
        }
    }
}

/// Compares the positions of consumers with the manifest. Deleted messages are ignored, because servers skip them when
/// they start a consumer.
async fn compare_consumers(
    context: &TestContext,
    backup: &Path,
    stream: &SourceStream,
    case: &str,
) {
    let last_message_before = |sequence: u64| {
        let mut messages = stream.content.messages.iter().rev();
        messages
            .find(|message| message.sequence <= sequence)
            .map_or(0, |message| message.sequence)
    };
    let manifest: Value =
        serde_json::from_slice(&std::fs::read(backup.join("lifeboat.json")).unwrap()).unwrap();
    let stream = manifest["stream"].as_str().unwrap();
    for expected in manifest["consumers"].as_array().unwrap() {
        let name = expected["name"].as_str().unwrap();
        let consumer = context.connection.consumer(stream, name);
        let (found, ..) = consumer.position().await.unwrap();
        for (found, key) in [
            (found.delivered, "delivered"),
            (found.ack_floor, "ack_floor"),
        ] {
            let expected: SequencePair = serde_json::from_value(expected[key].clone()).unwrap();
            assert_eq!(found.consumer, expected.consumer, "{case}: {key} of {name}");
            let (found, expected) = (
                last_message_before(found.stream),
                last_message_before(expected.stream),
            );
            assert_eq!(found, expected, "{case}: {key} of {name}");
        }
    }
}

#[rstest]
#[case("2.10.26", false)]
#[case("2.11.11", false)]
#[case("2.12.8", true)]
#[case("2.14.6", false)]
#[case("2.15.1", false)]
#[tokio::test]
#[ignore = "slow"]
async fn restores_archives_on_all_servers(#[case] version: &str, #[case] is_encrypted: bool) {
    let backups = back_up_streams(version, is_encrypted).await;
    convert(&backups);
    for target in TARGETS {
        let formats: &[&str] = if target == "2.15.1" {
            &["block", "message"]
        } else {
            &["block"]
        };
        restore(&backups, target, formats).await;
    }
}

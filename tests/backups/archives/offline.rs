//! Tests of the commands that need no server, with backups of real servers.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use lifeboat_harness::{Cluster, parse_version};
use rstest::rstest;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::streams::{SourceStream, compare, create_streams};
use crate::support::context::{STREAM, StreamContent, TestContext};
use crate::support::{Called, Lifeboat, entries};

/// A cluster with a known data directory.
struct Server {
    context: TestContext,
    temp_dir: TempDir,
}

impl Server {
    async fn start(version: &str, nodes: usize) -> Self {
        let temp_dir = tempfile::tempdir().unwrap();
        let version = parse_version(version).unwrap();
        let builder = Cluster::builder().nodes(nodes).version(version);
        let context = TestContext::launch(builder.temp_dir(temp_dir.path())).await;
        Self { context, temp_dir }
    }

    /// Returns the data directory of the first node.
    fn data_dir(&self) -> PathBuf {
        fn find(directory: &Path) -> Option<PathBuf> {
            if directory.join("jetstream").is_dir() {
                return Some(directory.to_owned());
            }
            let entries = fs::read_dir(directory).ok()?;
            entries.flatten().find_map(|entry| find(&entry.path()))
        }
        find(self.temp_dir.path()).unwrap()
    }

    fn account(&self) -> String {
        self.context.cluster.credentials().account.clone()
    }

    fn call_extract(&self, backup: &Path) -> Called {
        let (data, account) = (self.data_dir(), self.account());
        let (backup, data) = (backup.to_str().unwrap(), data.to_str().unwrap());
        Lifeboat::new().call(&["extract", backup, data, "--account", &account])
    }
}

fn assert_same(after: &StreamContent, before: &StreamContent, name: &str) {
    assert!(after.messages == before.messages, "{name}");
    assert_eq!(after.state, before.state, "{name}");
    assert_eq!(after.config, before.config, "{name}");
}

/// Starts a server with all kinds of streams, and backs them up.
async fn back_up_all(version: &str) -> (Server, TempDir, Vec<SourceStream>) {
    let server = Server::start(version, 1).await;
    let streams = create_streams(&server.context).await;
    let backups = tempfile::tempdir().unwrap();
    for stream in &streams {
        let target = backups.path().join(&stream.name);
        drop(
            server
                .context
                .call_backup(&stream.name, &target)
                .expect_code(0),
        );
    }
    (server, backups, streams)
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn a_server_loads_extracted_streams(#[values("2.12.8", "2.15.1")] version: &str) {
    let (source, backups, streams) = back_up_all(version).await;
    let server = Server::start(version, 1).await;
    let node = &server.context.cluster.nodes()[0];
    server.context.create_stream("BEFORE", 1, &json!({})).await;
    drop(
        server
            .call_extract(&backups.path().join(STREAM))
            .expect_code(15),
    );
    // --stopped does not override a running server that was detected.
    let (data, account) = (server.data_dir(), server.account());
    let backup = backups.path().join(STREAM);
    let call = [
        "extract",
        backup.to_str().unwrap(),
        data.to_str().unwrap(),
        "--stopped",
    ];
    let call = [&call[..], &["--account", &account]].concat();
    let called = Lifeboat::new().call(&call).expect_code(15);
    assert!(called.stderr.contains("stop it first"), "{}", called.stderr);
    node.stop().await.unwrap();
    let called = Lifeboat::new().call(&call[..3]).expect_code(15);
    assert!(called.stderr.contains("--new-account"), "{}", called.stderr);
    let before = entries(&server.data_dir());
    for stream in &streams {
        let backup = backups.path().join(&stream.name);
        let called = server.call_extract(&backup).expect_code(0);
        assert!(called.stdout.contains("start the server to load them"));
        // The same stream is extracted only once.
        let called = server.call_extract(&backup).expect_code(15);
        assert!(
            called.stderr.contains("already exists"),
            "{}",
            called.stderr
        );
    }
    assert_eq!(entries(&server.data_dir()), before);
    node.start().await.unwrap();
    for stream in &streams {
        let name = &stream.name;
        server
            .context
            .wait_consumers(name, stream.content.state.consumer_count)
            .await;
        assert_same(&server.context.content(name).await, &stream.content, name);
    }
    let status = server.context.consumer_status("half").await;
    server
        .context
        .wait_consumer_status(
            &source.context.consumer_status("half").await,
            &streams[0].content.messages,
        )
        .await;
    assert_eq!(status.0.name, "half");
}

/// The cluster would delete the stream, because it is not in the meta group.
#[tokio::test]
#[ignore = "slow"]
async fn rejects_extraction_to_a_cluster_node() {
    let source = TestContext::start(1).await;
    source.create_sample_stream(1, &json!({})).await;
    let summary = source.back_up(STREAM, "backup").await;
    let server = Server::start("2.15.1", 3).await;
    for node in server.context.cluster.nodes() {
        node.stop().await.unwrap();
    }
    let data = server.data_dir();
    let before = entries(&data.join("jetstream"));
    let called = server.call_extract(&summary.directory).expect_code(15);
    assert!(called.stderr.contains("meta layer"), "{}", called.stderr);
    assert_eq!(entries(&data.join("jetstream")), before);
    // A directory inside the data directory is rejected.
    let inner = data.join("jetstream");
    let arguments = [
        "extract",
        summary.directory.to_str().unwrap(),
        inner.to_str().unwrap(),
    ];
    drop(Lifeboat::new().call(&arguments).expect_code(15));
}

#[tokio::test]
#[ignore = "slow"]
async fn reads_streams_in_the_store_of_a_stopped_server() {
    let (server, _backups, streams) = back_up_all("2.12.8").await;
    server.context.cluster.nodes()[0].stop().await.unwrap();
    let streams_dir = server
        .data_dir()
        .join("jetstream")
        .join(server.account())
        .join("streams");
    for stream in &streams {
        compare(&streams_dir.join(&stream.name), stream);
    }
    let block = fs::read(streams_dir.join("PACKED").join("msgs").join("1.blk")).unwrap();
    assert!(block.starts_with(b"cmp"));
    // They can be converted to the other format.
    let target = server.context.path("converted");
    let from = streams_dir.join("PACKED");
    let arguments = [from.to_str().unwrap(), target.to_str().unwrap()];
    let call = [&["convert", "--to", "message"], &arguments[..]].concat();
    drop(Lifeboat::new().call(&call).expect_code(0));
    compare(
        &BackupLayout::at(&target).archive(ArchiveFormat::Message),
        &streams[1],
    );
}

/// The `nats` CLI wrote such archives until 2021. `config save --data` still does.
#[rstest]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn reads_gzipped_archives(#[case] version: &str) {
    let server = Server::start(version, 1).await;
    let context = &server.context;
    context.create_sample_stream(1, &json!({})).await;
    let content = context.content(STREAM).await;
    let name = STREAM.to_owned();
    let stream = SourceStream { name, content };
    let summary = context.back_up(STREAM, "backup").await;
    let archive = fs::read(BackupLayout::at(&summary.directory).archive(context.format())).unwrap();
    let mut plain = Vec::new();
    std::io::copy(&mut minlz::s2::Reader::new(&archive[..]), &mut plain).unwrap();
    let path = context.path("ORDERS.tgz");
    let mut zipped = GzEncoder::new(fs::File::create(&path).unwrap(), Compression::fast());
    zipped.write_all(&plain).unwrap();
    zipped.finish().unwrap();
    compare(&path, &stream);
    let bare = context.path("bare");
    fs::write(&bare, &plain).unwrap();
    compare(&bare, &stream);
    // Message archives do not contain the stream configuration.
    let target = context.path("converted");
    let call = [
        "convert",
        path.to_str().unwrap(),
        target.to_str().unwrap(),
        "--to",
        "block",
    ];
    let config = BackupLayout::at(&summary.directory).metadata();
    let config = ["--config", config.to_str().unwrap()];
    if context.format() == ArchiveFormat::Message {
        let called = Lifeboat::new().call(&call).expect_code(2);
        assert!(called.stderr.contains("--config"), "{}", called.stderr);
        assert!(!target.exists());
    }
    drop(
        Lifeboat::new()
            .call(&[&call[..], &config].concat())
            .expect_code(0),
    );
    // A truncated archive is damaged.
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() - 9]).unwrap();
    drop(
        Lifeboat::new()
            .call(&["verify", path.to_str().unwrap()])
            .expect_code(13),
    );
}

/// Runs `cat`. Returns the lines.
fn cat(backup: &Path, more: &[&str]) -> Vec<Value> {
    let call = [&["cat", backup.to_str().unwrap()], more].concat();
    let called = Lifeboat::new().call(&call).expect_code(0);
    let lines = called.stdout.lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[rstest]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn info_and_cat_show_the_content_of_a_backup(#[case] version: &str) {
    let server = Server::start(version, 1).await;
    let context = &server.context;
    context.create_sample_stream(1, &json!({})).await;
    let content = context.content(STREAM).await;
    let summary = context.back_up(STREAM, "backup").await;
    let backup = &summary.directory;
    let call = [
        "info",
        backup.to_str().unwrap(),
        "--json",
        "--subjects",
        "0",
    ];
    let info = Lifeboat::new().call(&call).expect_code(0).json();
    assert_eq!(info["stream"], STREAM);
    assert_eq!(info["totals"]["messages"], content.state.messages);
    assert_eq!(info["totals"]["bytes"], content.state.bytes);
    assert_eq!(info["server"], version);
    let subjects = info["totals"]["subjects"].as_array().unwrap();
    let counted: u64 = subjects.iter().map(|pair| pair[1].as_u64().unwrap()).sum();
    assert_eq!(counted, content.state.messages);
    assert_eq!(
        info["deleted"],
        content.deleted.len() as u64 - 1,
        "one of them is before the first sequence"
    );
    let half = info["consumers"]
        .as_array()
        .unwrap()
        .iter()
        .find(|consumer| consumer["name"] == "half");
    assert_eq!(half.unwrap()["pending"], 5);
    let text = Lifeboat::new().call(&call[..2]).expect_code(0).stdout;
    assert!(
        text.contains("größe.日本") && text.contains("more subjects"),
        "{text}"
    );
    check_cat(backup, &content);
}

/// Compares the output of `cat`, with and without filters.
fn check_cat(backup: &Path, content: &StreamContent) {
    let all = cat(backup, &[]);
    assert_eq!(all.len(), content.messages.len());
    for (line, message) in all.iter().zip(&content.messages) {
        assert_eq!(line["sequence"], message.sequence);
        assert_eq!(line["subject"], *message.subject);
        if let Some(payload) = line["payload"].as_str() {
            assert_eq!(payload.as_bytes(), message.payload);
        }
    }
    let twice = all
        .iter()
        .find(|line| line["headers"]["X-Twice"].is_array())
        .unwrap();
    assert_eq!(
        twice["headers"]["X-Twice"],
        json!(["one", "two, with: a colon"])
    );
    let some = cat(
        backup,
        &["--subject", "*.größe.>", "--from", "10", "--to", "40"],
    );
    assert!(
        some.iter()
            .all(|line| line["subject"] == format!("{STREAM}.größe.日本"))
    );
    assert_eq!(some.len(), 7);
    let time = all[20]["time"].as_str().unwrap();
    assert_eq!(cat(backup, &["--since", time, "-n", "3"])[0], all[20]);
    assert_eq!(cat(backup, &["--until", time]).len(), 21);
    for invalid in [["--since", "yesterday"], ["--subject", "a..b"]] {
        let call = [&["cat", backup.to_str().unwrap()], &invalid[..]].concat();
        drop(Lifeboat::new().call(&call).expect_code(2));
    }
}

#[rstest]
#[ignore = "slow"]
#[case("2.12.8", "block")]
#[case("2.15.1", "message")]
#[case("2.15.1", "block")]
#[tokio::test]
async fn converts_a_backup_with_another_stream_name(#[case] version: &str, #[case] format: &str) {
    let server = Server::start(version, 1).await;
    let context = &server.context;
    context.create_sample_stream(1, &json!({})).await;
    let before = context.content(STREAM).await;
    let summary = context.back_up(STREAM, "backup").await;
    let target = context.path("renamed");
    let call = [
        "convert",
        summary.directory.to_str().unwrap(),
        target.to_str().unwrap(),
    ];
    let call = [&call[..], &["--to", format, "--rename", "OTHER"]].concat();
    drop(Lifeboat::new().call(&call).expect_code(0));
    // The original stream has the same subjects.
    context.delete_stream(STREAM).await;
    drop(context.call_restore(&target, &[]).expect_code(0));
    let after = context.content("OTHER").await;
    assert!(after.messages == before.messages, "{version} as {format}");
    let called = Lifeboat::new()
        .call(&[&call[..], &["--json"]].concat())
        .expect_code(15);
    assert!(
        called.stderr.contains("already exists"),
        "{}",
        called.stderr
    );
    let invalid = ["--to", format, "--rename", "a.b"];
    let free = context.path("free");
    let call = [
        "convert",
        summary.directory.to_str().unwrap(),
        free.to_str().unwrap(),
    ];
    drop(
        Lifeboat::new()
            .call(&[&call[..], &invalid].concat())
            .expect_code(2),
    );
    assert!(!free.exists());
}

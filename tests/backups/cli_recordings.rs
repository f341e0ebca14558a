//! Backups that the `nats` CLI 0.4.0 and 0.5.0 have written, in `fixtures/nats-cli/`.

use std::fs::{self, File};

use flate2::read::GzDecoder;
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::read_json;
use crate::support::{Lifeboat, root};

fn unpack(name: &str) -> Lifeboat {
    let lifeboat = Lifeboat::new();
    let file = File::open(root().join(format!("tests/fixtures/nats-cli/{name}.tar.gz"))).unwrap();
    tar::Archive::new(GzDecoder::new(file))
        .unpack(lifeboat.home.path())
        .unwrap();
    lifeboat
}

#[rstest]
#[case("full-stream", "max_msgs", json!(5000))]
#[case("queue", "retention", json!("limits"))]
#[case("queue-2.12.8", "retention", json!("limits"))]
fn removed_messages_are_missing_only_without_a_reason(
    #[case] backup: &str,
    #[case] field: &str,
    #[case] value: Value,
) {
    let lifeboat = unpack("under-load");
    let _sound = lifeboat.call(&["verify", backup]).expect_code(0);
    let _converted = lifeboat
        .call(&["convert", backup, "copy", "--to", "block"])
        .expect_code(0);
    let _sound = lifeboat.call(&["verify", "copy"]).expect_code(0);

    let path = lifeboat.home.path().join(backup).join("backup.json");
    let mut metadata = read_json(&path);
    metadata["config"][field] = value;
    fs::write(path, metadata.to_string()).unwrap();
    let _incomplete = lifeboat.call(&["verify", backup]).expect_code(12);
}

#[test]
fn a_busy_bucket_lacks_keys() {
    let report = unpack("under-load")
        .call(&["verify", "bucket"])
        .expect_code(12)
        .stdout;
    assert!(report.contains("only 198 of them: keys"), "{report}");
}

#[rstest]
fn a_stream_in_memory_is_named(#[values("0.4.0", "0.5.0")] cli: &str) {
    let lifeboat = unpack(&format!("cli-{cli}-server-2.15.1"));
    let report = lifeboat.call(&["verify", "account"]).expect_code(12).stdout;
    assert!(
        report.contains("stream CACHE is missing") && report.contains("memory storage"),
        "{report}"
    );
    let salvage = lifeboat
        .call(&["salvage", "account", "--dry-run"])
        .expect_code(12)
        .stdout;
    assert!(
        salvage.contains("CACHE of account default: not saved"),
        "{salvage}"
    );
}

#[rstest]
#[case(
    "cli-0.5.0-server-2.15.1",
    "no-consumers",
    "the backup has no consumers, but the stream had 3"
)]
#[case(
    "r1-consumers",
    "ORDERS",
    "consumers with fewer replicas than the stream can be missing"
)]
fn a_restore_test_mentions_unsaved_consumers(
    #[case] recording: &str,
    #[case] backup: &str,
    #[case] note: &str,
) {
    let report = unpack(recording)
        .call(&["restore", "test", backup, "--replicas", "1"])
        .expect_code(0)
        .stdout;
    assert!(report.contains(note), "{report}");
}

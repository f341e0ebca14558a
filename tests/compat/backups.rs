//! Backups and configurations of earlier releases open in every command.
//!
//! Each release wrote its samples from two streams. `EVENTS` has two messages. `ORDERS` has six, of which the fifth
//! is deleted, and the consumers `billing` at 3 and `cache`, with memory storage, at 2. Only `message` is from a
//! server of 2.15.

use std::fs;
use std::path::{Path, PathBuf};

use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_engine::internal::losses::ConfirmationFile;
use rstest::rstest;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::context::{TestContext, read_json};
use crate::support::{Called, Lifeboat, entries, root};

const OLD: &str = "1b3dcf3";
const RECORD: &str = "account/EVENTS/lifeboat-account.json";

/// A copy of the samples of a release.
struct Samples(TempDir);

impl Samples {
    fn of(release: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let samples = root().join("tests/compat/samples").join(release);
        copy_tree(&samples.join("backups"), directory.path());
        Self(directory)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs a command line in the directory of the samples.
    fn call(&self, line: &str) -> Called {
        let lifeboat = Lifeboat::new();
        let mut command = lifeboat.command(&line.split_whitespace().collect::<Vec<_>>());
        Called::from(command.current_dir(&self.0).output().unwrap())
    }

    fn call_with(&self, context: &TestContext, line: &str) -> Called {
        self.call(&format!("{line} {}", context.connect_arguments().join(" ")))
    }

    fn edit(&self, name: &str, change: impl FnOnce(&mut Value)) {
        let mut document = read_json(&self.path(name));
        change(&mut document);
        fs::write(self.path(name), document.to_string()).unwrap();
    }
}

fn copy_tree(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for name in entries(from) {
        let (from, to) = (from.join(&name), to.join(&name));
        if from.is_dir() {
            copy_tree(&from, &to);
        } else {
            fs::copy(from, to).unwrap();
        }
    }
}

async fn ack_floors(context: &TestContext) -> [u64; 2] {
    let floor = async |name| context.consumer_status(name).await.0.ack_floor.stream;
    [floor("billing").await, floor("cache").await]
}

async fn expect_orders(context: &TestContext) {
    let messages = context.content("ORDERS").await.messages;
    let found: Vec<_> = (messages.iter())
        .map(|message| (message.sequence, message.payload.to_vec()))
        .collect();
    let expected = [1, 2, 3, 4, 6].map(|number| (number, format!("order {number}").into_bytes()));
    assert_eq!(found, expected);
    assert_eq!(ack_floors(context).await, [3, 2]);
}

#[rstest]
fn offline_commands_read_the_samples(#[values(OLD, "5561f18")] release: &str) {
    let samples = Samples::of(release);
    for (backup, other) in [("block", "message"), ("message", "block")] {
        let converted = samples.call(&format!("convert {backup} to-{other} --to {other}"));
        let _converted = converted.expect_code(0);
        for path in [backup, &format!("to-{other}")] {
            let info = samples
                .call(&format!("info {path} --json"))
                .expect_code(0)
                .json();
            assert_eq!(info["sealed"], true, "{path}");
            assert_eq!(info["consumers"].as_array().unwrap().len(), 2, "{path}");
        }
        let lines = samples.call(&format!("cat {backup}")).expect_code(0).stdout;
        let last: Value = serde_json::from_str(lines.lines().nth(4).unwrap()).unwrap();
        assert_eq!(last["payload"], "order 6");
        assert_eq!(last["headers"], json!({ "Region": ["eu"] }));
    }
    let report = samples.call("verify account --json").expect_code(0).json();
    assert_eq!(report["sealed"], true);
    let info = samples.call("info account --json").expect_code(0).json();
    assert_eq!(
        info["record"]["counts_before"],
        json!({ "streams": 2, "consumers": 2 })
    );
    assert_eq!(info["record"]["streams"]["ORDERS"].get("missing"), None);
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn a_server_restores_the_samples(#[values(OLD, "5561f18")] release: &str) {
    let samples = Samples::of(release);
    let context = TestContext::start_version(1, "2.15.1").await;
    let call = |line: &str| samples.call_with(&context, line).expect_code(0);
    for line in ["restore stream block", "restore stream message"] {
        let _restored = call(line);
        expect_orders(&context).await;
        context.delete_stream("ORDERS").await;
    }
    let _applied = call("config apply config");
    assert_eq!(ack_floors(&context).await, [0, 0]);
    for stream in ["EVENTS", "ORDERS"] {
        context.delete_stream(stream).await;
    }
    let _restored = call("restore account account");
    expect_orders(&context).await;
    context.wait_messages("EVENTS", 2).await;
    let audit = call("audit --backups account --fail-on never --json").json();
    assert_eq!(audit["streams"][1]["last_backup"]["messages"], 5, "{audit}");
    let test = samples.call("restore test account --json").expect_code(0);
    assert_eq!(test.json()["streams"][1]["consumers"], 2);
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn an_unfinished_backup_is_resumed(#[values(OLD, "5561f18")] release: &str) {
    let samples = Samples::of(release);
    // Servers of this version keep the creation time, which identifies a stream.
    let context = TestContext::start_version(1, "2.12.8").await;
    let _restored = samples
        .call_with(&context, "restore account account")
        .expect_code(0);
    samples.edit(RECORD, |record| {
        record["streams"] = json!({});
        record["ended_at"] = record["began_at"].clone();
    });
    fs::rename(
        samples.path(RECORD),
        samples.path("account/lifeboat-account.json"),
    )
    .unwrap();
    fs::rename(
        samples.path("account/EVENTS"),
        samples.path("account/.lifeboat-partial-a1B2c3"),
    )
    .unwrap();
    // It is unfinished under any name.
    let _unfinished = samples.call("verify account").expect_code(13);
    fs::rename(
        samples.path("account"),
        samples.path(".lifeboat-partial-account"),
    )
    .unwrap();
    let resumed = samples.call_with(&context, "backup account account --resume --json");
    let resumed = resumed.expect_code(0).json();
    assert_eq!(resumed["kept"], json!(["ORDERS"]));
    let report = samples.call("verify account --json").expect_code(0).json();
    assert_eq!(
        (&report["sealed"], &report["defects"]),
        (&json!(true), &json!([]))
    );
}

#[test]
fn old_backups_keep_their_defects() {
    let samples = Samples::of(OLD);
    // Its manifest lists a consumer as missing, which is saved beside the archive.
    let _sound = samples.call("verify converted").expect_code(0);
    samples.edit("converted/lifeboat.json", |manifest| {
        manifest["lacks"] = json!(["3 messages"])
    });
    let _incomplete = samples.call("verify converted").expect_code(12);
    samples.edit("message/lifeboat.json", |manifest| {
        manifest["missing_consumers"] = json!(["lost"])
    });
    let _incomplete = samples.call("verify message").expect_code(12);
    samples.edit(RECORD, |record| {
        record["streams"]["NEW"] = json!({ "outcome": "made" })
    });
    let _sound = samples.call("verify account").expect_code(0);
    samples.edit(RECORD, |record| {
        record["streams"]["LOST"] = json!({ "outcome": "failed", "reason": "no leader" });
    });
    let _incomplete = samples.call("verify account").expect_code(12);
    samples.edit("block/lifeboat-consumers.json", |saved| {
        saved[0]["num_ack_pending"] = json!(1)
    });
    let _damaged = samples.call("verify block").expect_code(13);
    samples.edit("account/ORDERS/lifeboat.json", |manifest| {
        manifest["messages"] = json!(4)
    });
    let _damaged = samples.call("verify account").expect_code(13);
    fs::remove_dir_all(samples.path("account/ORDERS")).unwrap();
    let _damaged = samples.call("verify account").expect_code(13);
}

#[rstest]
fn old_reasons_to_save_a_consumer_are_read(#[values("rolled-back", "ahead")] reason: &str) {
    let samples = Samples::of(OLD);
    samples.edit("block/lifeboat-consumers.json", |saved| {
        saved[0]["name"] = json!("billing");
        saved[0]["why"] = json!(reason);
    });
    // It has the digest of the original file.
    fs::remove_file(samples.path("block/lifeboat.json")).unwrap();
    let info = samples.call("info block --json").expect_code(0).json();
    assert_eq!(
        info["consumers"][0]["ack_floor"], 3,
        "the archive's position counts"
    );
}

/// The server wrote this archive while messages arrived, so its index is of no use. The manifest also counts ten
/// messages that were evicted before.
#[test]
fn an_old_backup_of_a_busy_stream_is_sound() {
    let samples = Samples::of(OLD);
    let counted = read_json(&samples.path("busy/lifeboat.json"))["messages"].as_u64();
    let report = samples.call("verify busy --json").expect_code(0).json();
    assert_eq!(report["sealed"], true);
    assert_eq!(report["read"]["messages"], counted.unwrap() - 10);
}

#[test]
fn notes_are_read_from_both_versions_of_the_manifest() {
    let notes = |samples: &Samples, backup: &str| {
        let report = samples.call(&format!("verify {backup} --json"));
        report.expect_code(0).json()["notes"].to_string()
    };
    let repaired = notes(&Samples::of("manifest-2"), "bucket");
    assert!(repaired.contains("was completed"), "{repaired}");
    let samples = Samples::of("5561f18");
    assert_eq!(notes(&samples, "block"), "[]");
    samples.edit("block/lifeboat.json", |manifest| {
        manifest["removed_meanwhile"] = json!(3)
    });
    assert!(notes(&samples, "block").contains("removed 3 messages"));
}

#[test]
fn losses_of_an_earlier_salvage_are_read_from_its_manifest() {
    let report = Samples::of("manifest-2").call("salvage salvaged --dry-run --json");
    let stream = &report.expect_code(12).json()["streams"][0];
    assert_eq!(stream["account"], "SHOP");
    assert_eq!(stream["lost"][0]["first_sequence"], 1, "{stream}");
}

/// The archive has the consumer at 8.
#[test]
fn position_in_version_2_of_the_saved_consumers_counts() {
    let info = Samples::of("manifest-2").call("info account/ORDERS --json");
    assert_eq!(info.expect_code(0).json()["consumers"][0]["delivered"], 6);
}

#[tokio::test]
#[ignore = "slow"]
async fn files_of_a_newer_format_are_unsupported() {
    let context = TestContext::start(1).await;
    for file in [
        RECORD,
        "account/ORDERS/lifeboat.json",
        "account/ORDERS/lifeboat-consumers.json",
    ] {
        let samples = Samples::of("5561f18");
        samples.edit(file, |document| *document = json!({ "version": 99 }));
        let mut offline = vec!["verify account", "info account", "restore test account"];
        let mut online = vec![
            "restore account account --dry-run",
            "restore account account --all-or-nothing",
            "audit --backups account",
            "backup account account --resume",
        ];
        if file != RECORD {
            offline.extend([
                "cat account/ORDERS",
                "convert account/ORDERS new --to message",
            ]);
            online.push("restore stream account/ORDERS");
        }
        let online = online.iter().map(|line| samples.call_with(&context, line));
        for called in offline.iter().map(|line| samples.call(line)).chain(online) {
            let called = called.expect_code(16);
            let output = called.stdout + &called.stderr;
            assert!(output.contains("upgrade Lifeboat"), "{file}: {output}");
        }
    }
}

#[test]
fn version_3_of_the_manifest_names_the_account() {
    let samples = Samples::of("manifest-3");
    let account = || {
        samples
            .call("salvage stream --dry-run --json")
            .expect_code(0)
            .json()["streams"][0]["account"]
            .take()
    };
    assert_eq!(account(), "OWN");
    samples.edit("stream/lifeboat.json", |manifest| {
        manifest["origin"]["account"] = json!("OWL")
    });
    assert_eq!(account(), "default");
}

#[test]
fn version_4_of_the_manifest_marks_the_backup_of_a_drill() {
    for (sample, is_marked) in [
        ("manifest-3", false),
        ("manifest-4", true),
        ("manifest-5", false),
    ] {
        let samples = Samples::of(sample);
        let notes = samples.call("verify stream --json").expect_code(0).json()["notes"].to_string();
        assert_eq!(notes.contains("--allow-drill-backup"), is_marked, "{notes}");
    }
}

#[test]
fn version_5_of_the_manifest_dates_the_consumers() {
    let directory = root().join("tests/compat/samples/manifest-5/backups/stream");
    let manifest = BackupFiles::open(&directory).unwrap().manifest.unwrap();
    assert_eq!(manifest.version, 5);
    assert!(manifest.consumers_created["billing"] < manifest.taken_at);
}

/// Each sample accepts the purge of the 20 jobs of a queue.
#[rstest]
fn accepted_losses_are_read(#[values(1, 2)] version: u8) {
    let directory = root().join(format!("tests/compat/samples/confirmed-{version}"));
    let stored = read_json(&ConfirmationFile::path(&directory));
    let file = ConfirmationFile::read(&directory).unwrap();
    assert_eq!(stored["version"], version);
    assert_eq!(file.confirmed[0].stream(), "JOBS");
    assert_eq!(json!(file.confirmed), stored["confirmed"]);
}

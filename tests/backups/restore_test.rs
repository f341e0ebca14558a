//! Restore tests of backups and live systems on temporary clusters.

use std::fs;
use std::path::{Path, PathBuf};

use lifeboat_harness::{Cluster, StoreArea, parse_version};
use serde_json::{Value, json};

use crate::support::context::{STREAM, TestContext};
use crate::support::{Called, Lifeboat, entries, expect_valid, spawn_until};

/// Runs `restore test`. The server version of the environment is ignored, because backups select their own.
fn call(lifeboat: &Lifeboat, arguments: &[&str]) -> Called {
    let arguments = [&["restore", "test", "--no-progress"], arguments].concat();
    let mut command = lifeboat.command(&arguments);
    command.env_remove("LIFEBOAT_SERVER_VERSION");
    Called::from(command.output().unwrap())
}

/// Tests a backup.
fn test_backup(lifeboat: &Lifeboat, backup: &Path, options: &[&str]) -> Called {
    call(lifeboat, &[&[backup.to_str().unwrap()], options].concat())
}

/// Tests a backup of a live system.
fn test_live(lifeboat: &Lifeboat, context: &TestContext, options: &[&str]) -> Called {
    let connect = context.connect_arguments();
    let connect: Vec<&str> = connect.iter().map(String::as_str).collect();
    call(lifeboat, &[&["--live"], options, &connect].concat())
}

/// Tests a backup, checks the exit code and that no temporary files remain, and returns the JSON output.
#[track_caller]
fn run(lifeboat: &Lifeboat, backup: &Path, options: &[&str], code: i32) -> Value {
    let called = test_backup(lifeboat, backup, &[&["--json"], options].concat());
    let restore_test = called.expect_code(code).json();
    expect_valid("restore-test", &restore_test);
    assert_eq!(lifeboat.leftovers(), [""; 0]);
    restore_test
}

fn stream<'a>(restore_test: &'a Value, name: &str) -> &'a Value {
    let mut streams = restore_test["streams"].as_array().unwrap().iter();
    streams.find(|stream| stream["stream"] == name).unwrap()
}

/// Checks the result of a check of a stream or of the whole backup, and a part of its description.
#[track_caller]
fn expect(checked: &Value, name: &str, result: &str, detail: &str) {
    let mut checks = checked["checks"].as_array().unwrap().iter();
    let check = checks.find(|check| check["name"] == name).unwrap();
    assert_eq!(check["result"], result, "{check}");
    let text = check["detail"].as_str().unwrap();
    assert!(text.contains(detail), "{check}");
    let has_explanation = check.get("explanation").is_some();
    assert_eq!(has_explanation, result == "fail", "{check}");
}

/// Creates streams with five messages each.
async fn create_streams(context: &TestContext, names: &[&str]) {
    for name in names {
        context.create_stream(name, 1, &json!({})).await;
        context.publish_bulk(name, 5, 100).await;
    }
}

fn back_up_account(context: &TestContext) -> PathBuf {
    let target = context.path("account");
    let arguments = ["backup", "account", target.to_str().unwrap()];
    let _called = context.call(&arguments).expect_code(0);
    target
}

/// Creates streams that the restore test has to use in different ways.
async fn create_different_streams(context: &TestContext) {
    context.create_sample_stream(3, &json!({})).await;
    let queue = json!({ "retention": "workqueue" });
    context.create_stream("QUEUE", 1, &queue).await;
    context.publish_bulk("QUEUE", 20, 100).await;
    let worker = json!({ "durable_name": "worker", "ack_policy": "explicit" });
    let created = context.connection.create_consumer("QUEUE", &worker).await;
    created.unwrap();
    let full = json!({ "max_msgs": 5, "discard": "new" });
    context.create_stream("FULL", 1, &full).await;
    context.publish_bulk("FULL", 5, 10).await;
    // This limit exceeds the disk of the machine that runs the restore test.
    let placed = json!({ "max_bytes": 1_u64 << 42, "placement": { "tags": ["az:1"] } });
    context.create_stream("PLACED", 1, &placed).await;
    let mirror = json!({ "mirror": { "name": STREAM }, "subjects": [] });
    context.create_stream("MIRROR", 1, &mirror).await;
    let upstream = context.connection.stream_info(STREAM).await.unwrap().state;
    context.wait_messages("MIRROR", upstream.messages).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn account_backup_is_tested_on_its_server_version() {
    let builder = Cluster::builder()
        .nodes(3)
        .version(parse_version("2.14.6").unwrap())
        .storage_limits(1 << 50, 1 << 50)
        .tags(["az:1"]);
    let context = TestContext::launch(builder).await;
    create_different_streams(&context).await;
    let backup = back_up_account(&context);
    let lifeboat = Lifeboat::new();
    let restore_test = run(&lifeboat, &backup, &["--max-age", "1h"], 0);
    assert_eq!(restore_test["result"], "pass");
    assert_eq!(restore_test["server"], "2.14.6");
    assert_eq!(restore_test["nodes"], 3);
    expect(&restore_test, "fresh", "pass", "at most");
    expect(&restore_test, "complete", "pass", "no missing streams");
    let sample = stream(&restore_test, STREAM);
    for name in ["sound", "complete", "restored"] {
        expect(sample, name, "pass", "");
    }
    for node in ["n1", "n2", "n3"] {
        expect(sample, "equal", "pass", node);
    }
    expect(sample, "consumers", "pass", "unchanged positions");
    for (name, result, detail) in [
        (STREAM, "pass", "consumed and acknowledged"),
        ("QUEUE", "pass", "no further consumer"),
        ("FULL", "not-applicable", "full"),
        ("PLACED", "pass", ""),
        ("MIRROR", "pass", "receives new messages"),
    ] {
        expect(stream(&restore_test, name), "usable", result, detail);
    }
    // Only failed tests keep the server logs.
    let artifacts = Path::new(restore_test["artifacts"].as_str().unwrap());
    assert_eq!(entries(artifacts), ["restore-test.json"]);
}

/// The nats CLI writes such backups.
#[tokio::test]
async fn backup_without_a_manifest_is_tested() {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_sample_stream(1, &json!({})).await;
    let backup = context.path("backup");
    let _called = context.call_backup(STREAM, &backup).expect_code(0);
    fs::remove_file(backup.join("lifeboat.json")).unwrap();
    let lifeboat = Lifeboat::new();
    let restore_test = run(&lifeboat, &backup, &["--max-age", "1h"], 0);
    assert_eq!(restore_test["made_by"], Value::Null);
    // The archive format determines the server version.
    assert_eq!(restore_test["server"], "2.15.1");
    expect(&restore_test, "fresh", "pass", "");
    let sample = stream(&restore_test, STREAM);
    expect(sample, "sound", "pass", "without a manifest");
    expect(sample, "complete", "pass", "without a manifest");
    let restore_test = run(&lifeboat, &backup, &["--max-age", "1ms"], 10);
    expect(&restore_test, "fresh", "fail", "limit");
}

#[tokio::test]
#[ignore = "slow"]
async fn damaged_stream_fails_and_the_others_are_tested() {
    let context = TestContext::start_version(1, "2.12.8").await;
    create_streams(&context, &["A", "B"]).await;
    let backup = back_up_account(&context);
    let archive = backup.join("A/stream.tar.s2");
    let mut bytes = fs::read(&archive).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&archive, bytes).unwrap();

    let lifeboat = Lifeboat::new();
    let report = |name| lifeboat.home.path().join(name);
    fs::write(report("summary.md"), "before\n").unwrap();
    let reports = [
        ["--junit", "junit.xml"],
        ["--markdown", "summary.md"],
        ["--metrics", "metrics.prom"],
    ];
    let restore_test = run(&lifeboat, &backup, &reports.concat(), 10);
    assert_eq!(restore_test["result"], "fail");
    let damaged = stream(&restore_test, "A");
    expect(damaged, "sound", "fail", "");
    expect(damaged, "restored", "not-run", "`sound` is fail");
    assert_eq!(stream(&restore_test, "B")["result"], "pass");

    let markdown = fs::read_to_string(report("summary.md")).unwrap();
    let headline = "before\n### Lifeboat restore test: fail";
    assert!(markdown.starts_with(headline), "{markdown}");
    let metrics = fs::read_to_string(report("metrics.prom")).unwrap();
    assert!(metrics.ends_with("# EOF\n"), "{metrics}");
    let junit = fs::read_to_string(report("junit.xml")).unwrap();
    let text = test_backup(&lifeboat, &backup, &[]).expect_code(10).stdout;
    for (report, expected) in [
        (&markdown, "- **sound fail** of A: "),
        (&metrics, r#"result="fail"} 1.0"#),
        (&metrics, r#"stream="A",check="sound",result="fail"} 1.0"#),
        (&junit, "cannot be restored from it"),
        (&text, "fail         A > sound: "),
        (&text, "take a new backup"),
    ] {
        assert!(report.contains(expected), "{expected} is missing: {report}");
    }
}

#[tokio::test]
async fn metrics_name_a_link_as_typed_and_show_that_its_backup_is_missing() {
    let context = TestContext::start(1).await;
    create_streams(&context, &["A"]).await;
    let backup = back_up_account(&context);
    let lifeboat = Lifeboat::new();
    let path = |name: &str| lifeboat.home.path().join(name);
    std::os::unix::fs::symlink(&backup, path("nightly")).unwrap();
    let expect_result = |options: &[&str], code, result: &str| {
        let reports = ["nightly", "--metrics", "test.prom", "--junit", "junit.xml"];
        let _called = call(&lifeboat, &[&reports, options].concat()).expect_code(code);
        let metrics = fs::read_to_string(path("test.prom")).unwrap();
        let lines = metrics
            .lines()
            .filter(|line| line.starts_with("lifeboat_restore_test_result"));
        let set: Vec<_> = lines.filter(|line| line.ends_with(" 1.0")).collect();
        let series =
            format!(r#"lifeboat_restore_test_result{{backup="nightly",result="{result}"}} 1.0"#);
        assert_eq!(set, [series]);
        assert!(metrics.contains("_began_timestamp_seconds{"), "{metrics}");
    };
    expect_result(&[], 0, "pass");
    expect_result(&["--server-binary", "no-such-server"], 14, "inconclusive");
    fs::remove_dir_all(backup).unwrap();
    expect_result(&[], 2, "fail");
    let junit = fs::read_to_string(path("junit.xml")).unwrap();
    assert!(junit.contains("failures=\"1\""), "{junit}");
}

#[tokio::test]
async fn exceeded_limits_fail_the_test() {
    let context = TestContext::start(1).await;
    create_streams(&context, &["A"]).await;
    let backup = back_up_account(&context);
    let limits = ["--max-age", "1ms", "--max-recovery-time", "1ms"];
    let restore_test = run(&Lifeboat::new(), &backup, &limits, 10);
    expect(&restore_test, "fresh", "fail", "limit");
    expect(&restore_test, "in-time", "fail", "limit");
    assert_eq!(stream(&restore_test, "A")["result"], "pass");
}

#[tokio::test]
#[ignore = "slow"]
async fn sample_and_patterns_select_streams() {
    let context = TestContext::start_version(1, "2.14.6").await;
    create_streams(&context, &["A", "B", "C", "D"]).await;
    let backup = back_up_account(&context);
    let lifeboat = Lifeboat::new();
    let half = ["--sample", "50%", "--sample-seed", "3"];
    let restore_test = run(&lifeboat, &backup, &half, 0);
    let left_out = &restore_test["sample"]["left_out"];
    assert_eq!(restore_test["streams"].as_array().unwrap().len(), 2);
    assert_eq!(left_out.as_array().unwrap().len(), 2);
    // The recovery time of a sample does not prove that all streams can be restored in time.
    let limited = ["--sample", "2", "--max-recovery-time", "1h"];
    let text = test_backup(&lifeboat, &backup, &limited).expect_code(11);
    assert!(text.stdout.contains("for a sample"), "{}", text.stdout);
    assert!(text.stdout.contains("2 of 4 streams"), "{}", text.stdout);

    fs::remove_dir_all(backup.join("D")).unwrap();
    let restore_test = run(&lifeboat, &backup, &[], 10);
    expect(&restore_test, "sound", "fail", "its directory is missing");
    run(&lifeboat, &backup, &["--exclude", "D"], 0);
    for (options, expected) in [
        (["--include", "X*"], "no stream"),
        (["--sample", "some"], "--sample"),
    ] {
        let error = test_backup(&lifeboat, &backup, &options).expect_code(2);
        assert!(error.stderr.contains(expected), "{}", error.stderr);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn store_directory_of_a_stopped_server_is_tested() {
    let context = TestContext::start_version(3, "2.14.6").await;
    let transform = json!({ "subject_transform": { "src": "ORDERS.>", "dest": "stored.>" } });
    context.create_stream(STREAM, 3, &transform).await;
    context.publish_bulk(STREAM, 20, 100).await;
    let info = context.connection.stream_info(STREAM).await.unwrap();
    let mut config = info.config;
    config["no_ack"] = json!(true);
    let call = format!("STREAM.UPDATE.{STREAM}");
    context.api(&call, &config).await.unwrap();
    let node = context.cluster.node("n1");
    node.stop().await.unwrap();
    let store = context.path("store");
    let area = StoreArea::Stream {
        account: context.cluster.credentials().account.clone(),
        stream: STREAM.to_owned(),
    };
    assert!(node.copy_store(&area, &store).await.unwrap());
    let lifeboat = Lifeboat::new();
    let restore_test = run(&lifeboat, &store, &["--max-age", "1h"], 0);
    // The archive format determines the server version.
    assert_eq!(restore_test["server"], "2.14.6");
    assert_eq!(restore_test["nodes"], 3);
    let restored = stream(&restore_test, STREAM);
    expect(restored, "equal", "pass", "20 messages");
    expect(restored, "usable", "pass", "consumed and acknowledged");
    let restore_test = run(&lifeboat, &store, &["--set", "num_replicas=1"], 0);
    assert_eq!(restore_test["nodes"], 1);
}

#[tokio::test]
#[ignore = "slow"]
async fn long_work_queues_and_sourced_streams_are_usable() {
    let context = TestContext::start_version(1, "2.12.8").await;
    // Without a wildcard in the subject, the queue delivers these messages before the one of the restore test.
    let queue = json!({ "retention": "workqueue", "subjects": ["QUEUE.bulk"] });
    context.create_stream("QUEUE", 1, &queue).await;
    context.publish_bulk("QUEUE", 400, 3).await;
    context.create_stream("A", 1, &json!({})).await;
    context.publish_bulk("A", 30, 100).await;
    let all = json!({ "sources": [{ "name": "A" }], "subjects": [] });
    context.create_stream("ALL", 1, &all).await;
    let some = json!({ "mirror": { "name": "A", "filter_subject": "A.x" }, "subjects": [] });
    context.create_stream("SOME", 1, &some).await;
    context.wait_messages("ALL", 30).await;
    let backup = back_up_account(&context);
    let restore_test = run(&Lifeboat::new(), &backup, &[], 0);
    for (name, result, detail) in [
        ("QUEUE", "pass", "consumed"),
        ("ALL", "pass", "new messages from A"),
        ("SOME", "not-applicable", "a part of A"),
    ] {
        expect(stream(&restore_test, name), "usable", result, detail);
    }
}

/// It misses the next messages that are published to the restored upstream.
#[tokio::test]
#[ignore = "slow"]
async fn mirror_that_is_ahead_of_its_upstream_is_not_usable() {
    let context = TestContext::start_version(1, "2.14.6").await;
    context.create_stream("UPSTREAM", 1, &json!({})).await;
    context.publish_bulk("UPSTREAM", 10, 100).await;
    let backup = context.path("account");
    fs::create_dir(&backup).unwrap();
    let back_up = |stream| context.call_backup(stream, &backup.join(stream));
    let _called = back_up("UPSTREAM").expect_code(0);
    let mirror = json!({ "mirror": { "name": "UPSTREAM" }, "subjects": [] });
    context.create_stream("MIRROR", 1, &mirror).await;
    context.publish_bulk("UPSTREAM", 10, 100).await;
    context.wait_messages("MIRROR", 20).await;
    let _called = back_up("MIRROR").expect_code(0);
    let restore_test = run(&Lifeboat::new(), &backup, &[], 10);
    let mirror = stream(&restore_test, "MIRROR");
    expect(mirror, "equal", "pass", "");
    expect(mirror, "usable", "fail", "not receive the next 10 messages");
    assert_eq!(stream(&restore_test, "UPSTREAM")["result"], "pass");
}

/// Servers up to 2.14 restore a stream with memory storage without its messages.
#[tokio::test]
#[ignore = "slow"]
async fn memory_stream_is_restored_with_file_storage() {
    let context = TestContext::start_version(1, "2.14.6").await;
    let config = json!({ "storage": "memory", "placement": { "cluster": "elsewhere" } });
    context.create_stream("MEMORY", 1, &config).await;
    context.publish_bulk("MEMORY", 10, 100).await;
    let backup = context.path("memory");
    let _called = context.call_backup("MEMORY", &backup).expect_code(0);
    let lifeboat = Lifeboat::new();
    let restore_test = run(&lifeboat, &backup, &["--replicas", "2"], 0);
    assert_eq!(restore_test["nodes"], 2);
    let restore_test = run(&lifeboat, &backup, &["--server-version", "2.15.1"], 0);
    assert_eq!(restore_test["server"], "2.15.1");
    let restore_test = run(&lifeboat, &backup, &["--set", "storage=memory"], 10);
    let memory = stream(&restore_test, "MEMORY");
    expect(memory, "restored", "fail", "--set storage=file");
    expect(memory, "equal", "not-run", "`restored` is fail");
}

#[tokio::test]
#[ignore = "slow"]
async fn live_system_is_tested_without_changes() {
    let context = TestContext::start_version(3, "2.14.6").await;
    context.create_sample_stream(3, &json!({})).await;
    context.create_stream("OTHER", 1, &json!({})).await;
    let before = context.content(STREAM).await;
    let lifeboat = Lifeboat::new();
    let options = [STREAM, "--json", "--keep", "backups/kept"];
    let called = test_live(&lifeboat, &context, &options).expect_code(0);
    assert_eq!(context.content(STREAM).await, before);
    let restore_test = called.json();
    expect_valid("restore-test", &restore_test);
    assert_eq!(restore_test["server"], "2.14.6");
    assert_eq!(restore_test["streams"].as_array().unwrap().len(), 1);
    expect(stream(&restore_test, STREAM), "equal", "pass", "n3");
    let recovery_point = &restore_test["live"]["recovery_points"][0];
    assert_eq!(recovery_point["stream"], STREAM);
    assert_eq!(recovery_point["messages_since"], 0);
    let age = recovery_point["age_seconds"].as_f64();
    assert!(age.unwrap() > 0.0, "{recovery_point}");

    let backups = lifeboat.home.path().join("backups");
    let kept = backups.join("kept");
    assert!(kept.join(STREAM).join("lifeboat.json").exists());
    let error = test_backup(&lifeboat, &backups, &[]).expect_code(2).stderr;
    let newest = format!("the newest backup in it is {}", kept.display());
    assert!(error.contains(&newest), "{error}");

    // Without `--keep`, the backup is removed if all checks pass.
    let called = test_live(&lifeboat, &context, &["OTHER"]).expect_code(0);
    let text = called.stdout;
    assert!(text.contains("recovery point: 0 messages"), "{text}");
    let runs = lifeboat.home.path().join("lifeboat-runs");
    for run in entries(&runs) {
        assert_eq!(entries(&runs.join(run)), ["restore-test.json"]);
    }
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

#[tokio::test]
#[ignore = "slow"]
async fn live_test_that_cannot_start_leaves_no_files() {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_stream("A", 1, &json!({})).await;
    let lifeboat = Lifeboat::new();
    let runs = lifeboat.home.path().join("lifeboat-runs");
    for (options, code) in [
        (&["--sample", "some"][..], 2),
        (&["--set", "max_age=banana"], 2),
        (&["--server-version", "2.99.0"], 14),
        (&["MISSING"], 2),
        (&["A", "--include", "B"], 2),
    ] {
        let _called = test_live(&lifeboat, &context, options).expect_code(code);
        assert!(!runs.exists() || entries(&runs).is_empty(), "{options:?}");
    }
    // Another command can continue this backup.
    let unfinished = lifeboat.home.path().join(".lifeboat-partial-kept");
    fs::create_dir(&unfinished).unwrap();
    let _called = test_live(&lifeboat, &context, &["--keep", "kept"]).expect_code(15);
    assert!(unfinished.exists());
}

#[tokio::test]
#[ignore = "slow"]
async fn interrupted_test_leaves_no_files() {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_stream("A", 1, &json!({})).await;
    context.publish_bulk("A", 200, 100 << 10).await;
    let backup = context.path("backup");
    let _called = context.call_backup("A", &backup).expect_code(0);
    let lifeboat = Lifeboat::new();
    let runs = lifeboat.home.path().join("lifeboat-runs");
    let options = ["--replicas", "3", "--json"];
    for event in [r#""text":"starting"#, r#""phase":"sending""#] {
        let mut command = lifeboat.command(&["restore", "test"]);
        let mut child = spawn_until(command.arg(&backup).args(options), event);
        let process = rustix::process::Pid::from_child(&child);
        rustix::process::kill_process(process, rustix::process::Signal::INT).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(130));
        assert_eq!(lifeboat.leftovers(), [""; 0]);
        assert_eq!(entries(&runs), [""; 0]);
    }
}

#[test]
fn path_without_a_backup_is_rejected() {
    let lifeboat = Lifeboat::new();
    fs::create_dir(lifeboat.home.path().join("empty")).unwrap();
    for (path, code) in [("missing", 2), ("empty", 13)] {
        let error = test_backup(&lifeboat, Path::new(path), &[]).expect_code(code);
        assert!(error.stderr.contains(path), "{}", error.stderr);
    }
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

#[tokio::test]
async fn an_unknown_patch_release_is_tested_offline_on_its_series() {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_stream("S", 1, &json!({})).await;
    let backup = context.back_up("S", "backup").await.directory;
    let lifeboat = Lifeboat::new();
    for (version, code, text) in [
        ("2.15.99", 0, "testing with 2.15."),
        ("2.99.1", 14, "was not found"),
    ] {
        let manifest = backup.join(lifeboat_archive::internal::MANIFEST_FILE);
        crate::support::context::edit_json(&manifest, |manifest| {
            manifest["server"] = json!(version)
        });
        let mut test =
            lifeboat.command(&["restore", "test", "--offline", backup.to_str().unwrap()]);
        let output = test.env_remove("LIFEBOAT_SERVER_VERSION").output().unwrap();
        let log = crate::support::Called::from(output)
            .expect_code(code)
            .stderr;
        assert!(log.contains(text), "{log}");
    }
}

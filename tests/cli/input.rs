//! Times, sizes, durations and configuration files as users write them.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::support::context::TestContext;
use crate::support::{Called, Lifeboat};

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Starts a server, and backs up the stream `S` with three messages. Deletes the stream.
async fn backup() -> (TestContext, PathBuf) {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 3, 10).await;
    let path = context.path("backup");
    let sizes = ["--chunk-size", "1KB", "--window-size", "1.5 Mi"];
    let called = context.call(&[&["backup", "stream", "S", text(&path)], &sizes[..]].concat());
    let _saved = called.expect_code(0);
    context.api("STREAM.DELETE.S", &json!({})).await.unwrap();
    (context, path)
}

#[tokio::test]
async fn cat_selects_the_whole_day_or_second_that_a_time_names() {
    let (_context, backup) = backup().await;
    let lifeboat = Lifeboat::new();
    let cat = |options: &[&str]| lifeboat.call(&[&["cat", text(&backup)], options].concat());
    let first = cat(&["-n", "1"]).expect_code(0);
    let time = first.json()["time"].as_str().unwrap().replace('T', " ");
    for period in [
        &time[.."2026-12-25".len()],
        &time[.."2026-12-25 12:00:24".len()],
    ] {
        let called = cat(&["--since", period, "--until", period]).expect_code(0);
        assert!(called.stdout.starts_with(&first.stdout), "{period}");
        assert!(called.stderr.contains("using UTC"), "{}", called.stderr);
    }
    assert_eq!(cat(&["--until", "2020-01-01"]).expect_code(0).stdout, "");
    let called = cat(&["--since", "12/25/2026"]).expect_code(2);
    assert!(called.stderr.contains("2026-11-25"), "{}", called.stderr);
}

#[tokio::test]
async fn set_reads_sizes_and_names_the_unit_of_durations() {
    let (context, backup) = backup().await;
    let restore = |set| context.call(&["restore", "stream", text(&backup), "--set", set]);
    let stderr = restore("max_age=86400").expect_code(2).stderr;
    assert!(
        stderr.contains("nanoseconds") && stderr.contains("write 24h"),
        "{stderr}"
    );
    for (set, bytes) in [
        ("max_bytes=1.5MiB", 3 << 19),
        ("max_bytes=1Mi", 1 << 20),
        ("max_bytes=1 mb", 1 << 20),
        ("max_bytes=1KB", 1024),
    ] {
        let _restored = restore(set).expect_code(0);
        let info = context.connection.stream_info("S").await.unwrap();
        assert_eq!(info.config["max_bytes"], bytes, "{set}");
        context.api("STREAM.DELETE.S", &json!({})).await.unwrap();
    }
    let _restored = restore("max_age=110s").expect_code(0);
    let info = context.connection.stream_info("S").await.unwrap();
    assert_eq!(info.config["duplicate_window"], 110_000_000_000_u64);
}

fn write_config(context: &TestContext, name: &str, config: &Value) {
    fs::create_dir_all(context.path("configs")).unwrap();
    // As editors on Windows save it.
    let content = format!("\u{feff}{config:#}").replace('\n', "\r\n");
    fs::write(context.path("configs").join(name), content).unwrap();
}

/// Runs `config apply` without and with effect, and checks that both have the exit code and print the text.
#[track_caller]
fn expect_applied(context: &TestContext, code: i32, expected: &str) {
    let directory = context.path("configs");
    for options in [&["--dry-run"][..], &[]] {
        let called = context.call(&[&["config", "apply", text(&directory)], options].concat());
        let Called { stderr, .. } = called.expect_code(code);
        assert!(stderr.contains(expected), "{options:?}: {stderr}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn the_dry_run_and_apply_agree_on_the_fields_of_files() {
    let context = TestContext::start_version(1, "2.15.1").await;
    // A valid stream that would be created first.
    write_config(&context, "a.json", &json!({ "name": "A" }));
    for (field, value, code, expected) in [
        (
            "replicas",
            json!(3),
            2,
            "s.json: replicas: unknown field; rename it to num_replicas",
        ),
        ("maxAge", json!(0), 2, "rename it to max_age"),
        ("max_age", json!(86400), 2, "write 24h"),
        ("max_age", json!("soon"), 2, "s.json: max_age: "),
        ("subjects", json!("s.>"), 2, "s.json: subjects: "),
        ("storage", json!("disk"), 2, "s.json: storage: "),
        ("colour", json!(1), 15, "unknown field \"colour\""),
        (
            "placement",
            json!({ "tag": "x" }),
            15,
            "unknown field \"tag\"",
        ),
    ] {
        write_config(&context, "s.json", &json!({ "name": "S", field: value }));
        expect_applied(&context, code, expected);
    }
    let stream = json!({ "name": "S", "max_age": "24h", "max_bytes": "1.5MiB" });
    write_config(&context, "s.json", &stream);
    let mut consumer = json!({ "stream_name": "S", "durable_name": "c", "ack_policy": "always" });
    write_config(&context, "c.json", &consumer);
    expect_applied(&context, 15, "consumer c of stream S");
    assert_eq!(context.connection.stream_names().await.unwrap(), [""; 0]);

    consumer["ack_policy"] = json!("explicit");
    consumer["ack_wait"] = json!("1m");
    write_config(&context, "c.json", &consumer);
    expect_applied(
        &context,
        0,
        "s.json: max_age: read \"24h\" as 86400000000000",
    );
    let config = context.connection.stream_info("S").await.unwrap().config;
    assert_eq!(config["max_age"], 86_400_000_000_000_u64);
    assert_eq!(config["max_bytes"], 3 << 19);
    let config = context.connection.consumer_config("S", "c").await.unwrap();
    assert_eq!(config.unwrap()["ack_wait"], 60_000_000_000_u64);
}

#[tokio::test]
async fn a_consumer_file_can_have_any_name_if_its_stream_is_clear() {
    let context = TestContext::start(1).await;
    let stream = |name: &str| json!({ "name": name, "subjects": [format!("{name}.>")] });
    let consumer = |name: &str, filter: &str| json!({ "durable_name": name, "name": name, "ack_policy": "explicit", "filter_subject": filter });
    write_config(&context, "orders.json", &stream("ORDERS"));
    write_config(&context, "billing.JSON", &consumer("billing", ""));
    expect_applied(&context, 0, "consumer billing belongs to ORDERS");

    write_config(&context, "jobs.json", &stream("JOBS"));
    expect_applied(&context, 2, "these streams fit: JOBS, ORDERS");
    write_config(&context, "billing.JSON", &consumer("worker", "other"));
    expect_applied(&context, 2, "no stream in the directory fits");
    write_config(&context, "billing.JSON", &consumer("worker", "JOBS.*"));
    expect_applied(&context, 0, "consumer worker belongs to JOBS");
    for (stream, name) in [("ORDERS", "billing"), ("JOBS", "worker")] {
        let config = context.connection.consumer_config(stream, name).await;
        assert!(config.unwrap().is_some(), "{name}");
    }
}

//! Tests of `config save` and `config apply` with real servers.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lifeboat_archive::internal::ArchiveFormat;
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{
    STREAM, TestContext, edit_json, read_json, sha256, strip_server_metadata,
};
use crate::support::{Called, Lifeboat, entries, read_archive};

/// The configurations of streams and of consumers, by name.
type Configurations = BTreeMap<String, Value>;

/// Reads the configurations of an account, without the metadata of servers.
async fn configurations(context: &TestContext) -> Configurations {
    let mut all = BTreeMap::new();
    for stream in context.connection.stream_names().await.unwrap() {
        let info = context.connection.stream_info(&stream).await.unwrap();
        all.insert(stream.clone(), plain(info.config));
        let consumers = context.connection.list_consumers(&stream).await.unwrap();
        for consumer in consumers.infos {
            // Servers create these consumers for mirrors and sources at any time.
            if !consumer.name.starts_with("JS_SRC_") {
                let name = format!("{stream} > {}", consumer.name);
                all.insert(name, plain(Value::Object(consumer.config)));
            }
        }
    }
    all
}

fn plain(config: Value) -> Value {
    let mut config = strip_server_metadata(config);
    if config["metadata"]
        .as_object()
        .is_some_and(serde_json::Map::is_empty)
    {
        config.as_object_mut().unwrap().remove("metadata");
    }
    // Indexing a missing field creates it.
    if config["metadata"].is_null() {
        config.as_object_mut().unwrap().remove("metadata");
    }
    config
}

/// Creates streams and consumers with many settings. AAA is a mirror of ZZZ.
async fn create_streams(context: &TestContext) {
    context
        .create_stream(
            "ZZZ",
            1,
            &json!({
                "subjects": ["zzz.>", "größe.*"],
                "description": "größer 🛟",
                "max_age": 3_600_000_000_000_u64,
                "max_msgs_per_subject": 7,
                "duplicate_window": 60_000_000_000_u64,
                "compression": "s2",
                "discard": "new",
                "metadata": { "owner": "größe" },
                "subject_transform": { "src": "zzz.>", "dest": "z.>" },
                "republish": { "src": ">", "dest": "again.>" },
                "consumer_limits": { "max_ack_pending": 500 },
                "deny_delete": true,
            }),
        )
        .await;
    let mirror = json!({ "subjects": [], "mirror": { "name": "ZZZ" } });
    context.create_stream("AAA", 1, &mirror).await;
    let memory = json!({ "storage": "memory", "retention": "workqueue" });
    context.create_stream("JOBS", 1, &memory).await;
    let sources =
        json!({ "subjects": [], "sources": [{ "name": "JOBS", "filter_subject": "JOBS.a" }] });
    context.create_stream("ALL", 1, &sources).await;
    for config in [
        json!({ "durable_name": "plain", "ack_policy": "explicit" }),
        json!({
            "durable_name": "odd", "ack_policy": "all", "deliver_policy": "by_start_sequence",
            "opt_start_seq": 5, "filter_subjects": ["z.a", "z.b"], "max_deliver": 4,
            "backoff": [1_000_000_000_u64, 2_000_000_000_u64], "description": "größe",
            "metadata": { "owner": "größe" }, "max_ack_pending": 50,
        }),
        json!({
            "durable_name": "push", "ack_policy": "explicit", "deliver_subject": "to.me",
            "deliver_group": "us", "idle_heartbeat": 5_000_000_000_u64, "flow_control": true,
        }),
    ] {
        context
            .connection
            .create_consumer("ZZZ", &config)
            .await
            .unwrap();
    }
    // On 2.10, a work queue rejects a consumer that overlaps with that of a connected source.
    let job = json!({
        "durable_name": "worker", "ack_policy": "explicit", "mem_storage": true,
        "filter_subject": "JOBS.b",
    });
    context
        .connection
        .create_consumer("JOBS", &job)
        .await
        .unwrap();
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn save(context: &TestContext, target: &Path, options: &[&str]) -> Called {
    context.call(&[&["config", "save", text(target)], options].concat())
}

fn apply(context: &TestContext, source: &Path, options: &[&str]) -> Called {
    context.call(&[&["config", "apply", text(source)], options].concat())
}

/// Returns the steps of the plan in their order.
fn steps(called: &Called) -> Vec<String> {
    let result = called.json();
    let steps = result["steps"].as_array().unwrap().iter();
    steps
        .map(|step| {
            let consumer = step["consumer"].as_str().unwrap_or("-");
            let stream = step["stream"].as_str().unwrap();
            format!("{} {stream} {consumer}", step["action"].as_str().unwrap())
        })
        .collect()
}

/// Converts a file to the format of `nats backup` until 2022.
fn add_checksum(path: &Path, kind: &str, configuration: &Value) {
    let text = configuration.to_string();
    let record = json!({
        "type": kind,
        "time": "2021-12-24T12:00:00Z",
        "configuration": STANDARD.encode(&text),
        "checksum": sha256(text.as_bytes()),
    });
    fs::write(path, record.to_string()).unwrap();
}

/// Checks the names and the permissions of the files.
fn check_files(saved: &Path) {
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(saved), 0o700);
    let mut files = entries(saved);
    files.sort();
    assert_eq!(
        files,
        [
            "stream_AAA.json",
            "stream_ALL.json",
            "stream_JOBS.json",
            "stream_JOBS_consumer_worker.json",
            "stream_ZZZ.json",
            "stream_ZZZ_consumer_odd.json",
            "stream_ZZZ_consumer_plain.json",
            "stream_ZZZ_consumer_push.json",
        ]
    );
    for file in &files {
        let path = saved.join(file);
        assert_eq!(mode(&path), 0o600, "{file}");
    }
    // As `nats stream add --config` and `nats consumer add --config` expect it.
    let stream = read_json(&saved.join("stream_ZZZ.json"));
    assert_eq!(stream["subjects"], json!(["zzz.>", "größe.*"]));
    let consumer = read_json(&saved.join("stream_ZZZ_consumer_odd.json"));
    assert_eq!(consumer["durable_name"], "odd");
}

#[rstest]
#[case("2.15.1", "2.15.1")]
#[ignore = "slow"]
#[case("2.10.26", "2.10.26")]
#[ignore = "slow"]
#[case("2.10.26", "2.15.1")]
#[ignore = "slow"]
#[case("2.15.1", "2.10.26")]
#[tokio::test]
async fn applies_saved_configurations_to_a_new_server(#[case] from: &str, #[case] to: &str) {
    let context = TestContext::start_version(1, from).await;
    create_streams(&context).await;
    let ephemeral = json!({ "stream_name": "ZZZ", "config": { "ack_policy": "explicit" } });
    context
        .api("CONSUMER.CREATE.ZZZ", &ephemeral)
        .await
        .unwrap();
    let saved = context.path("saved");
    let called = save(&context, &saved, &["--exclude", "nothing*"]).expect_code(0);
    assert!(
        called
            .stderr
            .contains("of stream ZZZ is not saved: it is ephemeral"),
        "{}",
        called.stderr
    );
    check_files(&saved);
    let mut expected = configurations(&context).await;
    expected.retain(|name, config| !name.contains(" > ") || config.get("durable_name").is_some());
    assert_eq!(expected.len(), 8);

    let fresh = TestContext::start_version(1, to).await;
    let called = apply(&fresh, &saved, &["--dry-run"]).expect_code(0);
    assert!(
        called.stdout.contains("create stream AAA"),
        "{}",
        called.stdout
    );
    assert!(configurations(&fresh).await.is_empty());
    let called = apply(&fresh, &saved, &["--json"]).expect_code(0);
    assert_eq!(
        steps(&called),
        [
            "create JOBS -",
            "create ZZZ -",
            "create AAA -",
            "create ALL -",
            "create JOBS worker",
            "create ZZZ odd",
            "create ZZZ plain",
            "create ZZZ push",
        ]
    );
    assert_eq!(called.json()["created"], 8);
    let found = configurations(&fresh).await;
    if from == to {
        assert_eq!(found, expected);
    } else {
        // Versions have different defaults, but keep all explicit values.
        assert_eq!(
            found.keys().collect::<Vec<_>>(),
            expected.keys().collect::<Vec<_>>()
        );
        for (name, config) in &expected {
            for (field, value) in config.as_object().unwrap() {
                let actual = found[name].get(field).unwrap_or(&Value::Null);
                let is_empty = *value == json!({}) || *value == json!(false);
                assert!(
                    actual == value || is_empty,
                    "{name}: {field}: {actual}, not {value}"
                );
            }
        }
    }

    for options in [&["--update-streams"][..], &[]] {
        let again = apply(&fresh, &saved, options).expect_code(0);
        assert!(
            again.stdout.contains("nothing to do: all 8"),
            "{}",
            again.stdout
        );
    }
    assert_eq!(configurations(&fresh).await, found);
}

#[tokio::test]
#[ignore = "slow"]
async fn reports_settings_that_an_older_server_ignores() {
    let context = TestContext::start_version(1, "2.15.1").await;
    let config = json!({ "allow_msg_ttl": true });
    context.create_stream("TTL", 1, &config).await;
    let saved = context.path("saved");
    let _called = save(&context, &saved, &[]).expect_code(0);
    let older = TestContext::start_version(1, "2.10.26").await;
    let called = apply(&older, &saved, &[]).expect_code(12);
    let message = "stream TTL: the server set allow_msg_ttl to null, not true";
    assert!(called.stderr.contains(message), "{}", called.stderr);
    let called = apply(&older, &saved, &[]).expect_code(15);
    assert!(
        called.stderr.contains(": allow_msg_ttl"),
        "{}",
        called.stderr
    );
}

/// Starts a server with streams, and saves their configurations.
async fn saved_context() -> (TestContext, PathBuf) {
    let context = TestContext::start(1).await;
    create_streams(&context).await;
    let saved = context.path("saved");
    let called = save(&context, &saved, &[]).expect_code(0);
    assert!(
        called.stdout.contains("4 streams and 4 consumers"),
        "{}",
        called.stdout
    );
    (context, saved)
}

#[tokio::test]
async fn rejects_changed_files_before_creating_streams() {
    let (_context, saved) = saved_context().await;
    let fresh = TestContext::start(1).await;
    // This file is read last.
    let file = saved.join("stream_ZZZ_consumer_push.json");
    let original = fs::read(&file).unwrap();
    add_checksum(&file, "consumer", &json!({}));
    edit_json(&file, |record| {
        let changed =
            json!({ "stream": "ZZZ", "name": "push", "config": { "durable_name": "push" } });
        record["configuration"] = json!(STANDARD.encode(changed.to_string()));
    });
    let called = apply(&fresh, &saved, &[]).expect_code(13);
    assert!(
        called
            .stderr
            .contains("stream_ZZZ_consumer_push.json: checksum: "),
        "{}",
        called.stderr
    );
    fs::write(&file, &original).unwrap();
    for (name, content, message) in [
        ("stream_ZZZ_consumer_push.json", "{}", "name: missing"),
        ("backup.json", "{\"config\":{}}", "backup.json: name: "),
        (
            "consumer.json",
            "{\"durable_name\":\"a\"}",
            "stream_name: missing; name the file stream_STREAM_consumer_a.json",
        ),
        ("stream_Z.json", "not JSON", "content: not valid JSON"),
    ] {
        fs::write(saved.join(name), content).unwrap();
        let called = apply(&fresh, &saved, &[]).expect_code(2);
        assert!(called.stderr.contains(message), "{}", called.stderr);
        fs::remove_file(saved.join(name)).unwrap();
    }
    fs::remove_file(saved.join("stream_ZZZ.json")).unwrap();
    let called = apply(&fresh, &saved, &[]).expect_code(15);
    assert!(
        called
            .stderr
            .contains("the stream of consumer odd is missing: ZZZ exists neither"),
        "{}",
        called.stderr
    );
    assert!(configurations(&fresh).await.is_empty());
}

#[tokio::test]
async fn reads_the_files_of_other_tools() {
    let (context, saved) = saved_context().await;
    let expected = configurations(&context).await;
    // The output of `nats stream info --json` and `nats consumer info --json`, and the files of the older `nats backup`.
    let stream = context.connection.stream_info("ZZZ").await.unwrap();
    let info = json!({ "config": stream.config, "state": {} });
    fs::write(saved.join("stream_ZZZ.json"), info.to_string()).unwrap();
    let odd = saved.join("stream_ZZZ_consumer_odd.json");
    let info = json!({ "stream_name": "ZZZ", "name": "odd", "config": read_json(&odd) });
    fs::remove_file(&odd).unwrap();
    fs::write(saved.join("odd.json"), info.to_string()).unwrap();
    let jobs = saved.join("stream_JOBS.json");
    add_checksum(&jobs, "stream", &read_json(&jobs));
    let worker = saved.join("stream_JOBS_consumer_worker.json");
    let record = json!({ "name": "worker", "stream": "JOBS", "config": read_json(&worker) });
    add_checksum(&worker, "consumer", &record);
    let fresh = TestContext::start(1).await;
    let _called = apply(&fresh, &saved, &[]).expect_code(0);
    assert_eq!(configurations(&fresh).await, expected);
}

#[tokio::test]
async fn updates_existing_streams_only_if_requested() {
    let (context, saved) = saved_context().await;
    let before = configurations(&context).await;
    let mut config = before["ZZZ"].clone();
    config["max_age"] = json!(7_200_000_000_000_u64);
    config["description"] = json!("another");
    config["subjects"] = json!(["zzz.>", "größe.*", "more"]);
    config.as_object_mut().unwrap().remove("republish");
    context.api("STREAM.UPDATE.ZZZ", &config).await.unwrap();
    let mut consumer = before["ZZZ > odd"].clone();
    consumer["max_deliver"] = json!(9);
    let body = json!({ "stream_name": "ZZZ", "config": consumer });
    context
        .api("CONSUMER.DURABLE.CREATE.ZZZ.odd", &body)
        .await
        .unwrap();
    // A field that is not in the file is a difference as well.
    let mut mirror = before["AAA"].clone();
    mirror["description"] = json!("a mirror");
    context.api("STREAM.UPDATE.AAA", &mirror).await.unwrap();
    context
        .api("CONSUMER.DELETE.ZZZ.plain", &json!({}))
        .await
        .unwrap();
    let changed = configurations(&context).await;

    let called = apply(&context, &saved, &[]).expect_code(15);
    for message in [
        "stream ZZZ exists with another configuration (use --update-streams to update it): subjects, max_age",
        "stream AAA exists with another configuration (use --update-streams to update it): description",
        "consumer odd of stream ZZZ exists with another configuration",
        "nothing was changed",
    ] {
        let without_description = called.stderr.replace("description, ", "");
        assert!(
            called.stderr.contains(message) || without_description.contains(message),
            "{message}: {}",
            called.stderr
        );
    }
    assert_eq!(configurations(&context).await, changed);

    let dry_run = ["--update-streams", "--dry-run"];
    let called = apply(&context, &saved, &dry_run).expect_code(0);
    for message in [
        "update stream ZZZ: ",
        "max_age 7200000000000 -> 3600000000000",
        "republish null -> {",
        "update consumer odd of stream ZZZ: max_deliver 9 -> 4",
        "create consumer plain of stream ZZZ",
        "keep   stream JOBS",
        "1 to create, 3 to update, 4 unchanged",
    ] {
        assert!(
            called.stdout.contains(message),
            "{message}: {}",
            called.stdout
        );
    }
    assert_eq!(configurations(&context).await, changed);

    let called = apply(&context, &saved, &["--update-streams"]).expect_code(0);
    assert!(
        called.stdout.contains("1 created, 3 updated, 4 unchanged"),
        "{}",
        called.stdout
    );
    assert_eq!(configurations(&context).await, before);
    let again = apply(&context, &saved, &["--update-streams"]).expect_code(0);
    assert!(again.stdout.contains("nothing to do"), "{}", again.stdout);
}

#[tokio::test]
async fn reports_rejected_changes_and_completed_steps() {
    let (context, saved) = saved_context().await;
    // The ack policy of a consumer is immutable. The other changes are applied.
    edit_json(&saved.join("stream_ZZZ_consumer_odd.json"), |config| {
        config["ack_policy"] = json!("explicit");
    });
    edit_json(&saved.join("stream_ZZZ_consumer_plain.json"), |config| {
        config["max_deliver"] = json!(3);
    });
    let called = apply(&context, &saved, &["--update-streams"]).expect_code(15);
    assert!(
        called.stderr.contains(
            "refused: consumer odd of stream ZZZ differs, but the server rejected the update"
        ),
        "{}",
        called.stderr
    );
    let found = configurations(&context).await;
    assert_eq!(found["ZZZ > odd"]["ack_policy"], "all");
    assert_eq!(found["ZZZ > plain"]["max_deliver"], 3);

    // An invalid stream stops the command.
    let fresh = TestContext::start(1).await;
    edit_json(&saved.join("stream_AAA.json"), |config| {
        config["subjects"] = json!(["a.mirror.has.none"]);
    });
    let called = apply(&fresh, &saved, &[]).expect_code(15);
    for message in [
        "creating stream AAA: ",
        "completed: stream JOBS, stream ZZZ",
        "remaining: stream ALL, consumer worker of stream JOBS",
    ] {
        assert!(
            called.stderr.contains(message),
            "{message}: {}",
            called.stderr
        );
    }
    let names: Vec<String> = configurations(&fresh).await.into_keys().collect();
    assert_eq!(names, ["JOBS", "ZZZ"]);

    let sealed = TestContext::start(1).await;
    edit_json(&saved.join("stream_ALL.json"), |config| {
        config["sealed"] = json!(true)
    });
    let called = apply(&sealed, &saved, &[]).expect_code(15);
    assert!(
        called.stderr.contains("stream ALL is sealed"),
        "{}",
        called.stderr
    );
    assert!(configurations(&sealed).await.is_empty());
}

#[rstest]
#[case::on_2_15("2.15.1")]
#[ignore = "slow"]
#[case::on_2_10("2.10.26")]
#[tokio::test]
async fn saves_the_messages_of_file_streams(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    context.create_sample_stream(1, &json!({})).await;
    context
        .create_stream("MEMORY", 1, &json!({ "storage": "memory" }))
        .await;
    context.publish_bulk("MEMORY", 3, 10).await;
    let saved = context.path("saved");
    let called = save(&context, &saved, &["--data", "--json"]).expect_code(12);
    assert!(
        called
            .stderr
            .contains("the messages of stream MEMORY are not saved: it uses memory storage"),
        "{}",
        called.stderr
    );
    let content = context.content(STREAM).await;
    let result = called.json();
    assert_eq!(
        result["data"][0]["messages"], content.state.messages,
        "{result}"
    );
    assert_eq!(
        entries(context.directory.path()),
        ["saved"],
        "unexpected files"
    );
    let file = saved.join("stream_ORDERS.tgz");
    assert!(!saved.join("stream_MEMORY.tgz").exists());

    let called = Lifeboat::new()
        .call(&["verify", text(&file)])
        .expect_code(0);
    assert!(
        called.stdout.contains("sound: ORDERS: 54 messages"),
        "{}",
        called.stdout
    );
    assert!(
        called
            .stdout
            .contains(&format!("{}, gzipped", ArchiveFormat::Block)),
        "{}",
        called.stdout
    );
    let archive = read_archive(&file).unwrap();
    let messages: Vec<_> = archive.messages.into_values().collect();
    assert!(messages == content.messages);
    assert_eq!((archive.last_sequence, archive.consumers.len()), (60, 4));

    let fresh = TestContext::start_version(1, version).await;
    let called = apply(&fresh, &saved, &[]).expect_code(0);
    let command = format!(
        "`lifeboat restore stream --if-exists replace {} ",
        file.display()
    );
    assert!(called.stderr.contains(&command), "{}", called.stderr);
    assert_eq!(fresh.content(STREAM).await.state.messages, 0);
}

#[tokio::test]
async fn saves_only_selected_streams() {
    let (context, saved) = saved_context().await;
    let called = save(&context, &saved, &[]).expect_code(15);
    assert!(
        called.stderr.contains("already exists"),
        "{}",
        called.stderr
    );
    let some = context.path("some");
    let patterns = ["--include", "A*", "--include", "ZZZ", "--exclude", "AL?"];
    let called = save(&context, &some, &patterns).expect_code(0);
    assert!(
        called.stdout.contains("2 streams and 3 consumers"),
        "{}",
        called.stdout
    );
    let called = save(&context, &context.path("none"), &["--include", "x*"]).expect_code(2);
    assert!(
        called.stderr.contains("none of the account's 4 streams"),
        "{}",
        called.stderr
    );
    assert_eq!(
        entries(context.directory.path()).len(),
        2,
        "unexpected files"
    );
}

#[tokio::test]
async fn reports_consumers_whose_file_name_is_in_use() {
    let context = TestContext::start(1).await;
    for stream in ["A", "A_consumer_B"] {
        context.create_stream(stream, 1, &json!({})).await;
    }
    for name in ["B", "C"] {
        let config = json!({ "durable_name": name, "ack_policy": "explicit" });
        context
            .connection
            .create_consumer("A", &config)
            .await
            .unwrap();
    }
    let saved = context.path("saved");
    let called = save(&context, &saved, &[]).expect_code(12);
    assert!(
        called
            .stderr
            .contains("incomplete: consumer B of stream A is not saved"),
        "{}",
        called.stderr
    );
    let fresh = TestContext::start(1).await;
    let _called = apply(&fresh, &saved, &[]).expect_code(0);
    let names: Vec<String> = configurations(&fresh).await.into_keys().collect();
    assert_eq!(names, ["A", "A > C", "A_consumer_B"]);
}

/// Acknowledges messages of a consumer, and returns their sequences.
async fn consume(context: &TestContext, stream: &str, consumer: &str, count: usize) -> Vec<u64> {
    let consumer = context.connection.consumer(stream, consumer);
    let batch = consumer.pull(count, Duration::from_secs(5)).await.unwrap();
    for delivery in &batch.deliveries {
        let acknowledged = consumer.acknowledge(delivery, Duration::from_secs(5));
        acknowledged.await.unwrap();
    }
    let deliveries = batch.deliveries.iter();
    deliveries
        .map(|delivery| delivery.message.sequence)
        .collect()
}

/// Creates a stream and a work queue with ten messages each, and a consumer for each.
async fn create_events_and_jobs(context: &TestContext) {
    for (stream, retention) in [("EVENTS", "limits"), ("JOBS", "workqueue")] {
        let config = json!({ "retention": retention });
        context.create_stream(stream, 1, &config).await;
        context.publish_bulk(stream, 10, 10).await;
    }
}

/// Gives another server the messages of EVENTS without its consumers, as a mirror has them.
fn copy_events(from: &TestContext, to: &TestContext, options: &[&str]) {
    let path = from.path("copy");
    let backup = [
        "backup",
        "stream",
        "EVENTS",
        path.to_str().unwrap(),
        "--no-consumers",
    ];
    let _saved = from.call(&backup).expect_code(0);
    let _restored = to.call_restore(&path, options).expect_code(0);
}

#[rstest]
#[case::on_2_15("2.15.1")]
#[ignore = "slow"]
#[case::on_2_10("2.10.26")]
#[tokio::test]
async fn creates_consumers_at_their_saved_positions(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    create_events_and_jobs(&context).await;
    for stream in ["EVENTS", "JOBS"] {
        let config = json!({ "durable_name": "billing", "ack_policy": "explicit" });
        let created = context.connection.create_consumer(stream, &config);
        created.await.unwrap();
        assert_eq!(consume(&context, stream, "billing", 6).await.len(), 6);
    }
    let (saved, unsaved) = (context.path("saved"), context.path("unsaved"));
    let _called = save(&context, &saved, &["--positions"]).expect_code(0);
    let _called = save(&context, &unsaved, &[]).expect_code(0);
    let again = apply(&context, &saved, &["--positions"]).expect_code(0);
    assert!(
        again.stdout.contains("nothing to do: all 2"),
        "{}",
        again.stdout
    );

    // As a promoted mirror: the streams exist, but not their consumers.
    let other = TestContext::start_version(1, version).await;
    let called = apply(&other, &saved, &["--positions"]).expect_code(15);
    let missing = "consumer billing of stream EVENTS is not created: ";
    assert!(called.stderr.contains(missing), "{}", called.stderr);
    create_events_and_jobs(&other).await;
    let only_streams = saved.with_extension("streams");
    let _called = save(&other, &only_streams, &["--positions"]).expect_code(0);
    let called = apply(&other, &only_streams, &["--positions"]).expect_code(15);
    assert!(
        called.stderr.contains("have no consumer"),
        "{}",
        called.stderr
    );
    let called = apply(&other, &unsaved, &["--positions"]).expect_code(15);
    let unsaved = "consumer billing of stream EVENTS was saved without its position";
    assert!(called.stderr.contains(unsaved), "{}", called.stderr);
    // The other server has equal messages with other times.
    let called = apply(&other, &saved, &["--positions", "--dry-run"]).expect_code(15);
    let step = "create consumer billing of stream EVENTS, after sequence 6";
    assert!(called.stdout.contains(step), "{}", called.stdout);
    let options = ["--positions", "--allow", "unverified-position"];
    let _called = apply(&other, &saved, &options).expect_code(0);
    assert_eq!(consume(&other, "EVENTS", "billing", 4).await, [7, 8, 9, 10]);
    // A work queue has only messages that were not acknowledged.
    assert_eq!(consume(&other, "JOBS", "billing", 1).await, [1]);
    let again = apply(&other, &saved, &["--positions"]).expect_code(0);
    assert!(again.stdout.contains("nothing to do"), "{}", again.stdout);
}

#[tokio::test]
async fn consumers_are_created_in_the_mirror_that_replaces_their_stream() {
    let context = TestContext::start(1).await;
    create_events_and_jobs(&context).await;
    for stream in ["EVENTS", "JOBS"] {
        let config = json!({ "durable_name": "billing", "ack_policy": "explicit" });
        let created = context.connection.create_consumer(stream, &config);
        created.await.unwrap();
    }
    assert_eq!(consume(&context, "EVENTS", "billing", 9).await.len(), 9);
    let saved = context.path("saved");
    let _called = save(&context, &saved, &["--positions"]).expect_code(0);
    let other = TestContext::start(1).await;
    other.create_stream("EVENTS_DR", 1, &json!({})).await;
    other.publish_bulk("EVENTS_DR", 10, 10).await;
    let options = ["--positions", "--mirror", "EVENTS=EVENTS_DR"];
    let foreign = apply(&other, &saved, &options).expect_code(15).stderr;
    assert!(
        foreign.contains("has other messages up to position 9"),
        "{foreign}"
    );
    other.delete_stream("EVENTS_DR").await;
    copy_events(&context, &other, &["--rename", "EVENTS_DR"]);
    let called = apply(&other, &saved, &options).expect_code(12);
    let missing = "consumer billing of stream JOBS is not created: ";
    assert!(called.stderr.contains(missing), "{}", called.stderr);
    assert_eq!(consume(&other, "EVENTS_DR", "billing", 1).await, [10]);
    let unknown = ["--positions", "--mirror", "EVENT=EVENTS_DR"];
    let called = apply(&other, &saved, &unknown).expect_code(2);
    let reason = "no consumer of stream EVENT was saved";
    assert!(called.stderr.contains(reason), "{}", called.stderr);
}

#[rstest]
#[case::same_sequences(1, 0)]
#[case::other_sequences(3, 15)]
#[tokio::test]
async fn a_position_applies_to_a_source_only_with_the_same_sequences(
    #[case] first: u64,
    #[case] code: i32,
) {
    let context = TestContext::start(1).await;
    create_events_and_jobs(&context).await;
    let config = json!({ "durable_name": "billing", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer("EVENTS", &config)
        .await
        .unwrap();
    assert_eq!(consume(&context, "EVENTS", "billing", 5).await.len(), 5);
    let saved = context.path("saved");
    let _called = save(&context, &saved, &["--positions"]).expect_code(0);
    let sources = json!({ "sources": [{ "name": "EVENTS", "opt_start_seq": first }] });
    context.create_stream("NEW", 1, &sources).await;
    context.wait_messages("NEW", 11 - first).await;
    let options = ["--positions", "--mirror", "EVENTS=NEW"];
    let called = apply(&context, &saved, &options).expect_code(code);
    assert_eq!(called.stderr.contains("with other sequences"), code != 0);
}

#[tokio::test]
async fn a_mirror_that_will_not_reach_a_position_gets_no_consumer() {
    let context = TestContext::start(1).await;
    create_events_and_jobs(&context).await;
    let config = json!({ "durable_name": "billing", "ack_policy": "explicit" });
    let created = context.connection.create_consumer("EVENTS", &config);
    created.await.unwrap();
    assert_eq!(consume(&context, "EVENTS", "billing", 5).await.len(), 5);
    let saved = context.path("saved");
    let _called = save(&context, &saved, &["--positions"]).expect_code(0);
    context.delete_stream("EVENTS").await;
    let mirror = json!({ "name": "DR", "mirror": { "name": "EVENTS" } });
    context.api("STREAM.CREATE.DR", &mirror).await.unwrap();
    let options = ["--positions", "--mirror", "EVENTS=DR"];
    let refused = apply(&context, &saved, &options).expect_code(15).stderr;
    assert!(refused.contains("promote the mirror first"), "{refused}");
}

#[tokio::test]
async fn consumers_without_acknowledgements_keep_their_start() {
    let context = TestContext::start(1).await;
    create_events_and_jobs(&context).await;
    let config =
        json!({ "durable_name": "new", "ack_policy": "explicit", "deliver_policy": "new" });
    let created = context.connection.create_consumer("EVENTS", &config);
    created.await.unwrap();
    let saved = context.path("saved");
    let _called = save(&context, &saved, &["--positions"]).expect_code(0);
    let deleted = context.api("CONSUMER.DELETE.EVENTS.new", &json!({})).await;
    deleted.unwrap();
    let _called = apply(&context, &saved, &["--positions"]).expect_code(0);
    context.publish_bulk("EVENTS", 1, 10).await;
    assert_eq!(consume(&context, "EVENTS", "new", 1).await, [11]);
}

#[tokio::test]
async fn new_messages_are_delivered_if_the_stream_lacks_the_last_ones() {
    let context = TestContext::start(1).await;
    create_events_and_jobs(&context).await;
    let config = json!({ "durable_name": "billing", "ack_policy": "explicit" });
    let created = context.connection.create_consumer("EVENTS", &config);
    created.await.unwrap();
    let other = TestContext::start(1).await;
    copy_events(&context, &other, &[]);
    context.publish_bulk("EVENTS", 3, 10).await;
    assert_eq!(consume(&context, "EVENTS", "billing", 13).await.len(), 13);
    let saved = context.path("saved");
    let _called = save(&context, &saved, &["--positions"]).expect_code(0);
    let _called = apply(&other, &saved, &["--positions"]).expect_code(0);
    other.publish_bulk("EVENTS", 1, 10).await;
    assert_eq!(consume(&other, "EVENTS", "billing", 1).await, [11]);
}

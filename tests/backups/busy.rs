//! Backups of an account in use, checked with the commands of the operator guide. All of them have to succeed.
//!
//! `LIFEBOAT_NIGHTS=10 tests/run --all busy::` makes ten backups of each account.

use std::path::{Path, PathBuf};
use std::time::Duration;

use async_nats::jetstream::{self, consumer, kv};
use bytes::Bytes;
use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::support::context::{TestContext, edit_json, log};
use crate::support::{Called, Lifeboat};

/// The time before the first backup. It is longer than the shortest `max_age`, so that messages expire.
const WARM_UP: Duration = Duration::from_secs(8);
/// The timeout of client requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// An account with publishers, consumers and a watcher. They stop when it is dropped.
struct BusyAccount {
    context: TestContext,
    clients: JoinSet<()>,
}

impl BusyAccount {
    async fn start(version: &str, nodes: usize) -> Self {
        let context = TestContext::start_version(nodes, version).await;
        let clients = JoinSet::new();
        let mut account = Self { context, clients };
        account.create_streams(nodes).await;
        account.start_workers().await;
        account.start_subscribers().await;
        account.start_watcher(nodes).await;
        for (stream, pause) in [
            ("ORDERS", 5),
            ("LATEST", 5),
            ("SESSIONS", 25),
            ("JOBS", 10),
            ("EVENTS", 20),
        ] {
            account.start_publisher(stream, Duration::from_millis(pause));
        }
        pause_for(WARM_UP).await;
        account
    }

    async fn create_streams(&self, nodes: usize) {
        let second = 1_000_000_000_u64;
        for (stream, config) in [
            ("ORDERS", json!({})),
            ("LATEST", json!({ "max_msgs": 300 })),
            (
                "SESSIONS",
                json!({ "max_age": 5 * second, "duplicate_window": second }),
            ),
            ("JOBS", json!({ "retention": "workqueue" })),
            ("EVENTS", json!({ "retention": "interest" })),
            (
                "COPY",
                json!({ "subjects": [], "mirror": { "name": "ORDERS" } }),
            ),
            (
                "ALL",
                json!({ "subjects": [], "sources": [{ "name": "ORDERS" }, { "name": "LATEST" }] }),
            ),
        ] {
            self.context.create_stream(stream, nodes, &config).await;
        }
    }

    /// Starts durable consumers that acknowledge every fifth message only at its second delivery.
    async fn start_workers(&mut self) {
        for (stream, name, in_memory) in [
            ("ORDERS", "mail", false),
            ("ORDERS", "cache", true),
            ("SESSIONS", "login", false),
            ("JOBS", "worker", false),
            ("EVENTS", "fast", false),
            ("EVENTS", "slow", false),
        ] {
            let config =
                json!({ "durable_name": name, "ack_policy": "explicit", "mem_storage": in_memory });
            let connection = &self.context.connection;
            connection.create_consumer(stream, &config).await.unwrap();
            let consumer = connection.consumer(stream, name);
            let pause = Duration::from_millis(if name == "slow" { 200 } else { 20 });
            self.clients.spawn(async move {
                loop {
                    let batch = consumer.pull(20, REQUEST_TIMEOUT).await.unwrap_or_default();
                    for delivery in &batch.deliveries {
                        if delivery.attempt > 1 || delivery.message.sequence % 5 != 0 {
                            let _acknowledged =
                                consumer.acknowledge(delivery, REQUEST_TIMEOUT).await;
                        }
                    }
                    pause_for(pause).await;
                }
            });
        }
    }

    /// Starts a durable push consumer and an ordered consumer.
    async fn start_subscribers(&mut self) {
        let client = &self.context.client;
        let orders = jetstream::new(client.clone());
        let orders = orders.get_stream("ORDERS").await.unwrap();
        let push = consumer::push::Config {
            durable_name: Some(String::from("push")),
            deliver_subject: client.new_inbox(),
            ..consumer::push::Config::default()
        };
        let push = orders.create_consumer(push).await.unwrap();
        let ordered = consumer::pull::OrderedConfig::default();
        let ordered = orders.create_consumer(ordered).await.unwrap();
        self.clients.spawn(async move {
            let mut messages = push.messages().await.unwrap();
            while let Some(message) = messages.next().await {
                if let Ok(message) = message {
                    let _acknowledged = message.ack().await;
                }
            }
        });
        self.clients.spawn(async move {
            let mut messages = ordered.messages().await.unwrap();
            while messages.next().await.is_some() {}
        });
    }

    /// Starts a client that updates a key-value bucket, and one that watches it.
    async fn start_watcher(&mut self, nodes: usize) {
        let config = kv::Config {
            bucket: String::from("settings"),
            history: 3,
            num_replicas: nodes,
            ..kv::Config::default()
        };
        let jetstream = jetstream::new(self.context.client.clone());
        let bucket = jetstream.create_key_value(config).await.unwrap();
        let mut watcher = bucket.watch_all().await.unwrap();
        self.clients
            .spawn(async move { while watcher.next().await.is_some() {} });
        self.clients.spawn(async move {
            for number in 0..=u64::MAX {
                let key = format!("key-{}", number % 20);
                let _put = bucket.put(key, number.to_string().into()).await;
                pause_for(Duration::from_millis(20)).await;
            }
        });
    }

    fn start_publisher(&mut self, stream: &'static str, pause: Duration) {
        let client = self.context.client.clone();
        self.clients.spawn(async move {
            let payload = Bytes::from(vec![b'x'; 500]);
            for number in 0..=u64::MAX {
                let subject = format!("{stream}.{}", number % 50);
                let _acknowledged = client.request(subject, payload.clone()).await;
                pause_for(pause).await;
            }
        });
    }

    /// Runs all commands that check a backup.
    fn check(&self, directory: &Path) -> Vec<(&'static str, Called)> {
        let target = directory.to_str().unwrap();
        let lifeboat = Lifeboat::new();
        let version = self.context.cluster.binary().version.to_string();
        let test = [
            "restore",
            "test",
            target,
            "--no-progress",
            "--server-version",
            &version,
        ];
        let plan = [
            "restore",
            "account",
            target,
            "--dry-run",
            "--if-exists",
            "skip",
        ];
        vec![
            ("verify", self.context.call_offline(&["verify", target])),
            ("info", self.context.call_offline(&["info", target])),
            ("restore --dry-run", self.context.call(&plan)),
            ("restore test", lifeboat.call(&test)),
        ]
    }

    /// Returns the findings of an audit about the backups in a directory.
    fn audit(&self, directory: &Path) -> Vec<Value> {
        let target = directory.to_str().unwrap();
        let audit = ["audit", "--json", "--fail-on", "never", "--backups", target];
        let findings = self.context.call(&audit).expect_code(0).json()["findings"].take();
        let mut findings = findings.as_array().unwrap().clone();
        findings.retain(|finding| finding["kind"].as_str().unwrap().starts_with("backup-"));
        findings
    }
}

/// Returns the number of backups to make.
fn nights() -> Option<usize> {
    std::env::var("LIFEBOAT_NIGHTS").ok()?.parse().ok()
}

/// Fails with the output of every command that did not exit as expected.
#[track_caller]
fn expect_codes(case: &str, called: Vec<(&'static str, Called)>, expected: impl Fn(&str) -> i32) {
    let mut unexpected = Vec::new();
    for (name, called) in called {
        log(&format!("{case}: {name} exits {:?}", called.code));
        if called.code != Some(expected(name)) {
            let (code, stdout, stderr) = (called.code, called.stdout, called.stderr);
            unexpected.push(format!(
                "{case}, {name}: exit code {code:?}\n{stdout}\n{stderr}"
            ));
        }
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n\n"));
}

/// Backs up the account and checks the backup, once for each night. Returns the last backup.
async fn backups_succeed(account: &BusyAccount) -> PathBuf {
    let cluster = &account.context.cluster;
    let server = format!(
        "{}, {} nodes",
        cluster.binary().version,
        cluster.nodes().len()
    );
    let mut directory = PathBuf::new();
    for night in 0..nights().unwrap_or(1) {
        directory = account.context.path(&format!("night-{night}"));
        let target = directory.to_str().unwrap();
        let called = tokio::task::block_in_place(|| {
            let mut called = vec![(
                "backup",
                account.context.call(&["backup", "account", target]),
            )];
            called.extend(account.check(&directory));
            called
        });
        expect_codes(&format!("{server}, night {night}"), called, |_| 0);
        assert_eq!(account.audit(&directory), Vec::<Value>::new());
    }
    directory
}

/// Damages a copy of a backup. Every command has to report it.
fn check_damage(
    account: &BusyAccount,
    backup: &Path,
    (name, code, finding): (&str, i32, &str),
    damage: impl FnOnce(&Path),
) {
    let copy = account.context.path(name);
    let copied = std::process::Command::new("cp")
        .args(["-r", backup.to_str().unwrap(), copy.to_str().unwrap()])
        .status();
    assert!(copied.unwrap().success());
    damage(&copy);
    let called = tokio::task::block_in_place(|| account.check(&copy));
    expect_codes(name, called, |command| match command {
        "restore test" => 10,
        _ => code,
    });
    let findings = tokio::task::block_in_place(|| account.audit(&copy));
    assert!(
        findings.iter().any(|found| found["kind"] == finding),
        "{name}: {findings:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn all_commands_agree_about_backups_of_a_busy_server() {
    let account = BusyAccount::start("2.14.6", 1).await;
    let backup = backups_succeed(&account).await;
    check_damage(
        &account,
        &backup,
        ("flipped-byte", 13, "backup-unusable"),
        |copy| {
            let archive = copy.join("ORDERS/stream.tar.s2");
            let mut bytes = std::fs::read(&archive).unwrap();
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            std::fs::write(archive, bytes).unwrap();
        },
    );
    check_damage(
        &account,
        &backup,
        ("missing-stream", 13, "backup-missing"),
        |copy| {
            std::fs::remove_dir_all(copy.join("ORDERS")).unwrap();
        },
    );
    check_damage(
        &account,
        &backup,
        ("lost-consumer", 12, "backup-incomplete"),
        |copy| {
            edit_json(&copy.join("ORDERS/lifeboat.json"), |manifest| {
                manifest["missing_consumers"] = json!(["billing"]);
            });
        },
    );
}

#[rstest::rstest]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn nightly_backups_succeed(
    #[values("2.10.26", "2.12.8", "2.14.6", "2.15.1")] version: &str,
    #[values(1, 3)] nodes: usize,
) {
    let account = BusyAccount::start(version, nodes).await;
    let _backup = backups_succeed(&account).await;
}

/// Clients publish as soon as the stream exists again, so its followers are always a few messages behind.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_stream_is_restored_while_clients_publish() {
    let context = TestContext::start(3).await;
    context.create_stream("ORDERS", 3, &json!({})).await;
    context.publish_bulk("ORDERS", 1000, 500).await;
    let backup = context.back_up("ORDERS", "backup").await.directory;
    context.delete_stream("ORDERS").await;
    let mut clients = JoinSet::new();
    for _ in 0..8 {
        let client = context.client.clone();
        clients.spawn(async move {
            loop {
                let published = client.request("ORDERS.new", Bytes::from_static(b"x"));
                if published.await.is_err() {
                    pause_for(Duration::from_millis(50)).await;
                }
            }
        });
    }
    let _restored = context.call_restore(&backup, &[]).expect_code(0);
}

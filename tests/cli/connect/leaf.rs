//! Backups through a leaf node never close its connection, which all of its clients share.

use std::fs;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_client::internal::{ConnectSettings, Connection};
use lifeboat_engine::internal::backup::{AccountOptions, BackupOptions};
use lifeboat_repository::internal::{Recipients, Repository, Writer};
use lifeboat_wait::{Probe, until};
use serde_json::{Value, json};

use super::Server;
use crate::support::gate::Gate;
use crate::support::{Called, read_archive};

/// A hub with a stream S, a leaf node, and a client of the hub.
async fn start(stream: Value) -> (Server, Server, async_nats::Client) {
    let port = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let hub = format!("max_payload: 65536\nleafnodes {{ listen: \"{port}\" }}");
    let hub = Server::start_in_domain(tempfile::tempdir().unwrap(), "hub", &hub).await;
    let leaf =
        format!("max_payload: 65536\nleafnodes {{ remotes: [{{ url: \"nats://{port}\" }}] }}");
    let leaf = Server::start_in_domain(tempfile::tempdir().unwrap(), "leaf", &leaf).await;
    let behind = async_nats::connect(&leaf.url).await.unwrap();
    let created = until(Duration::from_secs(20), || async {
        match behind
            .request("$JS.hub.API.STREAM.CREATE.S", stream.to_string().into())
            .await
        {
            Ok(_) => Probe::Ready(()),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    created.await.unwrap();
    let client = async_nats::connect(&hub.url).await.unwrap();
    (hub, leaf, client)
}

fn assert_link_stayed_up(leaf: &Server) {
    let log = fs::read_to_string(leaf.path("server.log")).unwrap();
    assert!(log.contains("Leafnode connection created"), "{log}");
    assert!(!log.contains("Leafnode connection closed"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn small_messages_are_read_singly_and_a_large_one_in_a_snapshot() {
    let (_hub, leaf, client) =
        start(json!({ "name": "S", "subjects": ["s"], "max_msgs": 200 })).await;
    let settings = ConnectSettings {
        servers: vec![leaf.url.clone()],
        domain: Some(String::from("hub")),
        ..ConnectSettings::default()
    };
    let connection = Connection::open(&settings).await.unwrap();
    let location = leaf.path("repository").to_str().unwrap().to_owned();
    let repository = Repository::open_or_create(&location, &Recipients::default()).await;
    let options = AccountOptions {
        names: Default::default(),
        jobs: 1,
        resume: false,
        stream: BackupOptions::default(),
    };
    let mut writer = Writer::new(repository.unwrap(), options, leaf.path(""));
    for (messages, bytes, snapshots) in
        [(200, 1000, 1), (30, 1000, 0), (30, 1000, 0), (1, 60_000, 1)]
    {
        for _ in 0..messages {
            client.request("s", vec![b'x'; bytes].into()).await.unwrap();
        }
        let round = writer.add_point(&connection, &()).await.unwrap();
        assert_eq!(
            (round.point.added_messages, round.snapshots.len()),
            (messages, snapshots)
        );
        assert!(round.missing.is_empty(), "{:?}", round.missing);
    }
    let restore = [
        "restore",
        "stream",
        "S",
        "--if-exists=replace",
        "--js-domain=hub",
        "--repo",
        &location,
        "-s",
        &leaf.url,
    ];
    let restored = leaf.lifeboat.call(&restore).expect_code(0);
    assert!(
        restored
            .stderr
            .contains("reads by subject were not checked"),
        "{}",
        restored.stderr
    );
    assert_link_stayed_up(&leaf);
}

/// They would read the large message: the last one of the backup, which is at the position of a consumer and has a copy.
#[tokio::test(flavor = "multi_thread")]
async fn audits_configurations_and_plans_spare_the_link() {
    let (_hub, leaf, client) = start(json!({ "name": "S", "subjects": ["s"] })).await;
    let consumer =
        json!({ "stream_name": "S", "config": { "durable_name": "c", "ack_policy": "none" } });
    for (subject, body) in [
        (
            "$JS.API.STREAM.CREATE.COPY",
            json!({ "name": "COPY", "sources": [{ "name": "S" }] }),
        ),
        ("s", json!("x".repeat(60_000))),
        ("$JS.API.CONSUMER.CREATE.S.c", consumer),
        ("$JS.API.CONSUMER.MSG.NEXT.S.c", json!(1)),
    ] {
        let request = async_nats::Request::new().payload(body.to_string().into());
        client
            .send_request(subject, request.inbox(client.new_inbox()))
            .await
            .unwrap();
    }
    for line in [
        "backup account b",
        "audit --backups b --allow unread-messages",
        "config save c --positions",
        "restore stream b/S --if-exists=replace --dry-run",
    ] {
        let line = format!("{line} --js-domain=hub -s {}", leaf.url);
        let called = leaf.lifeboat.call(&shlex::split(&line).unwrap());
        // COPY would get the restored message again.
        let _done = called.expect_code(if line.starts_with("restore") { 15 } else { 0 });
        assert_link_stayed_up(&leaf);
    }
}

/// Eight streams, and eight consumers of S, have more metadata than fits into one message.
#[tokio::test(flavor = "multi_thread")]
async fn long_lists_spare_the_link() {
    let (_hub, leaf, client) = start(json!({ "name": "S" })).await;
    let metadata = json!({ "about": "x".repeat(10_000) });
    for number in 0..8 {
        let stream = json!({ "name": format!("T{number}"), "metadata": metadata });
        let config = json!({ "durable_name": format!("c{number}"), "metadata": metadata });
        for (call, body) in [
            (format!("STREAM.CREATE.T{number}"), stream),
            (
                format!("CONSUMER.CREATE.S.c{number}"),
                json!({ "stream_name": "S", "config": config }),
            ),
        ] {
            let created = client.request(format!("$JS.API.{call}"), body.to_string().into());
            created.await.unwrap();
        }
    }
    for line in [
        "backup account b",
        "backup account --repo r",
        "audit --backups b",
        "config save c",
        "restore account b --if-exists=replace --dry-run",
    ] {
        let line = format!("{line} --js-domain=hub -s {}", leaf.url);
        let called = leaf.lifeboat.call(&shlex::split(&line).unwrap());
        assert_link_stayed_up(&leaf);
        let _done = called.expect_code(0);
    }
    let saved = fs::read_dir(leaf.lifeboat.home.path().join("c")).unwrap();
    assert_eq!(saved.count(), 9 + 8);
}

/// The first names fit into one message, although the longest possible ones would not. All names do not.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn long_lists_of_names_spare_the_link() {
    let (_hub, leaf, client) = start(json!({ "name": "S" })).await;
    let create = async |numbers: Range<usize>| {
        for number in numbers {
            let name = format!("{number:0>200}");
            let config = json!({ "durable_name": name, "mem_storage": true });
            let body = json!({ "stream_name": "S", "config": config }).to_string();
            let created = client.request(format!("$JS.API.CONSUMER.CREATE.S.{name}"), body.into());
            created.await.unwrap();
        }
    };
    let call = |line: &str| {
        let line = format!("{line} --js-domain=hub -s {}", leaf.url);
        let called = leaf.lifeboat.call(&shlex::split(&line).unwrap());
        assert_link_stayed_up(&leaf);
        called
    };
    create(0..280).await;
    let saved = call("config save c").expect_code(0);
    assert!(saved.stdout.contains("280 consumers"), "{}", saved.stdout);
    create(280..340).await;
    let refused = call("config save d");
    assert_ne!(refused.code, Some(0));
    assert!(refused.stderr.contains("max_payload"), "{}", refused.stderr);
    let _saved = call("backup stream S b").expect_code(0);
    let saved = read_archive(&leaf.lifeboat.home.path().join("b/stream.arc.s2"));
    assert_eq!(saved.unwrap().consumers.len(), 340);
}

/// The list of these keys exceeds `max_payload`.
const KEYS: usize = 4000;

async fn put(client: &async_nats::Client, key: usize) {
    let mut value = vec![0; 1000];
    fastrand::Rng::with_seed(key as u64).fill(&mut value);
    let subject = format!("k.a-rather-long-name.{key}");
    client.request(subject, value.into()).await.unwrap();
}

/// Backs up a bucket, in which clients replace these keys while the server sends the oldest ones. Returns the result,
/// and the number of saved keys.
async fn back_up_busy_bucket(replaced: Range<usize>) -> (Called, usize) {
    let stream = json!({ "name": "S", "subjects": ["k.>"], "max_msgs_per_subject": 1, "max_msg_size": 2000 });
    let (_hub, leaf, client) = start(stream).await;
    for key in 0..KEYS {
        put(&client, key).await;
    }
    let gate = Gate::before(&leaf.url).await;
    let line = format!(
        "backup stream S b --js-domain=hub --window-size=64KiB -s {}",
        gate.address
    );
    let command = leaf.lifeboat.command(&shlex::split(&line).unwrap());
    let backup = tokio::process::Command::from(command).output();
    let updates = async {
        join_all(replaced.map(|key| put(&client, key))).await;
    };
    let (output, ()) = tokio::join!(backup, gate.hold_during(updates));
    assert_link_stayed_up(&leaf);
    let archive = read_archive(&leaf.lifeboat.home.path().join("b/stream.arc.s2"));
    (output.unwrap().into(), archive.unwrap().messages.len())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_busy_bucket_has_all_keys() {
    let (called, saved_keys) = back_up_busy_bucket(KEYS - 10..KEYS).await;
    let _complete = called.expect_code(0);
    assert_eq!(saved_keys, KEYS);
}

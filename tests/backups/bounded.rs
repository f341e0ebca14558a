//! Backups do not overload the server: neither with long responses, nor with more data than a slow link carries.

use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _};
use lifeboat_harness::{Cluster, parse_version};
use lifeboat_wait::pause_for;
use rstest::rstest;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::support::context::{STREAM, TestContext};
use crate::support::{Lifeboat, read_archive};

/// Forwards connections to a server. Each number of bytes takes `delay` on the way back. Returns the address.
pub(super) async fn start_link(server: String, delay: fn(u64) -> Duration) -> String {
    start_editing_link(server, delay, |_| ()).await
}

/// Like [`start_link`]. What clients send passes through `edit`.
pub(crate) async fn start_editing_link(
    server: String,
    delay: fn(u64) -> Duration,
    edit: fn(&mut [u8]),
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(server.trim_start_matches("nats://")).await;
            let (mut from_server, mut to_server) = server.unwrap().into_split();
            let (mut from_client, mut to_client) = client.into_split();
            tokio::spawn(async move {
                let mut buffer = vec![0; 64 << 10];
                while let Ok(count @ 1..) = from_client.read(&mut buffer).await {
                    edit(&mut buffer[..count]);
                    if to_server.write_all(&buffer[..count]).await.is_err() {
                        break;
                    }
                }
            });
            tokio::spawn(async move {
                let mut buffer = vec![0; 64 << 10];
                while let Ok(count @ 1..) = from_server.read(&mut buffer).await {
                    pause_for(delay(count as u64)).await;
                    if to_client.write_all(&buffer[..count]).await.is_err() {
                        break;
                    }
                }
            });
        }
    });
    address
}

#[rstest]
#[case::fixed_window("2.11.11")]
#[case::adjustable_window("2.15.1")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn account_is_saved_over_a_slow_link(#[case] version: &str) {
    // The buffer has room for one window, but not for all of them.
    let builder = Cluster::builder().version(parse_version(version).unwrap());
    let context = TestContext::launch(builder.nodes(1).extra_config("max_pending: 12MB")).await;
    for stream in ["A", "B", "C", "D"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 14, 512 << 10).await;
    }
    let mut connect = context.connect_arguments();
    // 32 Mbit/s.
    connect[1] = start_link(connect[1].clone(), |bytes| Duration::from_micros(bytes / 4)).await;
    let lifeboat = Lifeboat::new();
    // Responses wait behind a window for longer than this timeout.
    let backup = ["backup", "account", "b", "--retries=0", "--timeout=1s"].map(String::from);
    let called = tokio::task::block_in_place(|| lifeboat.call(&[&backup[..], &connect].concat()));
    let summary = called.expect_code(0).stdout;
    assert!(
        summary.contains("4 streams saved, 56 messages"),
        "{summary}"
    );
    let log = context.cluster.node("n1").log().await.unwrap();
    assert!(!log.contains("Slow Consumer"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn long_lists_of_deleted_messages_are_not_requested() {
    const UPDATES: u64 = 120_000;
    let context = TestContext::start_version(1, "2.14.6").await;
    let fields = json!({ "storage": "memory", "max_msgs_per_subject": 1 });
    context.create_stream(STREAM, 1, &fields).await;
    let is_kept =
        |sequence: &u64| *sequence < 4 || sequence.is_multiple_of(997) || *sequence == UPDATES;
    for sequence in 1..=UPDATES {
        let key = if is_kept(&sequence) && sequence != UPDATES {
            sequence
        } else {
            0
        };
        let (subject, payload) = (format!("{STREAM}.{key}"), "value".into());
        // Servers drop messages if too many wait.
        match sequence.is_multiple_of(5000) {
            true => drop(context.client.request(subject, payload).await.unwrap()),
            false => context.client.publish(subject, payload).await.unwrap(),
        }
    }
    let mut requests = context
        .client
        .subscribe("$JS.EVENT.ADVISORY.API")
        .await
        .unwrap();
    context.client.flush().await.unwrap();

    let backup = context.path("backup");
    let _saved = context.call_backup(STREAM, &backup).expect_code(0);
    let expected: Vec<u64> = (1..=UPDATES).filter(is_kept).collect();
    let saved = read_archive(&backup.join("stream.arc.s2")).unwrap();
    assert_eq!(saved.messages.into_keys().collect::<Vec<_>>(), expected);
    let stored = context.connection.stored_sequences(STREAM).await.unwrap();
    assert_eq!(stored.iter().collect::<Vec<_>>(), expected);

    let requests = std::iter::from_fn(|| requests.next().now_or_never().flatten());
    let requests: Vec<_> = requests
        .map(|advisory| String::from_utf8_lossy(&advisory.payload).into_owned())
        .collect();
    assert!(requests.iter().any(|text| text.contains("STREAM.INFO")));
    let asks_for_list = |text: &&String| text.contains(r#"deleted_details\":true"#);
    assert_eq!(requests.iter().find(asks_for_list), None);
}

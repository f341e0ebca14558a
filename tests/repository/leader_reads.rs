//! Points have the bytes that clients sent, and ask no follower or mirror for them.

use std::collections::BTreeMap;
use std::time::Duration;

use lifeboat_archive::internal::BackupLayout;
use rstest::rstest;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::context::RepoContext;
use crate::support::context::TestContext;
use crate::support::read_archive;

/// Lines that a client library would reorder, trim or reject, and those that servers append to a direct get.
const LINES: [&[u8]; 7] = [
    b"Z: 1\r\n",
    b"a:  padded \t\r\n",
    b"Latin: \xe4\xff\r\n",
    b"no colon\r\n",
    b"Nats-Stream: S\r\n",
    b"Nats-Sequence: 1\r\n",
    b"Nats-Last-Sequence: 7\r\n",
];
const DIRECT_GET: &str = "DIRECT.GET";

/// A client that sends any bytes, and remembers those that were acknowledged.
struct BareClient {
    socket: BufReader<TcpStream>,
    acknowledged: BTreeMap<u64, [Vec<u8>; 2]>,
}

impl BareClient {
    async fn subscribe(context: &RepoContext, node: usize, subject: &str) -> Self {
        let (url, user) = (
            &context.cluster.client_urls()[node],
            context.cluster.credentials(),
        );
        let socket = TcpStream::connect(url.trim_start_matches("nats://")).await;
        let mut socket = BufReader::new(socket.unwrap());
        let login =
            json!({ "user": user.user, "pass": user.password, "headers": true, "verbose": false });
        let lines = format!("CONNECT {login}\r\nSUB {subject} 1\r\nPING\r\n");
        socket.write_all(lines.as_bytes()).await.unwrap();
        let mut client = Self {
            socket,
            acknowledged: BTreeMap::new(),
        };
        client.wait_line("PONG").await;
        client
    }

    async fn wait_line(&mut self, start: &str) -> String {
        loop {
            let mut line = String::new();
            assert!(self.socket.read_line(&mut line).await.unwrap() > 0);
            if line.starts_with(start) {
                return line;
            } else if line.starts_with("PING") {
                self.socket.write_all(b"PONG\r\n").await.unwrap();
            }
        }
    }

    async fn send(&mut self, subjects: &str, headers: &[u8], payload: &[u8]) {
        let line = match headers.len() {
            0 => format!("PUB {subjects} {}\r\n", payload.len()),
            length => format!("HPUB {subjects} {length} {}\r\n", length + payload.len()),
        };
        let frame = [line.as_bytes(), headers, payload, b"\r\n"].concat();
        self.socket.write_all(&frame).await.unwrap();
    }

    async fn publish(&mut self, headers: &[u8], payload: &[u8]) -> u64 {
        self.send("S.x acks", headers, payload).await;
        let response: Value = serde_json::from_str(&self.wait_line("{").await).unwrap();
        let sequence = response["seq"].as_u64().unwrap();
        self.acknowledged
            .insert(sequence, [headers.into(), payload.into()]);
        sequence
    }

    fn check_newest_point(&self, context: &RepoContext) {
        context.run("repo export out --at latest", 0);
        let layout = BackupLayout::at(context.lifeboat.home.path().join("out/S"));
        let exported = layout.archive(layout.formats()[0]);
        let saved = read_archive(&exported).unwrap().messages;
        assert!(saved.keys().eq(self.acknowledged.keys()));
        for (sequence, message) in saved {
            let bytes = [message.headers.to_vec(), message.payload.to_vec()];
            assert_eq!(bytes, self.acknowledged[&sequence], "{sequence}");
        }
    }
}

#[rstest]
#[case::oldest_server(1, "2.11.11", "memory")]
#[case::lagging_follower(3, "2.15.1", "file")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn generated_messages_are_saved_exactly(
    #[case] nodes: usize,
    #[case] version: &str,
    #[case] storage: &str,
) {
    let context = RepoContext::new(TestContext::start_version(nodes, version).await);
    let fields = json!({ "allow_direct": true, "storage": storage });
    context.create_stream("S", nodes, &fields).await;
    // It responds for S too, and keeps what S deletes.
    let mirror = json!({ "subjects": [], "mirror": { "name": "S" }, "mirror_direct": true });
    context.create_stream("M", 1, &mirror).await;
    context.json("backup stream S", 0);
    let info = context.connection.stream_info("S").await.unwrap();
    let leader = (context.cluster.nodes().iter()).position(|one| Some(one.name()) == info.leader());
    let mut client = BareClient::subscribe(&context, leader.unwrap_or(0), "acks").await;
    if let Some((follower, leader)) = info.followers().first().zip(info.leader()) {
        let network = context.cluster.between(&[follower], &[leader]).unwrap();
        network
            .set_latency(Duration::from_millis(100))
            .await
            .unwrap();
    }
    let mut random = fastrand::Rng::with_seed(55);
    for _ in 0..4 {
        for _ in 0..300 {
            let lines = Vec::from_iter((0..random.usize(..5)).map(|_| LINES[random.usize(..7)]));
            let mut headers = [b"NATS/1.0\r\n", &*lines.concat(), b"\r\n"].concat();
            headers.retain(|_| !lines.is_empty());
            let mut payload = vec![0; random.usize(..4) << random.u32(..15)];
            random.fill(&mut payload);
            let sequence = client.publish(&headers, &payload).await;
            if random.u32(..100) == 0 {
                context.remove("S", sequence).await;
                client.acknowledged.remove(&sequence);
            }
        }
        let log = context.run("backup stream S --verbose", 0).stderr;
        assert!(
            !log.contains(DIRECT_GET) && !log.contains("SNAPSHOT"),
            "{log}"
        );
    }
    client.check_newest_point(&context);
}

/// Returns a stream with a point and 40 later messages, of which the 20th has these headers.
async fn start_with_backlog(headers: &[u8]) -> (RepoContext, BareClient) {
    let context = RepoContext::new(TestContext::start_version(1, "2.15.1").await);
    context
        .create_stream("S", 1, &json!({ "allow_direct": true }))
        .await;
    context.add_point();
    let mut client = BareClient::subscribe(&context, 0, "acks").await;
    for number in 1..=40 {
        client
            .publish(if number == 20 { headers } else { b"" }, b"right")
            .await;
    }
    (context, client)
}

#[rstest]
#[case::without_fields(b"NATS/1.0\r\n\r\n")]
#[case::without_an_end(b"NATS/1.0\r\nA: 1\r\n")]
#[tokio::test(flavor = "multi_thread")]
async fn malformed_headers_are_saved_exactly(#[case] headers: &[u8]) {
    let (context, client) = start_with_backlog(headers).await;
    assert_eq!(context.add_point()["snapshots"], json!([]));
    client.check_newest_point(&context);
}

#[tokio::test(flavor = "multi_thread")]
async fn stream_with_direct_gets_is_read_from_its_leader() {
    let (context, client) = start_with_backlog(b"").await;
    let mut observer = BareClient::subscribe(&context, 0, "$JS.API.*.*.>").await;
    context.add_point();
    observer.send("$JS.API.END.OF.TEST", b"", b"").await;
    let mut reads = 0;
    loop {
        let request = observer.wait_line("MSG $JS.API.").await;
        assert!(!request.contains(DIRECT_GET), "{request}");
        reads += usize::from(request.contains("STREAM.MSG.GET.S "));
        if request.contains("END.OF.TEST") {
            break;
        }
    }
    assert!(reads >= 40, "{reads}");
    client.check_newest_point(&context);
}

//! What the commands for production print, with their notes and errors, as a terminal shows it. The engine words those while it
//! talks to a server, so each test has one.

use std::io::Read as _;

use insta::assert_snapshot;
use lifeboat_harness::{Cluster, Runtime, parse_version};
use regex::Regex;
use serde_json::json;

use crate::support::Lifeboat;
use crate::support::context::TestContext;

/// A report about three streams fits on one screen.
const MAX_LINES: usize = 25;
/// What differs between two runs. Streams finish in any order, so their lines of progress are left out.
const REDACTIONS: [(&str, &str); 9] = [
    (r"127\.0\.0\.1:[0-9]+", "HOST"),
    (r"(?m)^[0-9:]{8} ✔ [^\n]*\n", ""),
    (r"[0-9a-f]{64}", "DIGEST"),
    (
        r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:]{8}(\.[0-9]{1,3})?Z",
        "TIME",
    ),
    (r"[0-9]{8}-[0-9]{6}", "STAMP"),
    (r"( in| took) <?[0-9]+s", "$1 DURATION"),
    (r"[0-9]+s (ago|old)", "DURATION $1"),
    (r"[0-9.]+ (B|KiB)([ ,:;])", "SIZE$2"),
    (r"/[-_./a-zA-Z0-9]*/\.tmp[a-zA-Z0-9]+/", "./"),
];

/// A server with the streams EVENTS, JOBS and ORDERS, and their backup in `nightly`.
struct Terminal {
    server: TestContext,
    lifeboat: Lifeboat,
}

impl Terminal {
    async fn open() -> Self {
        let cluster = Cluster::builder().nodes(1).runtime(Runtime::Process);
        let server = TestContext::launch(cluster.version(parse_version("2.15.1").unwrap())).await;
        for (stream, retention) in [
            ("EVENTS", "limits"),
            ("JOBS", "workqueue"),
            ("ORDERS", "limits"),
        ] {
            let config = json!({ "retention": retention });
            server.create_stream(stream, 1, &config).await;
            let worker = json!({ "durable_name": "worker", "ack_policy": "explicit" });
            server
                .connection
                .create_consumer(stream, &worker)
                .await
                .unwrap();
            server.publish_bulk(stream, 20, 10).await;
        }
        let terminal = Self {
            server,
            lifeboat: Lifeboat::new(),
        };
        terminal.run("backup account nightly", 0);
        terminal
    }

    /// `SYSTEM` in the arguments stands for the login of the system account.
    fn run(&self, arguments: &str, code: i32) -> String {
        let cluster = &self.server.cluster;
        let (login, system) = (cluster.credentials(), cluster.system_credentials());
        let url = cluster.client_urls().join(",");
        let options = format!(
            "--server {url} --sys-user {} --sys-password {}",
            system.user, system.password
        );
        let line = arguments.replace("SYSTEM", &options);
        let (mut screen, writer) = std::io::pipe().unwrap();
        let words: Vec<_> = line.split(' ').collect();
        let mut command = self.lifeboat.command(&words);
        command
            .env("NATS_URL", &url)
            .env("NATS_USER", &login.user)
            .env("NATS_PASSWORD", &login.password)
            .stdout(writer.try_clone().unwrap())
            .stderr(writer);
        let mut process = command.spawn().unwrap();
        // The pipe ends only after the command has given up its copies.
        drop(command);
        let mut text = String::new();
        screen.read_to_string(&mut text).unwrap();

        assert_eq!(process.wait().unwrap().code(), Some(code), "{text}");
        assert!(text.lines().count() <= MAX_LINES, "{text}");
        for (pattern, replacement) in REDACTIONS {
            let pattern = Regex::new(pattern).unwrap();
            text = pattern.replace_all(&text, replacement).into_owned();
        }
        format!("$ lifeboat {arguments}\n{text}[exit code {code}]")
    }

    async fn purge(&self, stream: &str) {
        let call = format!("STREAM.PURGE.{stream}");
        self.server.api(&call, &json!({})).await.unwrap();
    }
}

#[tokio::test]
async fn backup() {
    let terminal = Terminal::open().await;
    assert_snapshot!("backup-account", terminal.run("backup account today", 0));
    assert_snapshot!(
        "backup-stream",
        terminal.run("backup stream ORDERS orders", 0)
    );
    assert_snapshot!(
        "backup-repository",
        terminal.run("backup account --repo points", 0)
    );
    assert_snapshot!("backup-exists", terminal.run("backup account nightly", 15));
    assert_snapshot!(
        "backup-misspelled",
        terminal.run("backup stream ORDER order", 2)
    );
}

#[tokio::test]
async fn verify() {
    let terminal = Terminal::open().await;
    assert_snapshot!("verify", terminal.run("verify nightly", 0));

    let archive = terminal
        .lifeboat
        .home
        .path()
        .join("nightly/ORDERS/stream.arc.s2");
    let file = std::fs::File::options().write(true).open(archive).unwrap();
    file.set_len(100).unwrap();
    assert_snapshot!("verify-truncated", terminal.run("verify nightly", 13));
}

#[tokio::test]
async fn restore() {
    let terminal = Terminal::open().await;
    assert_snapshot!(
        "restore-exists",
        terminal.run("restore account nightly", 15)
    );

    terminal.server.delete_stream("ORDERS").await;
    let missing = "restore account nightly --if-exists skip";
    assert_snapshot!(
        "restore-plan",
        terminal.run(&format!("{missing} --dry-run"), 0)
    );
    assert_snapshot!("restore-account", terminal.run(missing, 0));
}

#[tokio::test]
async fn repair() {
    let terminal = Terminal::open().await;
    terminal.purge("ORDERS").await;
    terminal.server.publish_bulk("ORDERS", 5, 12).await;
    let keep_newer = "restore stream nightly/ORDERS --if-exists replace --keep-newer";
    assert_snapshot!("restore-keep-newer", terminal.run(keep_newer, 0));

    terminal.purge("EVENTS").await;
    assert_snapshot!("republish", terminal.run("republish nightly/EVENTS", 0));
}

#[tokio::test]
async fn audit() {
    let terminal = Terminal::open().await;
    assert_snapshot!("audit", terminal.run("audit --backups nightly", 0));
    assert_snapshot!("audit-no-backup", terminal.run("audit", 10));

    terminal.server.delete_stream("EVENTS").await;
    terminal.purge("ORDERS").await;
    assert_snapshot!("audit-losses", terminal.run("audit --backups nightly", 10));
}

#[tokio::test]
async fn triage() {
    let terminal = Terminal::open().await;
    let triage = "triage SYSTEM --backups nightly";
    assert_snapshot!("triage", terminal.run(triage, 0));

    terminal.server.delete_stream("EVENTS").await;
    terminal.server.delete_stream("ORDERS").await;
    assert_snapshot!("triage-deleted-streams", terminal.run(triage, 10));
}

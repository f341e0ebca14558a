//! Tests of `audit` with real servers.

mod absences;
mod consumers;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lifeboat_harness::{Cluster, parse_version};
use lifeboat_wait::{Probe, pause_for, until};
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{TIMEOUT, TestContext, edit_json};
use crate::support::{Called, Lifeboat};

/// Starts a cluster with streams and consumers of different replication and storage.
async fn start_with_streams(version: &str) -> TestContext {
    let context = TestContext::start_version(3, version).await;
    let memory = json!({ "storage": "memory" });
    for (stream, replicas, fields) in [
        ("ONE", 1, &json!({})),
        ("TWO", 2, &json!({})),
        ("THREE", 3, &json!({})),
        ("MEM", 1, &memory),
    ] {
        context.create_stream(stream, replicas, fields).await;
        context.publish_bulk(stream, 10, 100).await;
    }
    for (stream, name, fields) in [
        ("THREE", "replicated", json!({})),
        ("THREE", "single", json!({ "num_replicas": 1 })),
        ("ONE", "reader", json!({})),
        ("ONE", "memory", json!({ "mem_storage": true })),
    ] {
        let mut config = json!({ "durable_name": name, "ack_policy": "explicit" });
        for (key, value) in fields.as_object().unwrap() {
            config[key] = value.clone();
        }
        context
            .connection
            .create_consumer(stream, &config)
            .await
            .unwrap();
    }
    for (stream, replicas) in [("ONE", 1), ("TWO", 2), ("THREE", 3), ("MEM", 1)] {
        context.wait_replicas(stream, replicas).await;
    }
    context
}

fn audit(context: &TestContext, options: &[&str]) -> Called {
    context.call(&[&["audit"], options].concat())
}

/// Runs an audit with a user of the system account.
fn audit_with_system_account(context: &TestContext, options: &[&str]) -> Called {
    let system = context.cluster.system_credentials();
    let system = [
        "--sys-user",
        &system.user,
        "--sys-password",
        &system.password,
    ];
    audit(context, &[options, &system].concat())
}

/// Returns the severity and the stream of each finding of this kind.
fn found<'a>(audit: &'a Value, kind: &str) -> Vec<(&'a str, &'a str)> {
    let findings = audit["findings"].as_array().unwrap().iter();
    findings
        .filter(|finding| finding["kind"] == kind)
        .map(|finding| {
            let text = |key: &str| finding[key].as_str().unwrap_or_default();
            (text("severity"), text("stream"))
        })
        .collect()
}

/// Returns the first finding of this kind about a stream.
fn finding<'a>(audit: &'a Value, kind: &str, stream: &str) -> &'a Value {
    let mut findings = audit["findings"].as_array().unwrap().iter();
    findings
        .find(|finding| finding["kind"] == kind && finding["stream"] == stream)
        .unwrap_or_else(|| panic!("no {kind} of {stream}: {audit:#}"))
}

fn stream<'a>(audit: &'a Value, name: &str) -> &'a Value {
    let mut streams = audit["streams"].as_array().unwrap().iter();
    streams.find(|stream| stream["name"] == name).unwrap()
}

fn detail(finding: &Value) -> &str {
    finding["detail"].as_str().unwrap()
}

fn path(path: &Path) -> &str {
    path.to_str().unwrap()
}

async fn leader(context: &TestContext, stream: &str) -> String {
    let info = context.connection.stream_info(stream).await.unwrap();
    info.leader().unwrap().to_owned()
}

#[rstest]
#[ignore = "slow"]
#[case::on_2_10("2.10.26")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn reports_streams_and_consumers_with_one_replica(#[case] version: &str) {
    let context = start_with_streams(version).await;
    let node = leader(&context, "ONE").await;
    let called = audit_with_system_account(&context, &["--json"]).expect_code(10);
    let report = called.json();
    assert_eq!(
        found(&report, "r1-stream"),
        [("critical", "ONE")],
        "{report:#}"
    );
    let one = finding(&report, "r1-stream", "ONE");
    assert_eq!(one["node"], *node);
    let expected = format!("only copy is on {node}: lost with its disk; 10 messages, ");
    assert!(detail(one).starts_with(&expected), "{one}");
    assert!(detail(one).contains("written to disk every 2m"), "{one}");
    assert_eq!(found(&report, "memory-stream"), [("critical", "MEM")]);
    assert_eq!(found(&report, "r2-stream"), [("warning", "TWO")]);
    let single = finding(&report, "r1-consumer", "THREE");
    assert_eq!(single["consumer"], "single");
    let consumer = context.api("CONSUMER.INFO.THREE.single", &json!({})).await;
    assert_eq!(single["node"], consumer.unwrap()["cluster"]["leader"]);
    assert_eq!(found(&report, "r1-consumer").len(), 1);
    let memory = finding(&report, "memory-consumer", "ONE");
    assert_eq!(
        (&memory["consumer"], &memory["node"]),
        (&json!("memory"), &json!(node))
    );
    // There are no other findings, such as replicas that are behind.
    assert_eq!(found(&report, "sync-interval").len(), 1, "{report:#}");
    assert_eq!(
        report["findings"].as_array().unwrap().len(),
        6,
        "{report:#}"
    );
    let unchecked = report["unchecked"].as_array().unwrap();
    let expected: &[&str] = match semver::Version::parse(version).unwrap().minor {
        ..14 => &["whether a disk is full", "--backups"],
        14.. => &["--backups"],
    };
    assert_eq!(unchecked.len(), expected.len(), "{report:#}");
    for (check, text) in unchecked.iter().zip(expected) {
        assert!(check["what"].as_str().unwrap().contains(text), "{report:#}");
    }
    let table = stream(&report, "THREE");
    assert_eq!(table["nodes"], json!(["n1", "n2", "n3"]));
    for (key, value) in [
        ("replicas", json!(3)),
        ("messages", json!(10)),
        ("last_sequence", json!(10)),
        ("consumers", json!(2)),
        ("last_backup", json!(null)),
    ] {
        assert_eq!(table[key], value, "{key}");
    }
    check_text(&context);
}

/// Checks the text output: findings by severity, skipped checks, and totals.
fn check_text(context: &TestContext) {
    let called = audit(context, &[]).expect_code(10);
    let lines: Vec<_> = called.stdout.lines().collect();
    assert!(
        lines[1].starts_with("critical r1-stream ONE: only copy"),
        "{lines:#?}"
    );
    assert!(
        lines[0].ends_with("(2 critical, 3 warnings, 0 notes; 4 streams, 4 consumers)."),
        "{lines:#?}"
    );
    assert!(
        called
            .stdout
            .contains("not checked: replicas were compared by their leaders' flags")
    );
    let _exit = audit(context, &["--fail-on", "never"]).expect_code(0);
    let only = ["--include", "T*", "--exclude", "TWO"];
    let called = audit(context, &only).expect_code(0);
    assert!(
        called
            .stdout
            .contains("1 warning, 0 notes; 1 stream, 2 consumers"),
        "{}",
        called.stdout
    );
    let _exit = audit(context, &["--include", "UNKNOWN"]).expect_code(2);
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn reports_the_streams_of_a_killed_node(#[values("2.10.26", "2.15.1")] version: &str) {
    let builder = Cluster::builder().version(parse_version(version).unwrap());
    let context = TestContext::launch(builder.tags(["n1"]).tags(["n2"]).tags(["n3"])).await;
    context.create_stream("THREE", 3, &json!({})).await;
    context.publish_bulk("THREE", 10, 100).await;
    let leader_node = leader(&context, "THREE").await;
    // The killed node does not lead the other stream, so there is no election.
    let node = if leader_node == "n1" { "n2" } else { "n1" };
    let placement = json!({ "placement": { "tags": [node] } });
    context.create_stream("ONE", 1, &placement).await;
    assert_eq!(leader(&context, "ONE").await, node);
    context.wait_replicas("THREE", 3).await;
    context.cluster.node(node).kill().await.unwrap();
    // The leader notices the failure when it replicates messages.
    until(TIMEOUT, || async {
        let subject = "THREE.one";
        context
            .client
            .publish(subject, "more".into())
            .await
            .unwrap();
        let Ok(info) = context.connection.stream_info("THREE").await else {
            return Probe::Pending(String::from("no response"));
        };
        let replicas = info.cluster.unwrap().replicas;
        match replicas.iter().find(|peer| peer.name == node) {
            Some(peer) if peer.lag > 0 || peer.offline || !peer.current => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    let timeout = ["--timeout", "1s"];
    let called =
        audit_with_system_account(&context, &[&timeout[..], &["--json"]].concat()).expect_code(10);
    let report = called.json();
    assert_eq!(found(&report, "stream-unreachable"), [("critical", "ONE")]);
    assert_eq!(stream(&report, "ONE")["reachable"], false);
    let one = finding(&report, "stream-unreachable", "ONE");
    assert!(
        detail(one).contains("it is on no server that responds (n"),
        "{one}"
    );
    let three: Vec<_> = ["replica-behind", "replica-offline"]
        .iter()
        .flat_map(|kind| found(&report, kind))
        .collect();
    assert_eq!(three, [("warning", "THREE")], "{report:#}");
    let has_no_response = called
        .stdout
        .contains(&format!("state of the replicas on {node}"));
    assert!(has_no_response, "{report:#}");
    // Without a response, the audit is inconclusive, even if findings are ignored.
    let never = [&timeout[..], &["--fail-on", "never"]].concat();
    let called = audit(&context, &never).expect_code(11);
    let has_no_response = called
        .stdout
        .contains("no answer: state and consumers of stream ONE");
    assert!(has_no_response, "{}", called.stdout);
    // The same without critical findings.
    let only = [&timeout[..], &["--include", "THREE"]].concat();
    let _exit = audit_with_system_account(&context, &only).expect_code(11);
}

/// The other servers know the replicas of a node that was shut down.
#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn reports_the_streams_of_a_stopped_node(#[values("2.10.26", "2.15.1")] version: &str) {
    let context = start_with_streams(version).await;
    let node = leader(&context, "ONE").await;
    context.cluster.node(&node).terminate().await.unwrap();
    until(TIMEOUT, || async {
        let info = context.connection.stream_info("THREE").await;
        match info.map(|info| info.cluster.unwrap()) {
            Ok(group) if group.replicas.iter().any(|peer| peer.offline) => Probe::Ready(()),
            other => Probe::Pending(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    let streams = ["--include", "ONE", "--include", "THREE"];
    let arguments = [&["--timeout", "2s", "--json"], &streams[..]].concat();
    let report = audit(&context, &arguments).expect_code(10).json();
    let one = finding(&report, "stream-unreachable", "ONE");
    assert_eq!(one["node"], *node, "{report:#}");
    assert!(detail(one).contains(&format!("it is on {node}; ")), "{one}");
    assert_eq!(stream(&report, "ONE")["nodes"], json!([node]));
    assert_eq!(finding(&report, "replica-offline", "THREE")["node"], *node);
    assert_eq!(found(&report, "replica-behind"), []);
}

/// The servers report their counts at different moments, so these differ although nothing is wrong.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn reports_no_divergence_for_busy_streams() {
    let context = TestContext::start(3).await;
    context
        .create_stream("BUSY", 3, &json!({ "max_msgs": 500 }))
        .await;
    let client = context.client.clone();
    let publisher = tokio::spawn(async move {
        loop {
            for _ in 0..20 {
                client.publish("BUSY.x", "x".into()).await.unwrap();
            }
            pause_for(Duration::from_millis(5)).await;
        }
    });
    context.wait_consumers("BUSY", 0).await;
    for _ in 0..3 {
        let called = audit_with_system_account(&context, &["--fail-on", "warning"]).expect_code(0);
        assert!(!called.stdout.contains("no answer"), "{}", called.stdout);
    }
    publisher.abort();
}

#[rstest]
#[ignore = "slow"]
#[case::on_2_10("2.10.26")]
#[case::on_2_15("2.15.1")]
#[tokio::test]
async fn a_fresh_backup_lowers_the_severity(#[case] version: &str) {
    let context = TestContext::start_version(1, version).await;
    for name in ["ONE", "BARE"] {
        context.create_stream(name, 1, &json!({})).await;
        context.publish_bulk(name, 10, 100).await;
    }
    let account = context.path("all");
    let _saved = context
        .call(&["backup", "account", path(&account), "--include", "ONE"])
        .expect_code(0);
    context.publish_bulk("ONE", 3, 100).await;
    let directory = context.directory.path().to_owned();
    for backups in [&directory, &account, &account.join("ONE")] {
        let arguments = ["--json", "--backups", path(backups)];
        let called = audit(&context, &arguments).expect_code(10);
        let report = called.json();
        let mut streams = found(&report, "r1-stream");
        streams.sort_unstable();
        assert_eq!(streams, [("critical", "BARE"), ("warning", "ONE")]);
        assert_eq!(found(&report, "backup-missing"), [("warning", "BARE")]);
        let one = finding(&report, "r1-stream", "ONE");
        assert_eq!(one["node"], "n1");
        assert!(detail(one).contains(" old, 3 messages since"), "{one}");
        let row = stream(&report, "ONE");
        assert_eq!(row["messages_since"], 3);
        assert_eq!(row["last_backup"]["last_sequence"], 10);
        assert_eq!(row["last_backup"]["fresh"], true);
    }
    let backups = ["--backups", path(&account), "--include", "ONE"];
    let _exit = audit(&context, &backups).expect_code(0);
    let _exit = audit(
        &context,
        &[&backups[..], &["--fail-on", "warning"]].concat(),
    )
    .expect_code(10);
    check_unusable_backups(&context, &account, &backups).await;
}

/// Checks that old, incomplete and damaged backups do not lower the severity.
async fn check_unusable_backups(context: &TestContext, account: &Path, backups: &[&str]) {
    let json = [backups, &["--json", "--max-age", "1h"]].concat();
    let _exit = audit(context, &json).expect_code(0);
    let manifest = account.join("ONE/lifeboat.json");
    let original = fs::read_to_string(&manifest).unwrap();
    edit_json(&manifest, |manifest| {
        manifest["taken_at"] = json!("2026-01-02T03:04:05Z")
    });
    let report = audit(context, &json).expect_code(10).json();
    assert_eq!(found(&report, "r1-stream"), [("critical", "ONE")]);
    // The stream is younger than that.
    let kind = "backup-of-earlier-stream";
    assert_eq!(found(&report, kind), [("warning", "ONE")]);
    fs::write(&manifest, &original).unwrap();
    // Backups without a manifest, unfinished ones and damaged ones do not count.
    let copy_to = |name: &str| {
        let target = context.path(name);
        copy(&account.join("ONE"), &target);
        target
    };
    let (unsealed, partial) = (copy_to("unsealed"), copy_to(".lifeboat-partial-x"));
    let damaged = copy_to("damaged");
    fs::remove_file(unsealed.join("lifeboat.json")).unwrap();
    fs::remove_dir_all(account).unwrap();
    let archive = damaged.join(context.format().file_name());
    let bytes = fs::read(&archive).unwrap();
    fs::write(&archive, &bytes[1..]).unwrap();
    let all = [
        "--json",
        "--include",
        "ONE",
        "--backups",
        path(context.directory.path()),
    ];
    let called = audit(context, &all).expect_code(10);
    let report = called.json();
    assert_eq!(found(&report, "backup-missing"), [("warning", "ONE")]);
    assert_eq!(found(&report, "backup-unsealed"), [("note", "ONE")]);
    assert_eq!(found(&report, "backup-unusable"), [("warning", "ONE")]);
    assert_eq!(found(&report, "backup-unfinished").len(), 1);
    for backup in [&unsealed, &partial, &damaged] {
        assert!(called.stdout.contains(path(backup)), "{report:#}");
    }
    // The backup of a deleted stream with the same name does not count.
    fs::write(&archive, &bytes).unwrap();
    context.delete_stream("ONE").await;
    context.create_stream("ONE", 1, &json!({})).await;
    let report = audit(context, &all).expect_code(10).json();
    assert_eq!(found(&report, "backup-ahead"), [("warning", "ONE")]);
    assert_eq!(found(&report, "r1-stream"), [("critical", "ONE")]);
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(&path, to.join(path.file_name().unwrap())).unwrap();
    }
}

/// After the loss of a block, the replica and its leader report that it is up to date. Only the message counts differ.
#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn detects_a_replica_with_missing_messages(#[values("2.10.26", "2.15.1")] version: &str) {
    let mut temp_dir = tempfile::tempdir().unwrap();
    // After a failure, the harness keeps the logs there.
    temp_dir.disable_cleanup(true);
    let builder = Cluster::builder()
        .version(parse_version(version).unwrap())
        .temp_dir(temp_dir.path());
    let context = TestContext::launch(builder).await;
    // Enough for three blocks of 8 MiB.
    context.create_stream("THREE", 3, &json!({})).await;
    context.publish_bulk("THREE", 200, 100_000).await;
    context.wait_replicas("THREE", 3).await;
    let _exit = audit_with_system_account(&context, &[]).expect_code(0);
    let leader_node = leader(&context, "THREE").await;
    // On 2.10, a meta leader that restarts at once can stay without the first entry of its successor, and unhealthy.
    let meta_leader = until(TIMEOUT, || async {
        let name = context.cluster.meta_leader().await;
        name.map_or(Probe::Pending(String::from("no meta leader")), Probe::Ready)
    })
    .await
    .unwrap();
    let is_follower = |name: &&str| *name != leader_node && *name != meta_leader;
    let node = ["n1", "n2", "n3"].into_iter().find(is_follower).unwrap();
    context.cluster.node(node).terminate().await.unwrap();
    let blocks = find(temp_dir.path(), &node.replace('n', "node-"), "THREE/msgs");
    fs::remove_file(blocks.join("2.blk")).unwrap();
    fs::remove_file(blocks.join("index.db")).unwrap();
    context.cluster.node(node).start().await.unwrap();
    context.cluster.wait_ready(TIMEOUT).await.unwrap();
    until(TIMEOUT, || async {
        let info = context.connection.stream_info("THREE").await.unwrap();
        let replicas = info.cluster.unwrap().replicas;
        if replicas.iter().all(|peer| peer.current && peer.lag == 0) {
            Probe::Ready(())
        } else {
            Probe::Pending(format!("{replicas:?}"))
        }
    })
    .await
    .unwrap();
    let without_counts = audit(&context, &[]).expect_code(0);
    assert!(
        without_counts
            .stdout
            .contains("compared by their leaders' flags only")
    );
    let report = audit_with_system_account(&context, &["--json"])
        .expect_code(10)
        .json();
    assert_eq!(
        found(&report, "replica-divergence"),
        [("critical", "THREE")]
    );
    assert_eq!(
        finding(&report, "replica-divergence", "THREE")["node"],
        node
    );
    temp_dir.disable_cleanup(false);
}

/// Returns the directory whose path contains `part` and has this end.
fn find(root: &Path, part: &str, end: &str) -> PathBuf {
    let mut remaining = vec![root.to_owned()];
    while let Some(directory) = remaining.pop() {
        if directory.ends_with(end) && path(&directory).contains(part) {
            return directory;
        }
        let entries = fs::read_dir(&directory).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        remaining.extend(paths.filter(|path| path.is_dir()));
    }
    panic!("no {end} below {}", root.display());
}

#[tokio::test]
async fn accepts_a_context_for_the_system_account() {
    let context = TestContext::start(1).await;
    context.create_stream("ONE", 1, &json!({})).await;
    let system = context.cluster.system_credentials();
    let context_file = context.path("system.json");
    let urls = context.cluster.client_urls().join(",");
    let text = json!({ "url": urls, "user": system.user, "password": system.password });
    fs::write(&context_file, text.to_string()).unwrap();
    let arguments = ["--json", "--sys-context", path(&context_file)];
    let report = audit(&context, &arguments).expect_code(10).json();
    let finding = finding(&report, "r1-stream", "ONE");
    assert!(
        detail(finding).contains("written to disk every 2m"),
        "{report:#}"
    );
    assert_eq!(found(&report, "sync-interval").len(), 1);
    let missing = ["--sys-context", "/no/such/context"];
    let _exit = audit(&context, &missing).expect_code(2);
}

/// One server shuts down, and one is killed. Neither has a replica.
#[rstest]
#[case::oldest("2.10.26")]
#[case::newest("2.15.1")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn names_the_members_of_the_meta_group_that_are_gone(#[case] version: &str) {
    let context = TestContext::start_version(5, version).await;
    let options = ["--json", "--fail-on", "warning"];
    let _healthy = audit_with_system_account(&context, &options).expect_code(0);
    context.cluster.node("n4").stop().await.unwrap();
    context.cluster.node("n5").kill().await.unwrap();
    let named = until(TIMEOUT * 2, || async {
        let called = audit_with_system_account(&context, &options);
        let report: Value = serde_json::from_str(&called.stdout).unwrap_or_default();
        let findings = report["findings"].as_array().into_iter().flatten();
        let gone = Vec::from_iter(
            findings
                .filter(|one| one["kind"] == "meta-member-gone")
                .cloned(),
        );
        match gone.len() {
            2 => Probe::Ready((called.code, gone)),
            _ => Probe::Pending(called.stdout + &called.stderr),
        }
    });
    let (code, mut gone) = named.await.unwrap();
    gone.sort_by_key(|one| one["node"].to_string());
    assert_eq!(
        (code, &gone[0]["node"], &gone[1]["node"]),
        (Some(10), &json!("n4"), &json!("n5"))
    );
    let margin = "5 members of the meta group, which needs 3 and survives no further failure";
    assert!(detail(&gone[0]).contains(margin), "{gone:?}");
}

#[tokio::test]
async fn is_inconclusive_without_access_to_the_system_account() {
    let context = TestContext::start(1).await;
    let user = context.cluster.credentials();
    for password in [user.password.as_str(), "wrong"] {
        let login = ["--sys-user", &user.user, "--sys-password", password];
        let called = audit(&context, &login).expect_code(11);
        assert!(called.stdout.contains("no answer: "), "{}", called.stdout);
        assert!(called.stdout.contains("0 streams, 0 consumers).\n"));
    }
    let _exit = audit(&context, &[]).expect_code(0);
}

#[tokio::test]
async fn compares_a_mirror_with_its_upstream_in_another_domain() {
    let hub = Cluster::builder().domain("hub").accept_leaf_nodes();
    let hub = TestContext::launch(hub.nodes(1)).await;
    let leaf = Cluster::builder().domain("leaf").leaf_of(&hub.cluster);
    let leaf = TestContext::launch(leaf.nodes(1)).await;
    hub.create_stream("EVENTS", 1, &json!({})).await;
    hub.publish_bulk("EVENTS", 10, 100).await;
    let mirror = json!({ "name": "EVENTS", "external": { "api": "$JS.hub.API" } });
    let mirror = json!({ "subjects": null, "mirror": mirror });
    leaf.create_stream("EVENTS", 1, &mirror).await;
    leaf.wait_messages("EVENTS", 10).await;
    let upstream_findings = || {
        let report = audit(&leaf, &["--json", "--fail-on", "never"]).expect_code(0);
        let report = report.json();
        let kinds = ["one-region", "upstream-unresponsive", "mirror-ahead"];
        let found = kinds.map(|kind| found(&report, kind).len());
        let unchecked = report["unchecked"].to_string().contains("has all messages");
        (found, unchecked)
    };
    assert_eq!(upstream_findings(), ([0, 0, 0], false));
    // As after a restore from an older backup.
    hub.connection.delete_stream("EVENTS").await.unwrap();
    assert_eq!(upstream_findings(), ([0, 0, 0], false), "it is an archive");
    hub.create_stream("EVENTS", 1, &json!({})).await;
    assert_eq!(upstream_findings(), ([0, 0, 1], false));
    hub.cluster.node("n1").kill().await.unwrap();
    assert_eq!(upstream_findings(), ([0, 0, 0], true));
}

#[test]
fn rejects_invalid_arguments_and_unreachable_servers() {
    let lifeboat = Lifeboat::new();
    let called = lifeboat.call(&["audit", "--server", "nats://127.0.0.1:1"]);
    let _exit = called.expect_code(14);
    for invalid in [
        &["--fail-on", "anything"][..],
        &["--max-age", "1h"],
        &["--sys-user", "me", "--sys-creds", "file"],
        &["--sys-user", "me"],
    ] {
        let _exit = lifeboat
            .call(&[&["audit"], invalid].concat())
            .expect_code(2);
    }
}

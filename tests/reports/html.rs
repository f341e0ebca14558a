//! `lifeboat report`: the content of reports, that they load no other files, and errors for missing or
//! incomplete artifacts.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::drills::matrix::short;
use crate::support::{Lifeboat, entries};

/// Runs a drill, expects this exit code, and returns the artifacts directory.
pub(crate) fn run(lifeboat: &Lifeboat, scenario: &str, code: i32) -> PathBuf {
    let arguments = ["drill", "run", scenario, "--json", "--no-progress"];
    let called = lifeboat.call(&arguments).expect_code(code);
    let artifacts = called.json()["runs"][0]["artifacts"].clone();
    assert_eq!(
        lifeboat.leftovers(),
        [""; 0],
        "the drill left files or processes behind"
    );
    PathBuf::from(artifacts.as_str().unwrap())
}

/// A drill that fails: it wipes the only replica of a stream and expects no loss.
pub(crate) fn losing(lifeboat: &Lifeboat) -> String {
    let text = r#"
name = "losing"
guarantee = "restore-r1"
about = "The only replica of a stream is wiped."

[cluster]
nodes = 3

[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
replicas = 1
consumers = ["billing"]

[[step]]
publish = { stream = "ORDERS", messages = 300 }

[[step]]
kill = { node = "replica of ORDERS", as = "victim", wipe = true }

[[step]]
peer_remove = { node = "victim" }

[[step]]
wait_replicas = { stream = "ORDERS", replicas = 1, within = "60s" }

[[step]]
publish = { stream = "ORDERS", messages = 50 }

[expect]
lost = "nothing"
replicas = 1
"#;
    lifeboat.scenario("losing.toml", text)
}

/// Writes the record of a restore test with `--live` and all optional fields, and returns its directory.
pub(crate) fn restore_test(lifeboat: &Lifeboat) -> PathBuf {
    let check = |name: &str, outcome: &str, detail: &str| {
        let means = (outcome == "fail").then_some("what came back is not what was saved");
        json!({ "name": name, "result": outcome, "detail": detail, "explanation": means })
    };
    let stream = |name: &str, result: &str, equal: Value, seconds: f64| {
        json!({
            "stream": name, "result": result, "restored": result == "pass",
            "checks": [check("sound", "pass", "every checksum agrees"), equal],
            "replicas": 3, "messages": u64::MAX, "last_sequence": 7, "bytes": 123_456, "consumers": 2,
            "recovery_seconds": seconds,
            "timing": { "reading_seconds": seconds / 2.0, "sending_seconds": seconds / 3.0, "comparing_seconds": -1.0 },
            "notes": ["<b>a remark</b>"],
        })
    };
    let long = "ORDERS-OF-A-VERY-LONG-NAME-THAT-NO-PHONE-HAS-ROOM-FOR-IN-ONE-LINE-AT-ALL";
    let written = json!({
        "format": 1, "backup": "/backups/<nightly>", "is_account": true, "server": "2.14.6",
        "server_sha256": "52febb23a8106d2c615d34d2c9653665a8e2afefc578f44f352f9c2c84ad5ed1",
        "runtime": "container", "nodes": 3, "began_at": "2026-11-27T00:00:00Z", "result": "fail",
        "sample": { "streams": 3, "of_streams": 4, "bytes": 5, "of_bytes": 9, "seed": 11, "left_out": ["LEFT"] },
        "live": { "backup_seconds": 2.5, "recovery_points": [
            { "stream": "A", "age_seconds": 12.5, "messages_since": u64::MAX }, { "stream": "B", "messages_since": 1 },
        ] },
        "checks": [check("fresh", "pass", "young")],
        "streams": [
            stream("A", "pass", check("equal", "pass", "the same on n1"), 1e300),
            stream(long, "pass", check("equal", "pass", "the same on n1"), 2.0),
            stream("B", "fail", check("equal", "fail", "n2 lacks one"), 0.0),
        ],
        "recovery_seconds": null, "elapsed_seconds": 9.0, "artifacts": "/runs/1",
    });
    let directory = lifeboat.home.path().join("restore-test");
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("restore-test.json"), written.to_string()).unwrap();
    directory
}

/// Copies the track record to the test's home directory.
pub(crate) fn track_record(lifeboat: &Lifeboat) -> PathBuf {
    let kept = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/track-record.json");
    let copy = lifeboat.home.path().join("record.json");
    fs::copy(kept, &copy).unwrap();
    copy
}

/// Writes a report and returns its path and its HTML.
#[track_caller]
pub(crate) fn report(lifeboat: &Lifeboat, artifacts: &Path) -> (PathBuf, String) {
    let called = lifeboat
        .call(&["report".as_ref(), artifacts])
        .expect_code(0);
    let path = PathBuf::from(called.stdout.trim_end());
    let html = fs::read_to_string(&path).unwrap();
    expect_self_contained(&html);
    (path, html)
}

/// Expects that no report can be written, and returns the error.
#[track_caller]
fn report_error(lifeboat: &Lifeboat, artifacts: &Path) -> String {
    let called = lifeboat
        .call(&["report".as_ref(), artifacts])
        .expect_code(2);
    assert_eq!(called.stdout, "");
    called.stderr
}

#[track_caller]
fn expect_self_contained(html: &str) {
    assert!(html.starts_with("<!DOCTYPE html>"));
    assert!(html.trim_end().ends_with("</html>"), "incomplete");
    for loads in [
        " src=",
        "@import",
        "<link",
        "<iframe",
        "<object",
        "http-equiv=\"refresh\"",
    ] {
        assert!(!html.contains(loads), "{loads} loads something");
    }
    for value in values(html, " href=\"") {
        assert!(value.starts_with('#'), "external link: {value}");
    }
    for value in values(html, "url(") {
        assert!(value.starts_with('#'), "external style: {value}");
    }
    let policy = "http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'";
    assert!(
        html.contains(policy),
        "no content security policy forbids loading other files"
    );
    for svg in html.split("<svg").skip(1) {
        let tag = svg.split('>').next().unwrap();
        let has_label = tag.contains("role=\"img\"") && tag.contains("aria-label=");
        assert!(has_label || tag.contains("aria-hidden"), "{tag}");
    }
}

fn values<'a>(html: &'a str, before: &str) -> Vec<&'a str> {
    let found = html.split(before).skip(1);
    found
        .map(|rest| rest.split(['"', ')']).next().unwrap())
        .collect()
}

/// Formats a number like a report.
fn grouped(number: &Value) -> String {
    let number = number.as_u64().unwrap();
    if number < 1000 {
        return number.to_string();
    }
    format!("{}\u{202f}{:03}", number / 1000, number % 1000)
}

#[track_caller]
fn expect_all(html: &str, wanted: &[&str]) {
    for text in wanted {
        assert!(html.contains(text), "`{text}` is missing");
    }
}

/// Expects that a report never overwrites artifacts, and that it reveals an edited result.
fn expect_protected_artifacts(
    lifeboat: &Lifeboat,
    directory: &Path,
    path: &Path,
    html: &str,
    record: &Value,
) {
    let result = directory.join("result.json");
    let before = fs::read(&result).unwrap();
    std::os::unix::fs::symlink(path, directory.join("link.html")).unwrap();
    for target in [
        &result,
        &directory.join("link.html"),
        Path::new("/dev/stdout"),
    ] {
        let arguments: [&std::ffi::OsStr; 4] = [
            "report".as_ref(),
            directory.as_ref(),
            "-o".as_ref(),
            target.as_ref(),
        ];
        let called = lifeboat.call(&arguments).expect_code(2);
        assert!(called.stderr.contains("can't write"), "{}", called.stderr);
    }
    assert_eq!(fs::read(&result).unwrap(), before);
    let arguments: [&std::ffi::OsStr; 4] = [
        "report".as_ref(),
        directory.as_ref(),
        "-o".as_ref(),
        "-".as_ref(),
    ];
    let called = lifeboat.call(&arguments).expect_code(0);
    assert_eq!(called.stdout.trim_end(), html.trim_end());

    let mut forged = record.clone();
    forged["report"]["metrics"]["lost"] = json!(7);
    fs::write(&result, forged.to_string()).unwrap();
    let (_, html) = report(lifeboat, directory);
    expect_all(&html, &["lost is 7 in result.json, but 0 in the history"]);
    fs::write(&result, before).unwrap();
}

/// Expects a report of a matrix without matrix.json and with a truncated last result.
fn expect_interrupted_matrix(lifeboat: &Lifeboat, record: &Value) {
    let line = json!({
        "scenario": "short", "scenario_digest": "", "server": "2.15.1", "server_sha256": "",
        "runtime": "process", "round": 1, "about": "what it shows", "run": record,
    });
    let directory = lifeboat.home.path().join("matrix");
    fs::create_dir(&directory).unwrap();
    lifeboat.scenario("matrix/results.jsonl", &format!("{line}\n{{\"scen"));
    let (_, html) = report(lifeboat, &directory);
    expect_all(
        &html,
        &["1 drill on 1 nats-server version", "what it shows"],
    );
}

#[test]
fn reports_a_passed_run() {
    let lifeboat = Lifeboat::new();
    let scenario = lifeboat.scenario("short.toml", &short("short"));
    let directory = run(&lifeboat, &scenario, 0);
    let before = entries(&directory).len();
    let (path, html) = report(&lifeboat, &directory);
    assert_eq!(path, directory.join("report.html"));
    assert_eq!(
        entries(&directory).len(),
        before + 1,
        "the report is one file"
    );
    let record = fs::read(directory.join("result.json")).unwrap();
    let record: Value = serde_json::from_slice(&record).unwrap();
    let metrics = &record["report"]["metrics"];
    expect_all(
        &html,
        &[
            "class=\"badge pass\"",
            "Expected result.",
            &format!("<dd>{}</dd>", grouped(&metrics["acknowledged"])),
            "None. Every expectation was met.",
            "1 fault",
            "▼ kill n",
            "ORDERS recovered",
            "publish 100 messages to ORDERS",
            "write outage on ORDERS: ",
            "Leaders",
            "Replica lag",
            "Replicas after the drill",
            "read from disk",
            "Server logs",
            "lifeboat drill run ",
            &format!("--seed {}", record["seed"]),
            "A follower is killed and started again.",
        ],
    );
    let recovery = metrics["recovery_seconds"].as_f64().unwrap();
    assert!(
        recovery > 9.9 || html.contains(&format!("<dd>{recovery:.2} s</dd>")),
        "{recovery}"
    );
    assert!(!html.contains("no replica could be read"));
    assert!(!html.contains("Problems with the artifacts"));
    let drawn = format!(
        "Publishes over time: {} acknowledged, {} rejected, {} unknown",
        metrics["acknowledged"], metrics["rejected"], metrics["unknown"]
    );
    expect_all(&html, &[&drawn, "None. Every acknowledged message"]);

    expect_protected_artifacts(&lifeboat, &directory, &path, &html, &record);

    expect_interrupted_matrix(&lifeboat, &record);

    // A history can end before the first cluster observation.
    let history = directory.join("history.jsonl");
    let text = fs::read_to_string(&history).unwrap();
    let old = text
        .lines()
        .filter(|line| !line.contains("\"cluster-observed\""));
    fs::write(&history, old.collect::<Vec<_>>().join("\n") + "\n").unwrap();
    let (_, html) = report(&lifeboat, &directory);
    expect_all(
        &html,
        &[
            "the history contains no cluster observations",
            "Publishes by outcome",
        ],
    );
    assert!(!html.contains("Replica lag"));
}

#[test]
#[ignore = "slow"]
fn reports_lost_messages_and_incomplete_runs() {
    let lifeboat = Lifeboat::new();
    let scenario = losing(&lifeboat);
    let directory = run(&lifeboat, &scenario, 10);
    let (_, html) = report(&lifeboat, &directory);
    let record = fs::read(directory.join("result.json")).unwrap();
    let record: Value = serde_json::from_slice(&record).unwrap();
    let lost = &record["report"]["metrics"]["lost"];
    expect_all(
        &html,
        &[
            "class=\"badge fail\"",
            "Unexpected result: expected pass.",
            "<b>lost-prefix</b>",
            &format!("<b>{}</b> of ", grouped(lost)),
            "The scenario expects no loss.",
            "First: <code>ORDERS-",
            "Last: <code>ORDERS-",
            "▼ kill and wipe n",
            "url(#unavailable)",
            "in the order of acknowledgement",
        ],
    );

    // Text from artifacts is escaped.
    let history = directory.join("history.jsonl");
    let text = fs::read_to_string(&history).unwrap();
    let hostile = text.replacen("\"losing\"", "\"</title><script>alert(1)</script>\"", 1);
    fs::write(&history, hostile).unwrap();
    let (_, html) = report(&lifeboat, &directory);
    assert!(!html.contains("<script>alert"));
    expect_all(&html, &["&lt;script&gt;alert(1)"]);

    // A killed run has no result, and its history may end with a truncated line.
    fs::remove_file(directory.join("result.json")).unwrap();
    let middle = text.find("\"event\":\"recovered\"").unwrap();
    fs::write(&history, &text[..middle]).unwrap();
    fs::remove_dir_all(directory.join("nodes")).unwrap();
    let (path, html) = report(&lifeboat, &directory);
    expect_all(
        &html,
        &[
            "no result",
            "is truncated",
            "history.jsonl:",
            "not finished",
            "Logs are copied at the end of a run.",
            "no replica could be read",
        ],
    );

    // An invalid line that is complete is an error. The previous report stays unchanged.
    fs::write(
        &history,
        "{\"at_us\":1,\"event\":\"ready\"}\n{\"at_us\":2}\n",
    )
    .unwrap();
    let error = report_error(&lifeboat, &directory);
    assert!(
        error.contains("history.jsonl:2: not an event: missing field `event`"),
        "{error}"
    );
    assert_eq!(fs::read_to_string(path).unwrap(), html);
}

#[test]
fn reports_a_restore_test_with_the_meaning_of_failed_checks() {
    let lifeboat = Lifeboat::new();
    let (path, html) = report(&lifeboat, &restore_test(&lifeboat));
    assert!(path.ends_with("restore-test/report.html"));
    expect_all(
        &html,
        &[
            "class=\"badge fail\"",
            "&lt;nightly&gt;",
            "<b>equal</b> · B",
            "what came back is not what was saved",
            "Recovery point by stream",
            "12.5 s",
            "Not tested: LEFT",
            "lifeboat restore test --live --server-version 2.14.6 --runtime container --sample 3 --sample-seed 11",
            "&lt;b&gt;a remark&lt;/b&gt;",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn reports_every_drill_of_a_matrix_on_every_version() {
    let lifeboat = Lifeboat::new();
    let record = track_record(&lifeboat);
    let (path, html) = report(&lifeboat, &record);
    assert_eq!(path, record.with_extension("html"));
    assert!(html.len() < 3_000_000, "{} bytes", html.len());
    let table: Value = serde_json::from_slice(&fs::read(&record).unwrap()).unwrap();
    let rows = table["rows"].as_array().unwrap();
    assert!(rows.len() > 100);
    for row in rows {
        let name = row["scenario"].as_str().unwrap();
        assert!(html.contains(&format!("id=\"drill-{name}\"")), "{name}");
    }
    let cells = rows
        .iter()
        .flat_map(|row| row["cells"].as_object().unwrap());
    assert_eq!(html.matches("data-state=").count(), cells.count());
    expect_all(
        &html,
        &[
            "known failure in some runs",
            "Changes between versions",
            "recovery times: ",
        ],
    );

    // The directory of a matrix, and another output path.
    let directory = lifeboat.home.path().join("matrix");
    fs::create_dir(&directory).unwrap();
    fs::rename(&record, directory.join("matrix.json")).unwrap();
    let (path, again) = report(&lifeboat, &directory);
    assert_eq!(path, directory.join("report.html"));
    assert_eq!(
        again.len(),
        html.len() + "matrix".len() - "record.json".len()
    );
    let called = lifeboat.call(&["report", "matrix", "--output", "custom.html"]);
    assert_eq!(called.expect_code(0).stdout, "custom.html\n");
    assert!(lifeboat.home.path().join("custom.html").exists());
}

#[test]
fn names_missing_and_invalid_artifacts() {
    let lifeboat = Lifeboat::new();
    let home = lifeboat.home.path();
    let error = report_error(&lifeboat, &home.join("nowhere"));
    assert!(
        error.contains("cannot read ") && error.contains("nowhere"),
        "{error}"
    );
    let error = report_error(&lifeboat, home);
    assert!(error.contains("not a drill run (history.jsonl)"), "{error}");
    fs::create_dir_all(home.join("runs/1")).unwrap();
    lifeboat.scenario("runs/1/history.jsonl", "");
    let error = report_error(&lifeboat, &home.join("runs"));
    assert!(
        error.contains("did you mean its latest run, ") && error.contains("runs/1"),
        "{error}"
    );
    // A run that was killed immediately has an empty history.
    let (_, html) = report(&lifeboat, &home.join("runs/1"));
    expect_all(&html, &["no result", "scenario.toml"]);
    lifeboat.scenario("runs/1/result.json", "{\"scenario\": 7}");
    let error = report_error(&lifeboat, &home.join("runs/1"));
    assert!(
        error.contains("result.json: not a valid run result"),
        "{error}"
    );
    assert!(error.contains("line 1 column 14"), "{error}");
    lifeboat.scenario("runs/restore-test.json", "{\"format\": 1}");
    let error = report_error(&lifeboat, &home.join("runs"));
    assert!(error.contains("missing field `backup`"), "{error}");
    let record = track_record(&lifeboat);
    let arguments = [
        "report",
        record.to_str().unwrap(),
        "--output",
        "no/such/page.html",
    ];
    let error = lifeboat.call(&arguments).expect_code(2).stderr;
    assert!(error.contains("can't write no/such/page.html"), "{error}");
}

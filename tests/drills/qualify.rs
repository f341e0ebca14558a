//! `qualify` rejects a build that loses data, and accepts a release.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::manual::pages::code_blocks;
use crate::support::context::{TestContext, read_json};
use crate::support::{Called, Lifeboat, root};

/// One replica needs one server, and so no elections.
const STREAMS: &str = r#"[
  { "name": "A", "subjects": ["a"], "num_replicas": 1 },
  { "name": "B", "subjects": ["b"], "num_replicas": 1 }
]"#;

fn qualify(lifeboat: &Lifeboat, from: &str, to: &str, code: i32) -> Value {
    let streams = lifeboat.scenario("streams.json", STREAMS);
    let arguments = [
        "qualify",
        "--from",
        from,
        "--to",
        to,
        "--definitions",
        &streams,
        "--json",
        "--jobs",
        "4",
        "--compare-for",
        "3s",
    ];
    lifeboat.call(&arguments).expect_code(code).json()
}

/// Writes a build of 2.15.1 that runs a command before it starts as a node. `$store` is the directory of its data.
fn write_build(lifeboat: &Lifeboat, command: &str) -> String {
    let release = lifeboat
        .call(&["servers", "fetch", "2.15.1"])
        .expect_code(0)
        .stdout;
    let script = format!(
        r#"#!/bin/sh
for file; do [ ! -f "$file" ] || store=$(sed -n 's/^ *store_dir: "\(.*\)"/\1/p' "$file"); done
[ -z "$store" ] || {command}
exec '{}' "$@"
"#,
        release.trim()
    );
    let path = lifeboat.home.path().join("build");
    fs::write(&path, script).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
    path.display().to_string()
}

#[test]
fn a_sound_upgrade_passes_with_all_reports() {
    let lifeboat = Lifeboat::new();
    let answer = qualify(&lifeboat, "2.14.6", "2.15.1", 0);
    let stages = answer["stages"].as_array().unwrap();
    assert!(
        stages.len() == 4 && stages.iter().all(|stage| stage["verdict"] == "pass"),
        "{answer}"
    );
    assert_eq!(
        answer["notes"][0],
        "1 stream with the same settings as a tried one"
    );
    assert!(
        answer["answers"]["sequences"].as_u64().unwrap() > 0,
        "{answer}"
    );
    for file in ["report.md", "report.html", "junit.xml"] {
        let report = fs::read_to_string(lifeboat.home.path().join("qualify").join(file)).unwrap();
        assert!(report.contains("2.14.6 to 2.15.1"), "{report}");
    }
    let _valid = lifeboat
        .call(&["drill", "check", "qualify/way-back.toml"])
        .expect_code(0);
}

#[test]
#[ignore = "slow"]
fn a_build_that_drops_old_blocks_is_rejected() {
    let lifeboat = Lifeboat::new();
    let build = write_build(
        &lifeboat,
        r#"rm -f "$store"/jetstream/APP/streams/A/msgs/*"#,
    );
    let answer = qualify(&lifeboat, "2.15.1", &build, 10);
    let stage = &answer["stages"][0];
    assert_eq!(
        (&stage["verdict"], &stage["control"]),
        (&json!("new-problem"), &json!(["pass", "pass", "pass"])),
        "{answer}"
    );
    assert!(
        stage["findings"][0]
            .to_string()
            .contains("stream A: no replica stores"),
        "{stage}"
    );
    let repeat = Vec::from_iter(stage["repeat"].as_str().unwrap().split(' ').skip(1));
    let result = lifeboat.call(&repeat).expect_code(10).stdout;
    assert!(
        result.contains("days-after on 2.15.1, 2.15.1+new"),
        "{result}"
    );
}

/// Only the comparison of answers has a stream called S, so the drills pass.
#[test]
#[ignore = "slow"]
fn a_build_that_contradicts_itself_after_a_restart_is_rejected() {
    let lifeboat = Lifeboat::new();
    let build = write_build(&lifeboat, r#"rm -f "$store"/jetstream/*/streams/S/msgs/*"#);
    let answer = qualify(&lifeboat, "2.15.1", &build, 10);
    let stages = answer["stages"].as_array().unwrap();
    assert!(
        stages.iter().all(|stage| stage["verdict"] == "pass"),
        "{answer}"
    );
    assert_eq!(
        answer["answers"]["differences"][0]["regression"], "contradicts-itself",
        "{answer}"
    );

    let junit = fs::read_to_string(lifeboat.home.path().join("qualify/junit.xml")).unwrap();
    assert!(junit.contains(r#"<testcase name="answer 1">"#), "{junit}");
    let repeat = answer["breaks"][0]["repeat"].as_str().unwrap();
    let _repeated = lifeboat
        .call(&shlex::split(repeat).unwrap()[1..])
        .expect_code(10);
}

/// 2.15 limits a stream to 1,000 consumers, unless it states another limit.
#[test]
#[ignore = "slow"]
fn consumers_that_the_new_version_refuses_are_rejected() {
    let lifeboat = Lifeboat::new();
    let mut definitions = Vec::new();
    for (stream, limit) in [("DEVICES", -1), ("LIMITED", 2000)] {
        definitions.push(
            json!({ "name": stream, "subjects": [format!("{stream}.*")], "max_consumers": limit }),
        );
        definitions.extend((0..1050).map(|number| {
            let (name, filter) = (format!("d{number}"), format!("{stream}.{number}"));
            let config =
                json!({ "durable_name": name, "ack_policy": "explicit", "filter_subject": filter });
            json!({ "stream_name": stream, "config": config })
        }));
    }
    let arguments = "qualify --from 2.14.6 --to 2.15.1 --definitions /dev/stdin --compare-for 0s";
    let mut command = lifeboat.command(&arguments.split(' ').collect::<Vec<_>>());
    let mut process = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    serde_json::to_writer(process.stdin.take().unwrap(), &definitions).unwrap();

    let printed = Called::from(process.wait_with_output().unwrap())
        .expect_code(10)
        .stdout;
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let shown = code_blocks(&readme).find(|block| block.starts_with("Do not upgrade"));
    assert!(printed.starts_with(shown.unwrap()), "{printed}");

    let answer = read_json(&lifeboat.home.path().join("qualify/qualification.json"));
    let [refusal] = &answer["refused_definitions"].as_array().unwrap()[..] else {
        panic!("{answer}");
    };
    assert_eq!(refusal["stream"], "DEVICES");
    assert_eq!(refusal["consumers"].as_array().unwrap().len(), 50);
    assert_eq!(answer["unknown"], json!([]));
}

#[tokio::test]
#[ignore = "slow"]
async fn the_headers_of_live_messages_are_features() {
    let server = TestContext::start_version(1, "2.15.1").await;
    server
        .create_stream("ORDERS", 1, &json!({ "max_msgs": 1000 }))
        .await;
    let mut headers = async_nats::HeaderMap::new();
    headers.insert("Nats-Msg-Id", "first");
    let published = server
        .client
        .request_with_headers("ORDERS.new", headers, "order".into());
    published.await.unwrap();

    let arguments = [
        "qualify",
        "--to",
        "latest",
        "--uses",
        "nak",
        "--compare-for",
        "0s",
        "--json",
    ];
    let answer = server.call(&arguments).expect_code(0).json();
    assert_eq!(
        answer["features"],
        json!(["Nats-Msg-Id", "max_msgs", "nak"])
    );
}

#[test]
fn a_matrix_runs_the_users_build() {
    let lifeboat = Lifeboat::new();
    let build = write_build(&lifeboat, r#"touch "$0.started""#);
    let mut matrix = lifeboat.command(&[
        "drill",
        "matrix",
        "nats-6778-purged-then-killed",
        "--server-version",
        "2.15.1",
        "--out",
        "m",
    ]);
    let output = matrix.env("LIFEBOAT_SERVER", &build).output().unwrap();
    assert!(
        fs::exists(format!("{build}.started")).unwrap(),
        "{output:?}"
    );
}

#[test]
fn a_wrong_argument_leaves_nothing() {
    let lifeboat = Lifeboat::new();
    let zeros = fs::File::create(lifeboat.home.path().join("zeros")).unwrap();
    zeros.set_len(1 << 30).unwrap();
    for (arguments, text) in [
        (&["--to", "2.15.1"][..], "pass --from"),
        (
            &[
                "--from",
                "2.15.1",
                "--to",
                "2.15.1",
                "--definitions",
                "absent",
            ],
            "absent",
        ),
        (&["--to", "2.15.1", "--uses", "nak,purg"], "`purge`"),
        (
            &["--from", "2.15.1", "--to", "latest", "--runs", "."],
            "has no history.jsonl",
        ),
        (
            &[
                "--from",
                "2.15.1",
                "--to",
                "latest",
                "--definitions",
                "zeros",
            ],
            "zeros: content: it begins with zeros",
        ),
    ] {
        let error = lifeboat
            .call(&[&["qualify"], arguments].concat())
            .expect_code(2)
            .stderr;
        assert!(error.contains(text), "{error}");
        assert!(!lifeboat.home.path().join("qualify").exists());
    }
}

mod needs_containers {
    use super::*;

    #[test]
    fn the_server_of_an_image_is_qualified() {
        let lifeboat = Lifeboat::new();
        let drill = [
            "drill",
            "run",
            "nats-6778-purged-then-killed",
            "--runtime",
            "container",
            "--server-version",
            "2.15.1",
            "--json",
        ];
        let runs = lifeboat.call(&drill).expect_code(0).json();
        // That drill has built the image.
        let image = format!(
            "lifeboat/nats-server:2.15.1-{}",
            &runs["runs"][0]["server_sha256"].as_str().unwrap()[..12]
        );

        assert_eq!(qualify(&lifeboat, "2.14.6", &image, 0)["to"], "2.15.1");
        let scenario =
            fs::read_to_string(lifeboat.home.path().join("qualify/way-back.toml")).unwrap();
        assert!(
            scenario.contains(r#"binaries = { "2.15.1" = "nats-server-new" }"#),
            "{scenario}"
        );
    }
}

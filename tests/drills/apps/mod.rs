//! Drills and labs with applications that use nats-py and async-nats.

mod logins;
mod rust_app;

use std::fs;

use serde_json::{Value, json};

use crate::support::{Lifeboat, expect_valid, root};

/// The command of the Python application. `tests/venv` installs its library.
fn worker(argument: &str) -> String {
    let python = root().join("target/venv/bin/python3");
    let python = python.to_str().filter(|_| python.exists());
    let script = root().join("tests/python/lifeboat_tests/apps/worker.py");
    let script = script.to_str().unwrap();
    shlex::try_join([python.unwrap_or("python3"), script, argument]).unwrap()
}

/// The command of the Rust application.
fn rust_worker() -> String {
    let program = std::env::current_exe().unwrap();
    let test = "drills::apps::application_follows_a_failover_and_loses_its_own_stream";
    let command = shlex::try_join([program.to_str().unwrap(), "--exact", test, "--nocapture"]);
    format!("{}=$NATS_URL {}", rust_app::URL, command.unwrap())
}

/// A scenario with the app `shop` and the stream ORDERS. `app` and `stream` are more fields, `rest` are more tables.
fn scenario(command: &str, app: &str, stream: &str, steps: &[&str], rest: &str) -> String {
    let steps: Vec<_> = steps
        .iter()
        .map(|step| format!("[[step]]\n{step}"))
        .collect();
    format!(
        "name = 'app'\nguarantee = 'app'\nabout = 'An application.'\n\
         [[stream]]\nname = 'ORDERS'\nsubjects = ['orders.>']\n{stream}\n\
         [[app]]\nname = 'shop'\ncommand = {}\n{app}\n{}\n{rest}\n",
        json!(command),
        steps.join("\n")
    )
}

#[track_caller]
fn run(lifeboat: &Lifeboat, text: &str, code: i32) -> Value {
    let file = lifeboat.scenario("app.toml", text);
    let called = lifeboat.call(&["drill", "run", &file, "--json", "--no-progress"]);
    let document = called.expect_code(code).json();
    expect_valid("runs", &document);
    assert_eq!(lifeboat.leftovers(), [""; 0]);
    document["runs"][0].clone()
}

/// The findings that decide the result, each as its kind and its text.
fn findings(run: &Value) -> Vec<String> {
    let all = run["findings"].as_array().unwrap().iter();
    let text = |one: &Value, key: &str| one[key].as_str().unwrap().to_owned();
    all.filter(|one| one["result"] != "pass")
        .map(|one| format!("{}: {}", text(one, "kind"), text(one, "text")))
        .collect()
}

fn artifact(run: &Value, name: &str) -> String {
    fs::read_to_string(format!("{}/{name}", run["artifacts"].as_str().unwrap())).unwrap()
}

fn events(run: &Value) -> Vec<Value> {
    let history = artifact(run, "history.jsonl");
    let lines = history.lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

const WORK: &str = "wait_app = { app = 'shop', published = 60, received = 60 }";
const ALONE: &str = "[cluster]\nnodes = 1\n[workload]\nrate = 0";

fn restore_drill(argument: &str, app: &str) -> String {
    let steps = [
        WORK,
        "backup = { stream = 'ORDERS', as = 'nightly' }",
        WORK,
        "kill = { node = 'n1', wipe = true }",
        "start = { node = 'n1' }",
        "restore = { backup = 'nightly' }",
    ];
    let rest = format!("{ALONE}\n[expect]\nlost = 'after-backup'");
    scenario(&worker(argument), app, "", &steps, &rest)
}

#[test]
fn application_that_stops_consuming_after_a_restore_fails() {
    let text = restore_drill("gives-up", "within = '12s'");
    let run = run(&Lifeboat::new(), &text, 10);
    let findings = findings(&run);
    assert_eq!(findings.len(), 1, "{run}");
    assert!(findings[0].starts_with("app-stalled: app shop"), "{run}");
    assert!(
        findings[0].contains("consumer worker of ORDERS has"),
        "{run}"
    );
    let app = &run["apps"][0];
    assert!(app["published_again_seconds"].is_f64(), "{app}");
    assert!(app["consumed_again_seconds"].is_null(), "{app}");
}

/// A runbook restores the stream without its consumer, and creates that at another position.
#[rstest::rstest]
#[case::backlog_skipped(
    "\"deliver_policy\": \"new\"",
    "undelivered: consumer worker of ORDERS: it has passed"
)]
#[case::beyond_the_end(
    "\"deliver_policy\": \"by_start_sequence\", \"opt_start_seq\": 900000",
    "is beyond the end of the stream"
)]
fn consumer_of_an_application_must_not_skip_messages(#[case] start: &str, #[case] finding: &str) {
    let lifeboat = Lifeboat::new();
    let config = format!(r#"{{ "durable_name": "worker", "ack_policy": "explicit", {start} }}"#);
    let consumer =
        format!(r#"{{ "stream_name": "ORDERS", "name": "worker", "config": {config} }}"#);
    fs::write(lifeboat.home.path().join("worker.json"), consumer).unwrap();
    let steps = [
        WORK,
        "stop_app = { app = 'shop' }",
        "publish = { stream = 'ORDERS', messages = 20 }",
        "exec = { command = 'lifeboat backup stream ORDERS b --no-consumers', backup = 'b' }",
        "delete_stream = { stream = 'ORDERS' }",
        "exec = { command = 'lifeboat restore stream b && lifeboat config apply worker.json', restores = 'b' }",
        "start_app = { app = 'shop' }",
    ];
    let rest = format!("{ALONE}\n[expect]\nlost = 'after-backup'\nmin_acknowledged = 1");
    let text = scenario(&worker("resumes"), "within = '12s'", "", &steps, &rest);
    let run = run(&lifeboat, &text, 10);
    let findings = findings(&run);
    assert!(findings.iter().any(|one| one.contains(finding)), "{run}");
}

#[test]
fn corrected_application_passes_and_its_losses_are_reported() {
    let lifeboat = Lifeboat::new();
    let run = run(&lifeboat, &restore_drill("resumes", ""), 0);
    let app = &run["apps"][0];
    assert_eq!(app["reconnected"], true, "{app}");
    assert!(app["consumed_again_seconds"].is_f64(), "{app}");
    assert!(app["acked"].as_u64().unwrap() >= 100, "{app}");
    // All payloads are equal, and new messages have the sequences of the lost ones.
    let events = events(&run);
    let backup = events.iter().find(|one| one["event"] == "backup-finished");
    let saved = backup.unwrap()["last_sequence"].as_u64().unwrap();
    let (lost, range) = (app["lost"].as_u64().unwrap(), &app["lost_ranges"][0]);
    assert!(lost >= 60 && run["lost"] == lost, "{run}");
    assert_eq!(range["first_sequence"], saved + 1, "{app}");
    assert_eq!(range["messages"], lost, "{app}");
    let output = artifact(&run, "commands/app-shop.log");
    assert!(output.contains("connected to nats://app:***@"), "{output}");
    let page = lifeboat.home.path().join("report.html");
    let (artifacts, file) = (run["artifacts"].as_str().unwrap(), page.to_str().unwrap());
    let _written = (lifeboat.call(&["report", artifacts, "--output", file])).expect_code(0);
    let page = fs::read_to_string(page).unwrap();
    assert!(page.contains(&format!("{lost} messages (ORDERS sequences {}", saved + 1)));
    assert!(!page.contains("Problems with the artifacts"));
    assert_eq!(artifact(&run, "commands/app-shop.log"), output);
}

#[test]
fn application_follows_a_failover_and_loses_its_own_stream() {
    if let Some(url) = std::env::var_os(rust_app::URL) {
        return rust_app::run(url.to_str().unwrap());
    }
    let command = rust_worker();
    let steps = [
        WORK,
        "backup = { stream = 'ORDERS', as = 'nightly' }",
        WORK,
        "kill_all = {}",
        "fail_over = {}",
        "restore = { backup = 'nightly' }",
    ];
    let rest =
        "[cluster]\nnodes = 3\n[recovery_cluster]\nnodes = 1\n[expect]\nlost = 'after-backup'";
    let run = run(
        &Lifeboat::new(),
        &scenario(&command, "", "", &steps, rest),
        10,
    );
    let findings = findings(&run);
    assert_eq!(findings.len(), 1, "{run}");
    assert!(
        findings[0].starts_with("app-lost: app shop: stream AUDIT lacks"),
        "{run}"
    );
    let app = &run["apps"][0];
    assert_eq!(app["is_complete"], true, "{app}");
    assert!(app["consumed_again_seconds"].is_f64(), "{app}");
    let ranges = app["lost_ranges"].as_array().unwrap().iter();
    let ranges: Vec<_> = ranges
        .map(|one| json!([one["stream"], one["is_allowed"]]))
        .collect();
    assert_eq!(ranges, [json!(["AUDIT", false]), json!(["ORDERS", true])]);
}

#[test]
fn script_restores_a_stream_that_only_the_application_creates() {
    let steps = [
        WORK,
        "exec = { command = 'lifeboat backup account b', backup = 'b' }",
        WORK,
        "stop_app = { app = 'shop' }",
        "kill = { node = 'n1', wipe = true }",
        "start = { node = 'n1' }",
        "exec = { command = 'lifeboat restore account b', restores = 'b' }",
        "start_app = { app = 'shop' }",
    ];
    let rest = format!("{ALONE}\n[expect]\nlost = 'after-backup'");
    let text = scenario(&rust_worker(), "", "", &steps, &rest);
    let run = run(&Lifeboat::new(), &text, 0);
    let ranges = run["apps"][0]["lost_ranges"].as_array().unwrap();
    assert!(ranges.iter().any(|one| one["stream"] == "AUDIT"), "{run}");
}

#[test]
fn lab_stops_and_starts_an_application_and_the_workload() {
    let lifeboat = Lifeboat::new();
    let queue = "external_consumers = ['worker']\nconfig = { retention = 'workqueue' }";
    let rest = "[cluster]\nnodes = 1\n[expect]\nlost = 'nothing'";
    let file = lifeboat.scenario(
        "lab.toml",
        &scenario(&worker("resumes"), "", queue, &[], rest),
    );
    let lab = |line: &str| lifeboat.call(&line.split(' ').collect::<Vec<_>>());
    let _up = lifeboat
        .call(&["lab", "up", "--scenario", &file])
        .expect_code(0);
    let codes = [
        "lab wait-app shop --published 60 --received 200",
        "lab stop-workload",
        "lab stop-app shop",
        "lab run 500ms",
        "lab start-app shop",
        "lab start-workload",
        "lab wait-app shop --received 100",
    ]
    .map(|line| lab(line).code);
    let down = lab("lab down").expect_code(0);
    assert_eq!(codes, [Some(0); 7]);
    assert!(
        down.stdout.contains("app shop\n  lost: nothing\n"),
        "{}",
        down.stdout
    );
    let pattern = lifeboat.home.path().join("**/history.jsonl");
    let history = glob::glob(pattern.to_str().unwrap())
        .unwrap()
        .next()
        .unwrap()
        .unwrap();
    let events = events(&json!({ "artifacts": history.parent() }));
    let is_end_of =
        |step, event: &Value| event["event"] == "step-finished" && event["number"] == step;
    let stopped = events.iter().skip_while(|event| !is_end_of(3, event));
    let (stopped, later): (Vec<_>, Vec<_>) = {
        let all: Vec<_> = stopped.collect();
        let end = all.iter().position(|event| is_end_of(4, event)).unwrap();
        (all[..end].to_vec(), all[end..].to_vec())
    };
    let is_published = |event: &&Value| event["event"] == "publish-started";
    assert!(!stopped.iter().any(is_published) && later.iter().any(is_published));
    let is_started = |event: &&&Value| event["what"].get("started").is_some();
    assert_eq!(later.iter().filter(is_started).count(), 1);
}

#[test]
fn application_that_exits_or_is_not_recorded_does_not_pass() {
    let rest = "[cluster]\nnodes = 1\n[expect]\nlost = 'nothing'";
    // `waits` ends the app once the steps have begun, and the second step waits for that.
    let waits = format!(
        "{} & until [ -e go ]; do sleep 0.1; done; echo broken; exit 0",
        worker("resumes")
    );
    let garbage = format!(
        "python3 -c \"import os, socket; socket.create_connection(('127.0.0.1', \
         os.environ['NATS_URL'].split(':')[-1])).sendall(b'GET /\\n')\"; {}",
        worker("resumes")
    );
    let exit = [
        WORK,
        "exec = { command = 'touch go' }",
        "wait_app = { app = 'shop', published = 1000000 }",
    ];
    for (command, app, steps, code, expected) in [
        (
            &*waits,
            "",
            &exit[..],
            10,
            "app-exited: app shop: it was not stopped, but ended with exit status: 0",
        ),
        ("no-such-program", "", &[WORK], 11, "no-such-program"),
        (
            "sleep 600",
            "within = '1s'",
            &[WORK],
            11,
            "did not connect to $NATS_URL",
        ),
        (&garbage, "", &[WORK, WORK], 11, "could not be followed"),
    ] {
        let run = run(
            &Lifeboat::new(),
            &scenario(command, app, "", steps, rest),
            code,
        );
        assert!(findings(&run).join("\n").contains(expected), "{run}");
    }
}

#[test]
fn check_lists_the_commands_and_rejects_invalid_apps() {
    let lifeboat = Lifeboat::new();
    let check = |command, app, step| {
        let text = scenario(command, app, "", &[step], "[expect]\nlost = 'nothing'");
        lifeboat.call(&["drill", "check", &lifeboat.scenario("app.toml", &text)])
    };
    let listed = check("touch ran", "", WORK).expect_code(0).stdout;
    assert!(listed.contains("app shop: touch ran"), "{listed}");
    assert!(!lifeboat.home.path().join("ran").exists());
    for (command, app, step, expected) in [
        (" ", "", WORK, "expected a shell command"),
        (
            "a",
            "[[app]]\nname = 'shop'\ncommand = 'b'",
            WORK,
            "duplicate app",
        ),
        (
            "a",
            "",
            "stop_app = { app = 'shob' }",
            "did you mean `shop`",
        ),
        ("a", "", "wait_app = { app = 'shop' }", "add `published`"),
    ] {
        let error = check(command, app, step).expect_code(2).stderr;
        assert!(
            error.contains(expected) && error.contains("app.toml:"),
            "{error}"
        );
    }
}

//! Drills and labs with applications: their reports, steps and errors. `verdicts` judges what they lose.

mod logins;
pub(crate) mod rust_app;

use std::fs;

use serde_json::{Value, json};

use crate::support::{Lifeboat, expect_valid};

const WORKER: &str = "python3 -m lifeboat_tests.apps.worker resumes";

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

fn restore_drill() -> String {
    let steps = [
        WORK,
        "backup = { stream = 'ORDERS', as = 'nightly' }",
        WORK,
        "kill = { node = 'n1', wipe = true }",
        "start = { node = 'n1' }",
        "restore = { backup = 'nightly' }",
    ];
    let rest = format!("{ALONE}\n[expect]\nlost = 'after-backup'");
    scenario(WORKER, "", "", &steps, &rest)
}

#[test]
fn corrected_application_passes_and_its_losses_are_reported() {
    let lifeboat = Lifeboat::new();
    let run = run(&lifeboat, &restore_drill(), 0);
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
#[ignore = "slow"]
fn lab_stops_and_starts_an_application_and_the_workload() {
    let lifeboat = Lifeboat::new();
    let queue = "external_consumers = ['worker']\nconfig = { retention = 'workqueue' }";
    let rest = "[cluster]\nnodes = 1\n[expect]\nlost = 'nothing'";
    let file = lifeboat.scenario("lab.toml", &scenario(WORKER, "", queue, &[], rest));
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
fn check_lists_the_commands_and_rejects_invalid_apps() {
    let lifeboat = Lifeboat::new();
    let check = |command, app, step| {
        let text = scenario(command, app, "", &[step], "[expect]\nlost = 'nothing'");
        lifeboat.call(&["drill", "check", &lifeboat.scenario("app.toml", &text)])
    };
    let listed = check("touch ran", "", WORK).expect_code(0).stdout;
    assert!(listed.contains("app shop: touch …"), "{listed}");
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

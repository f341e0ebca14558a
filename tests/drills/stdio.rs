//! The protocol of `lab up --stdio`.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::process::{Child, ChildStdout, Stdio};
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::cli::leaks::processes_of;
use crate::support::{Lifeboat, entries, expect_valid};

struct Lab {
    lifeboat: Lifeboat,
    process: Child,
    responses: Option<Lines<BufReader<ChildStdout>>>,
}

fn start_request() -> Value {
    let orders = json!({ "name": "ORDERS", "subjects": ["orders.>"], "replicas": null });
    let scenario = json!({ "cluster": { "nodes": 1 }, "stream": [orders] });
    json!({ "request": "start", "protocol": 1, "name": "Test/one node", "scenario": scenario })
}

fn step(step: &Value) -> Value {
    json!({ "request": "step", "step": step })
}

impl Lab {
    fn spawn() -> Self {
        let lifeboat = Lifeboat::new();
        let mut command = lifeboat.command(&["lab", "up", "--stdio"]);
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let responses = Some(BufReader::new(process.stdout.take().unwrap()).lines());
        Self {
            lifeboat,
            process,
            responses,
        }
    }

    fn started() -> Self {
        let mut lab = Self::spawn();
        assert_eq!(lab.request(&start_request())["response"], "started");
        lab
    }

    fn send(&mut self, line: impl AsRef<[u8]>) {
        let input = self.process.stdin.as_mut().unwrap();
        input.write_all(&[line.as_ref(), b"\n"].concat()).unwrap();
    }

    fn receive(&mut self) -> Value {
        let line = self.responses.as_mut().unwrap().next().unwrap();
        serde_json::from_str(&line.unwrap()).unwrap()
    }

    fn request(&mut self, request: &Value) -> Value {
        self.send(request.to_string());
        self.receive()
    }

    #[track_caller]
    fn expect_error(&mut self, kind: &str, text: &str) {
        let response = self.receive();
        assert_eq!(response["kind"], kind, "{response}");
        assert!(
            response["message"].as_str().unwrap().contains(text),
            "{response}"
        );
    }

    /// Waits for the exit without closing the input. No server may be left then. Returns the exit code.
    async fn exit(&mut self) -> i32 {
        let process = std::cell::RefCell::new(&mut self.process);
        let status = until(Duration::from_secs(60), || async {
            let status = process.borrow_mut().try_wait().unwrap();
            status.map_or(Probe::Pending(String::from("it runs")), Probe::Ready)
        });
        let status = status.await.unwrap();
        assert_eq!(processes_of(self.lifeboat.scratch.path()), [""; 0]);
        assert_eq!(self.lifeboat.leftovers(), [""; 0]);
        status.code().unwrap()
    }

    fn files(&self) -> Vec<String> {
        entries(self.lifeboat.home.path())
    }
}

#[tokio::test]
async fn invalid_lines_get_an_error_and_the_lab_still_starts() {
    let mut lab = Lab::spawn();
    let start = |fields: &str| format!(r#"{{"request":"start","protocol":1,{fields}}}"#);
    for (line, kind, text) in [
        ("kill n1", "invalid", "invalid request"),
        ("[]", "invalid", "invalid request"),
        (&"x".repeat(3 << 20), "invalid", "1 MiB"),
        (
            r#"{"request":"stop"}"#,
            "invalid",
            "expected one of `start`",
        ),
        (r#"{"request":"finish"}"#, "invalid", "no drill has started"),
        (
            r#"{"request":"start"}"#,
            "invalid",
            "missing field `protocol`",
        ),
        (
            r#"{"request":"start","protocol":2,"new":1}"#,
            "unsupported",
            "has protocol 1, not 2",
        ),
        (&start(r#""nodes":1"#), "invalid", "unknown field `nodes`"),
        (
            &start(r#""scenario":{"cluster":{"nodes":"3"}}"#),
            "invalid",
            r#"at `nodes = "3"`"#,
        ),
        (
            &start(r#""file":"r3-no-spar""#),
            "invalid",
            "did you mean `r3-no-spare`",
        ),
        (
            &start(r#""file":"a.toml","scenario":{"about":"x"}"#),
            "invalid",
            "into a.toml: about",
        ),
        (
            &start(r#""server_binary":"missing""#),
            "not-started",
            "missing",
        ),
    ] {
        lab.send(line);
        lab.expect_error(kind, text);
    }
    lab.send(b"\xff\xfe");
    lab.expect_error("invalid", "invalid request");

    let started = lab.request(&start_request());
    assert_eq!(
        (&started["protocol"], &started["recorded"]),
        (&1.into(), &true.into())
    );
    drop(lab.process.stdin.take());
    assert_eq!(lab.exit().await, 11);
}

#[tokio::test]
async fn invalid_requests_get_an_error_and_the_drill_still_passes() {
    let mut lab = Lab::started();
    for (request, kind, text) in [
        (start_request(), "invalid", "has started already"),
        (step(&json!({})), "invalid", "needs one key"),
        (
            step(&json!({ "kil": {} })),
            "invalid",
            "did you mean `kill`",
        ),
        (
            step(&json!({ "kill": { "node": "leader of ORDER" } })),
            "invalid",
            "did you mean `ORDERS`",
        ),
        (
            json!({ "request": "find", "node": "n7" }),
            "step-not-run",
            "no such node",
        ),
        (
            json!({ "request": "next" }),
            "invalid",
            "no step of the scenario is left",
        ),
    ] {
        lab.send(request.to_string());
        lab.expect_error(kind, text);
    }
    lab.request(&step(
        &json!({ "publish": { "stream": "ORDERS", "messages": 3 } }),
    ));
    let status = lab.request(&json!({ "request": "status" }));
    assert_eq!(
        status["streams"][0]["replicas"][0]["messages"], 3,
        "{status}"
    );

    let finished = lab.request(&json!({ "request": "finish" }));
    assert_eq!(finished["passed"], true, "{finished}");
    assert_eq!(finished["run"]["scenario"], "Test-one-node");
    expect_valid("runs", &json!({ "runs": [finished["run"]] }));
    assert_eq!(lab.exit().await, 0);
    assert_eq!(lab.files(), [""; 0]);
}

#[tokio::test]
async fn requests_that_end_with_finish_run_after_the_end_of_the_input() {
    let mut lab = Lab::spawn();
    lab.send(format!("\u{feff}{}\r\n", start_request()));
    lab.send(step(&json!({ "exec": { "command": "exit 3" } })).to_string());
    lab.send(r#"{"request":"finish"}"#);
    drop(lab.process.stdin.take());
    assert_eq!(lab.receive()["response"], "started");
    lab.expect_error("step-failed", "exit 3");
    assert_eq!(lab.receive()["run"]["result"], "fail");
    assert_eq!(lab.exit().await, 10);
    assert_eq!(lab.files(), ["lifeboat-runs"]);
}

#[rstest::rstest]
#[tokio::test]
async fn a_closed_input_ends_and_removes_everything(
    #[values("starting", "idle", "step", "finish")] moment: &str,
) {
    let mut lab = if moment == "starting" {
        Lab::spawn()
    } else {
        Lab::started()
    };
    match moment {
        "starting" => lab.send(start_request().to_string()),
        "idle" => {}
        _ => lab.send(step(&json!({ "run": "10m" })).to_string()),
    }
    if moment == "finish" {
        // A killed test closes the output too.
        lab.send(r#"{"request":"finish"}"#);
        lab.responses = None;
    }
    drop(lab.process.stdin.take());
    assert_eq!(lab.exit().await, 11);
    assert_eq!(lab.files(), [""; 0]);
}

#[tokio::test]
async fn sigterm_keeps_the_logs() {
    let mut lab = Lab::started();
    kill_process(Pid::from_child(&lab.process), Signal::TERM).unwrap();
    assert_eq!(lab.exit().await, 130);
    let logs = lab
        .lifeboat
        .home
        .path()
        .join("lifeboat-runs/*/nodes/n1/server.log");
    assert_eq!(glob::glob(logs.to_str().unwrap()).unwrap().count(), 1);
}

mod needs_root {
    use std::os::unix::process::CommandExt as _;
    use std::process::Command;

    use super::{Lab, start_request};

    const NOBODY: u32 = 65534;
    const CLIENT: &str = r#"exec 3<>"/dev/tcp/$0"; printf 'CONNECT {"verbose":false}\r\nPING\r\n' >&3; timeout 30 head -n 2 <&3"#;

    #[tokio::test]
    async fn other_users_need_the_password_of_the_address() {
        let mut lab = Lab::spawn();
        let started = lab.request(&start_request());
        let (_, address) = started["url"].as_str().unwrap().split_once('@').unwrap();
        for (user, response) in [(0, "PONG"), (NOBODY, "Authorization Violation")] {
            let mut client = Command::new("bash");
            client
                .args(["-c", CLIENT, &address.replace(':', "/")])
                .uid(user);
            let output = String::from_utf8(client.output().unwrap().stdout).unwrap();
            assert!(output.contains(response), "{output}");
        }
        drop(lab.process.stdin.take());
        assert_eq!(lab.exit().await, 11);
    }
}

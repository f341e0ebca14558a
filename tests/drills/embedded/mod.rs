//! Drills and restore tests as the tests of other projects run them.

mod hidden;
mod service;
mod typed;

use std::time::Duration;

use async_nats::ConnectOptions;
use lifeboat_check::model::{FindingKind, TestResult};
use lifeboat_drill::{Drill, RestoreTest};
use tokio::net::TcpStream;

const SCENARIO: &str = "name = 'embedded'\nguarantee = 'restore-r1'\nabout = 'A test.'\ncluster = { nodes = 1 }\n\
    workload = { rate = 0 }\n[[stream]]\nname = 'ORDERS'\nsubjects = ['orders.>']\nconsumers = ['billing']\n\
    [expect]\nlost = 'nothing'\n";
const PUBLISH: &str = "publish = { stream = 'ORDERS', messages = 100 }";

fn with_steps(steps: &[&str]) -> Drill {
    let steps: Vec<_> = steps
        .iter()
        .map(|step| ["[[step]]\n", step, "\n"].concat())
        .collect();
    Drill::parse(&[SCENARIO, &steps.concat()].concat()).unwrap()
}

#[tokio::test]
async fn own_code_runs_between_steps_and_a_loss_prints_its_findings() {
    let artifacts = tempfile::tempdir().unwrap();
    let drill = with_steps(&[PUBLISH, "kill_all = {}", "start_all = {}"]);
    let mut drill = drill.artifacts(artifacts.path()).start().await.unwrap();
    drill.next_step().await.unwrap();
    let invalid = drill.step("kill = { node = 'n7' }").await.unwrap_err();
    assert!(
        invalid.to_string().contains("unknown node `n7`"),
        "{invalid}"
    );

    let access = drill.access();
    assert!(!format!("{access:?}").contains(&access.password));
    let login = ConnectOptions::with_user_and_password(access.user, access.password);
    let client = login.connect(access.urls).await.unwrap();
    let purge = client.request("$JS.API.STREAM.PURGE.ORDERS", r#"{"keep":60}"#.into());
    purge.await.unwrap();

    let result = drill.finish().await.unwrap();
    assert_eq!(result.result(), TestResult::Fail);
    assert_eq!(
        (result.metrics().acknowledged, result.metrics().lost),
        (100, 40)
    );
    assert_eq!(result.findings()[0].kind, FindingKind::LostPrefix);
    let error = format!("{:?}", result.ensure_passed().unwrap_err());
    // The order of the acknowledgements decides whether the 40 are one finding.
    assert!(error.contains("ORDERS: no replica stores"), "{error}");
    let history = std::fs::read_to_string(result.artifacts().join("history.jsonl")).unwrap();
    assert_eq!(history.matches("step-finished").count(), 3);
}

#[tokio::test]
async fn the_backup_of_a_drill_gets_a_restore_test() {
    let directory = tempfile::tempdir().unwrap();
    let backup = directory.path().join("nightly");
    let program = env!("CARGO_BIN_EXE_lifeboat");
    let command = format!("'{program}' backup account '{}'", backup.display());
    let steps = format!("[[step]]\n{PUBLISH}\n[[step]]\nexec = {{ command = {command:?} }}");
    let drill = Drill::parse(&format!("confine = false\n{SCENARIO}{steps}")).unwrap();
    let result = drill.artifacts(directory.path()).run().await.unwrap();
    result.ensure_passed().unwrap();

    let test = RestoreTest::of(&backup).artifacts(directory.path());
    let result = test.clone().run().await.unwrap();
    result.ensure_passed().unwrap();
    assert_eq!(
        Vec::from_iter(result.streams()),
        [("ORDERS", TestResult::Pass)]
    );
    let old = test.max_age(Duration::from_millis(1)).run().await.unwrap();
    let error = old.ensure_passed().unwrap_err().to_string();
    assert!(error.contains("fresh"), "{error}");
}

#[tokio::test]
async fn a_dropped_drill_stops_its_servers() {
    let artifacts = tempfile::tempdir().unwrap();
    let drill = with_steps(&[]).artifacts(artifacts.path());
    let error = drill.clone().run().await.unwrap_err();
    assert!(error.to_string().contains("a drill needs steps"), "{error}");
    let drill = drill.start().await.unwrap();
    let url = drill.access().urls.remove(0);
    let address = url.trim_start_matches("nats://");
    TcpStream::connect(address).await.unwrap();
    drop(drill);
    TcpStream::connect(address).await.unwrap_err();
}

//! Steps with scripts that declare no backup, or that work on the stores of nodes.

use serde_json::Value;

use crate::support::Lifeboat;

/// Runs steps on one node without a workload.
#[track_caller]
fn run(steps: &[&str], code: i32) -> Value {
    let text = format!(
        "name = 'script'\nguarantee = 'restore-r1'\nabout = 'A runbook.'\ncluster = {{ nodes = 1 }}\n\
         stream = [{{ name = 'ORDERS', subjects = ['orders.>'], consumers = ['billing'] }}]\n\
         workload = {{ rate = 0 }}\nexpect = {{ lost = 'after-backup' }}\n[[step]]\n{}",
        steps.join("\n[[step]]\n")
    );
    let lifeboat = Lifeboat::new();
    let file = lifeboat.scenario("script.toml", &text);
    let called = lifeboat.call(&["drill", "run", &file, "--json", "--no-progress"]);
    called.expect_code(code).json()["runs"][0].take()
}

const SAVED: &str = "publish = { stream = 'ORDERS', messages = 200 }";
const LATER: &str = "publish = { stream = 'ORDERS', messages = 20 }";
const DISK_LOST: &str = "kill_all = { wipe = true }";
const START: &str = "start_all = {}";

#[rstest::rstest]
#[case::restored("lifeboat restore account $LIFEBOAT_WORK/b", 0, 20)]
#[case::not_restored("true", 10, 220)]
fn advisories_replace_the_labels(#[case] restore: &str, #[case] code: i32, #[case] lost: u64) {
    let backup = "exec = { command = 'lifeboat backup account $LIFEBOAT_WORK/b' }";
    let restore = format!("exec = {{ command = '{restore}' }}");
    let run = run(&[SAVED, backup, LATER, DISK_LOST, START, &restore], code);
    assert_eq!(run["lost"], lost, "{run}");
}

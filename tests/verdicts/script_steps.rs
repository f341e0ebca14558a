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

const PACK: &str = r#"exec = { command = 'tar -C "$LIFEBOAT_STORE_DIR" -cf "$LIFEBOAT_WORK/b.tar" .', store = 'n1', backup = 'b' }"#;

#[rstest::rstest]
#[case::right("", "")]
#[case::wrong_directory("--strip-components 3", "lost-suffix")]
#[case::without_consumers("--exclude obs", "consumer-missing")]
fn a_runbook_with_tar_is_judged(#[case] options: &str, #[case] finding: &str) {
    let unpack = format!(
        r#"exec = {{ command = 'tar -C "$LIFEBOAT_STORE_DIR_VICTIM" {options} -xf "$LIFEBOAT_WORK/b.tar"', store = 'victim', restores = 'b' }}"#
    );
    let lose = "kill = { node = 'n1', wipe = true, as = 'victim' }";
    let stop = "stop = { node = 'n1' }";
    let steps = [SAVED, stop, PACK, START, LATER, lose, &unpack, START];
    let run = run(&steps, if finding.is_empty() { 0 } else { 10 });
    assert!(run["findings"].to_string().contains(finding), "{run}");
    assert!(run["lost"].as_u64() >= Some(20), "{run}");
}

#[test]
fn a_snapshot_of_a_paused_node_replaces_its_store() {
    let steps = [
        SAVED,
        "pause = { node = 'n1' }",
        "exec = { command = 'cp -R $LIFEBOAT_STORE_DIR $LIFEBOAT_WORK/b', store = 'n1', backup = 'b' }",
        "resume = { node = 'n1' }",
        LATER,
        "kill_all = {}",
        "exec = { command = 'rm -r $LIFEBOAT_STORE_DIR && mv $LIFEBOAT_WORK/b $LIFEBOAT_STORE_DIR', store = 'n1', restores = 'b' }",
        START,
    ];
    assert_eq!(run(&steps, 0)["lost"], 20);
}

#[test]
fn a_script_gets_no_store_of_a_running_node() {
    let run = run(&[SAVED, PACK], 11);
    let findings = run["findings"].to_string();
    assert!(findings.contains("n1 is running; add `stop`"), "{run}");
}

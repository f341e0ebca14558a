//! Drills with several accounts, with and without an operator.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{run, run_passing};
use crate::support::Lifeboat;

/// Both accounts use the same subjects, and ALL has an upstream in each of them.
const SCENARIO: &str = r#"
name = "accounts"
guarantee = "account-restore"
about = "Two accounts lose their server."
cluster = { nodes = 1, account = "A", operator = OPERATOR, encrypted = true }
workload = { rate = 100 }
expect = { lost = "after-backup", min_acknowledged = 10 }
stream = [
  { name = "ORDERS", subjects = ["s.>"], consumers = ["c"] },
  { name = "BILLS", account = "B", subjects = ["s.>"], consumers = ["c"] },
  { name = "COPY", account = "B", mirror = "ORDERS" },
  { name = "ALL", account = "B", sources = ["ORDERS", "BILLS"], consumers = [{ name = "c", max_deliver = 50 }] },
]
step = [
  { publish = { stream = "ORDERS", messages = 50 } },
  { publish = { stream = "BILLS", messages = 50 } },
  BACKUP,
  { run = "300ms" },
  { kill_all = { wipe = true } },
  { start_all = {} },
  RESTORE,
  { publish = { stream = "ORDERS", messages = 800 } },
  { run = "500ms" },
]
"#;
const LOGINS: &str = "--sys-context lifeboat-system --context A --context B";
const BACKUP: &str = "{ backup_system = { as = 'b' } }";

fn drill(
    lifeboat: &Lifeboat,
    has_operator: bool,
    [backup, restore]: [&str; 2],
    code: i32,
) -> Value {
    let text = SCENARIO
        .replace("OPERATOR", &has_operator.to_string())
        .replace("BACKUP", backup)
        .replace("RESTORE", restore);
    run(lifeboat, &lifeboat.scenario("accounts", &text), code)
}

fn exec(label: &str, command: &str) -> String {
    format!(
        "{{ exec = {{ {label} = 'b', command = 'set -e; cd \"$LIFEBOAT_WORK\"; {command}' }} }}"
    )
}

#[track_caller]
fn expect_failure(run: &Value, kind: &str, stream: &str) {
    let mut findings = run["findings"].as_array().unwrap().iter();
    let fits = |one: &Value| {
        one["kind"] == kind && one["result"] == "fail" && one.to_string().contains(stream)
    };
    assert!(findings.any(fits), "no {kind} of {stream}: {run}");
}

#[test]
fn steps_restore_all_accounts() {
    let steps = [BACKUP, "{ restore_system = { backup = 'b' } }"];
    assert_eq!(drill(&Lifeboat::new(), false, steps, 0)["result"], "pass");
}

#[test]
fn mirror_of_a_bucket_with_few_keys_passes() {
    let text = r#"
name = "bucket"
guarantee = "account-restore"
about = "A bucket has a mirror in another account."
cluster = { nodes = 1 }
expect = { lost = "nothing" }
stream = [
  { name = "KV_FLAGS", subjects = ["$KV.FLAGS.>"], keys = 5, config = { max_msgs_per_subject = 1 } },
  { name = "COPY", account = "B", mirror = "KV_FLAGS" },
]
step = [{ publish = { stream = "KV_FLAGS", messages = 200 } }]
"#;
    let lifeboat = Lifeboat::new();
    let run = run(&lifeboat, &lifeboat.scenario("bucket", text), 0);
    assert_eq!(run["result"], "pass");
}

#[test]
fn scripts_restore_the_accounts_of_an_operator_and_log_no_seed() {
    let backup = format!("cat \"$NATS_CREDS\"; lifeboat backup system b {LOGINS}");
    let restore = exec("restores", &format!("lifeboat restore system b {LOGINS}"));
    let lifeboat = Lifeboat::new();
    let run = drill(&lifeboat, true, [&exec("backup", &backup), &restore], 0);
    assert_eq!(run["result"], "pass");
    let log = Path::new(run["artifacts"].as_str().unwrap()).join("commands/exec-1.log");
    assert!(
        fs::read_to_string(log)
            .unwrap()
            .contains("SEED-----\n***\n")
    );
}

#[test]
fn account_that_is_left_out_fails_the_drill() {
    let restore = exec(
        "restores",
        "lifeboat restore account \"$LIFEBOAT_BACKUP_B/A\"",
    );
    let run = drill(&Lifeboat::new(), false, [BACKUP, &restore], 10);
    expect_failure(&run, "replica-count", "BILLS");
}

#[test]
fn copies_ahead_of_their_upstream_in_another_account_fail_the_drill() {
    let [backup, restore] = ["backup", "restore"].map(|verb| {
        format!("lifeboat {verb} account a; sleep 1; lifeboat {verb} account b --context B")
    });
    let steps = [exec("backup", &backup), exec("restores", &restore)];
    let run = drill(&Lifeboat::new(), false, [&steps[0], &steps[1]], 10);
    expect_failure(&run, "mirror-behind", "COPY");
    expect_failure(&run, "mirror-behind", "ALL");
}

#[test]
fn catalog_restores_a_lost_resolver() {
    let lifeboat = Lifeboat::new();
    let run = run(&lifeboat, "system-resolver-lost", 0);
    assert_eq!((&run["result"], &run["lost"]), (&"pass".into(), &0.into()));
    let history = Path::new(run["artifacts"].as_str().unwrap()).join("history.jsonl");
    assert!(
        fs::read_to_string(history)
            .unwrap()
            .contains("pushed the JWT of account SHOP")
    );
}

#[test]
fn catalog_restores_a_lost_system() {
    run_passing("system-cluster-lost");
}

#[test]
fn catalog_removes_dead_members() {
    run_passing("system-dead-members");
}

/// A pull outlasts its server by more than a second. Its messages must not count as delivered after the restore.
#[test]
fn deliveries_from_before_a_quick_restore_are_not_altered() {
    let lifeboat = Lifeboat::new();
    let text = r#"
name = "quick"
guarantee = "account-restore"
about = "A stream copies messages again that its consumer has received."
cluster = { nodes = 1 }
workload = { rate = 100 }
expect = { lost = "after-backup", min_acknowledged = 10 }
stream = [
  { name = "ORDERS", subjects = ["s.>"] },
  { name = "ALL", sources = ["ORDERS"], consumers = ["c"] },
]
step = [
  { publish = { stream = "ORDERS", messages = 20 } },
  { backup = { stream = "ALL", as = "copy" } },
  { run = "200ms" },
  { backup = { stream = "ORDERS", as = "upstream" } },
  { kill_all = { wipe = true } },
  { start_all = {} },
  { restore = { backup = "upstream" } },
  { restore = { backup = "copy" } },
  { run = "1s" },
]
"#;
    assert_eq!(
        run(&lifeboat, &lifeboat.scenario("quick", text), 0)["altered"],
        0
    );
}

//! Drills with several accounts and an operator.

use std::fs;
use std::path::Path;

use super::{run, run_passing};
use crate::support::Lifeboat;

/// Both accounts use the same subjects, and ALL has an upstream in each of them.
const SCENARIO: &str = r#"
name = "accounts"
guarantee = "account-restore"
about = "Two accounts lose their server."
confine.write = ["."]
cluster = { nodes = 1, account = "A", operator = true, encrypted = true }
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
  { exec = { backup = "b", command = 'cat "$NATS_CREDS" && lifeboat backup system b --sys-context lifeboat-system --context A --context B' } },
  { run = "300ms" },
  { kill_all = { wipe = true } },
  { start_all = {} },
  { exec = { restores = "b", command = 'lifeboat restore system b --sys-context lifeboat-system --context A --context B' } },
  { publish = { stream = "ORDERS", messages = 800 } },
  { run = "500ms" },
]
"#;

#[test]
#[ignore = "slow"]
fn scripts_restore_the_accounts_of_an_operator_and_log_no_seed() {
    let lifeboat = Lifeboat::new();
    let run = run(&lifeboat, &lifeboat.scenario("accounts", SCENARIO), 0);
    assert_eq!(run["result"], "pass");
    let log = Path::new(run["artifacts"].as_str().unwrap()).join("commands/exec-1.log");
    assert!(
        fs::read_to_string(log)
            .unwrap()
            .contains("SEED-----\n***\n")
    );
}

#[test]
#[ignore = "slow"]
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
#[ignore = "slow"]
fn catalog_restores_a_lost_system() {
    run_passing("system-cluster-lost");
}

#[test]
#[ignore = "slow"]
fn catalog_removes_dead_members() {
    run_passing("system-dead-members");
}

#[test]
#[ignore = "slow"]
fn catalog_restores_into_another_account() {
    run_passing("r3-restored-into-other-account");
}

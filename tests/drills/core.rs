//! The seven core drills. `tests/run --all` repeats them in containers.

use serde_json::Value;

use super::{run, run_passing};
use crate::support::Lifeboat;

#[test]
fn replica_of_a_lost_follower_is_replaced() {
    let run = run_passing("r3-follower-replaced");
    assert_eq!(run["lost"], 0);
    assert!(run["recovery_seconds"].as_f64().is_some());
}

#[test]
fn replica_of_a_lost_leader_is_replaced() {
    let run = run_passing("r3-leader-replaced");
    assert_eq!(run["lost"], 0);
    assert!(run["recovery_seconds"].as_f64().is_some());
}

#[test]
fn replica_is_not_replaced_before_its_node_is_removed() {
    let run = run_passing("r3-not-removed");
    assert_eq!(run["lost"], 0);
    assert_eq!(run["recovery_seconds"], Value::Null);
}

#[test]
fn replica_is_replaced_when_a_spare_node_joins() {
    let run = run_passing("r3-no-spare");
    assert_eq!(run["lost"], 0);
    assert!(run["recovery_seconds"].as_f64().unwrap() > 10.0);
}

#[test]
fn partitioned_leader_is_succeeded_without_loss() {
    let run = run_passing("r3-leader-cut-off");
    assert_eq!(run["lost"], 0);
    assert!(run["recovery_seconds"].as_f64().unwrap() > 10.0);
}

#[test]
fn single_replica_is_restored_from_a_backup() {
    let run = run_passing("r1-restored-from-backup");
    let recovery_point = run["recovery_point_messages"].as_u64();
    assert!(recovery_point.unwrap() >= 500, "{run}");
    assert!(run["recovery_seconds"].as_f64().is_some());
}

#[test]
fn single_replica_without_a_backup_is_lost() {
    // Its result can be a known failure, so it is not checked here.
    let run = run(&Lifeboat::new(), "r1-without-backup", 0);
    assert!(run["lost"].as_u64().unwrap() >= 2000, "{run}");
    assert_eq!(run["recovery_seconds"], Value::Null);
}

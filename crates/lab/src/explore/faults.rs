//! The steps of a drill that can cause a defect.

use std::collections::BTreeSet;

use lifeboat_drill::internal::steps::Step;

/// Steps that don't cause a defect, but let it show.
pub(super) const SUPPORTING_STEPS: [&str; 20] = [
    "stop_workload",
    "start_workload",
    "publish",
    "run",
    "wait_replicas",
    "wait_leader_change",
    "recover",
    "start",
    "start_all",
    "resume",
    "heal",
    "free_disk",
    "repair_disk",
    "sync_disk",
    "name_node",
    "name_replicas",
    "copy_disk",
    "expect_rejection",
    "expect_no_replacement",
    "wait_unavailable",
];
/// The name of the most frequent fault.
const KILL: &str = "kill";

/// Returns what can cause a defect, in order. How nodes stop, and how many, makes no difference here.
pub(super) fn faults(steps: &[Step]) -> Vec<String> {
    let steps = steps.iter();
    let faults = steps.filter(|step| !SUPPORTING_STEPS.contains(&step.fault().as_str()));
    let faults = faults.flat_map(|step| match step.name() {
        "kill_all" | "stop" | "lame_duck" => vec![String::from(KILL)],
        // They cause the defects of a kill, too.
        "power_off" | "fail_disk" => vec![step.fault(), String::from(KILL)],
        _ => vec![step.fault()],
    });
    faults.collect()
}

/// Whether a drill with these faults has all faults of another one, in the same order.
pub(super) fn has_in_order(faults: &[String], others: &[String]) -> bool {
    let mut faults = faults.iter();
    others
        .iter()
        .all(|other| faults.any(|fault| fault == other))
}

/// Returns the kinds of faults that distinguish a defect from others. Most of them need a stopped node, too.
pub(super) fn essential_faults(faults: &[String]) -> BTreeSet<String> {
    let mut faults = BTreeSet::from_iter(faults.iter().cloned());
    if faults.len() > 1 {
        faults.remove(KILL);
    }
    faults
}

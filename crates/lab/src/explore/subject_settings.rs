//! Settings of a random drill of subjects: retention, limits, workers, and a copy with filters.

use fastrand::Rng;
use serde_json::{Value, json};

use super::settings::{BUSY_RATE, Setting, Table};
use lifeboat_spec::internal::{ClusterPlan, SubjectPlan, merge};

/// Draws settings that fit together, and records in the plan what they allow.
pub(super) fn draw_subject_settings(random: &mut Rng, plan: &mut SubjectPlan) -> Vec<Setting> {
    let mut settings = Vec::new();
    let mut add = |table, fields| settings.push(Setting { table, fields });
    let queue = random
        .choice([None, None, None, Some("interest"), Some("workqueue")])
        .flatten();
    plan.is_work_queue = queue == Some("workqueue");
    plan.allows_rollups = random.u8(..3) == 0;
    if let Some(policy) = queue {
        add(Table::Config, json!({ "retention": policy }));
        if let Some((name, fields)) = plan.add_consumer(None) {
            let mut consumer = json!({ "name": name });
            merge(&mut consumer, fields);
            add(Table::Stream, json!({ "consumers": [consumer] }));
        }
        if random.bool() {
            add(Table::Workload, json!({ "reject": 20 }));
        }
    } else if random.u8(..3) == 0 {
        add(Table::Copy, draw_copy(random, plan));
    }
    if plan.allows_rollups {
        add(Table::Config, json!({ "allow_rollup_hdrs": true }));
    }
    let limit = random.choice([
        json!({ "max_msgs": 50 }),
        json!({ "max_msgs_per_subject": 1 }),
        json!({ "max_msgs_per_subject": 3 }),
    ]);
    if let Some(limit) = limit.filter(|_| random.u8(..3) == 0) {
        add(Table::Config, limit);
    }
    if random.u8(..6) == 0 {
        add(Table::Config, json!({ "first_seq": 10 }));
    }
    // A small limit of the size gives blocks of 32 kB, so that few messages fill several.
    if random.bool() {
        add(Table::Config, json!({ "max_bytes": 120_000 }));
    } else {
        add(Table::Workload, json!({ "size": "64B" }));
    }
    if random.u8(..8) == 0 {
        add(Table::Workload, json!({ "rate": BUSY_RATE }));
    }
    settings
}

/// Returns the fields of a mirror, or of a stream with sources.
fn draw_copy(random: &mut Rng, plan: &mut SubjectPlan) -> Value {
    let (mut filtered, mut transforms) = (Vec::new(), Vec::new());
    for filter in plan.filters(random.usize(1..=3), &[]) {
        filtered.push(json!({ "name": ClusterPlan::STREAM, "filter_subject": filter }));
        transforms.push(json!({ "src": filter, "dest": renamed(&filter) }));
    }
    let transformed = json!({ "name": ClusterPlan::STREAM, "subject_transforms": transforms });
    let mut copy = match random.u8(..4) {
        0 => json!({ "mirror": filtered[0] }),
        1 => json!({ "mirror": transformed }),
        // Each source has its own pace, so a rollup of one would remove newer messages of the others.
        2 if !plan.allows_rollups => json!({ "sources": filtered }),
        _ => json!({ "sources": [transformed] }),
    };
    if plan.allows_rollups {
        copy["config"] = json!({ "allow_rollup_hdrs": true });
    }
    copy
}

/// Returns the destination that puts `copy.` before the subjects of a filter.
fn renamed(filter: &str) -> String {
    let mut destination = format!("copy.{filter}");
    for number in 1..=filter.matches('*').count() {
        destination = destination.replacen('*', &format!("{{{{wildcard({number})}}}}"), 1);
    }
    destination
}

//! Settings of a random drill of subjects: retention, limits, workers, and a copy with filters.

use fastrand::Rng;

use super::settings::{BUSY_WORKLOAD, Setting, Table};
use crate::spec::{ClusterPlan, SubjectPlan};

const ROLLUPS: &str = "allow_rollup_hdrs = true";

/// Draws settings that fit together, and records in the plan what they allow.
pub(super) fn draw_subject_settings(random: &mut Rng, plan: &mut SubjectPlan) -> Vec<Setting> {
    let mut settings = Vec::new();
    let mut add = |table, line: &str| {
        settings.push(Setting {
            table,
            line: line.to_owned(),
        })
    };
    let queue = random
        .choice([None, None, None, Some("interest"), Some("workqueue")])
        .flatten();
    plan.is_work_queue = queue == Some("workqueue");
    plan.allows_rollups = random.u8(..3) == 0;
    if let Some(policy) = queue {
        add(Table::Config, &format!("retention = {policy:?}"));
        if let Some((name, fields)) = plan.add_consumer(None) {
            add(
                Table::Stream,
                &format!("consumers = [{{ name = {name:?}, {fields} }}]"),
            );
        }
        if random.bool() {
            add(Table::Workload, "reject = 20");
        }
    } else if random.u8(..3) == 0 {
        add(Table::Copy, &draw_copy(random, plan));
    }
    if plan.allows_rollups {
        add(Table::Config, ROLLUPS);
    }
    let limit = random.choice([
        "max_msgs = 50",
        "max_msgs_per_subject = 1",
        "max_msgs_per_subject = 3",
    ]);
    if let Some(limit) = limit.filter(|_| random.u8(..3) == 0) {
        add(Table::Config, limit);
    }
    if random.u8(..6) == 0 {
        add(Table::Config, "first_seq = 10");
    }
    // A small limit of the size gives blocks of 32 kB, so that few messages fill several.
    match random.bool() {
        true => add(Table::Config, "max_bytes = 120_000"),
        false => add(Table::Workload, r#"size = "64B""#),
    }
    if random.u8(..8) == 0 {
        add(Table::Workload, BUSY_WORKLOAD);
    }
    settings
}

/// Returns the fields of a mirror, or of a stream with sources.
fn draw_copy(random: &mut Rng, plan: &mut SubjectPlan) -> String {
    let name = format!("name = {:?}", ClusterPlan::STREAM);
    let filters = plan.filters(random.usize(1..=3), &[]);
    let filtered = Vec::from_iter(
        filters
            .iter()
            .map(|filter| format!("{{ {name}, filter_subject = {filter:?} }}")),
    );
    let transforms = Vec::from_iter(
        filters
            .iter()
            .map(|filter| format!("{{ src = {filter:?}, dest = {:?} }}", renamed(filter))),
    );
    let transformed = format!(
        "{{ {name}, subject_transforms = [{}] }}",
        transforms.join(", ")
    );
    let origin = match random.u8(..4) {
        0 => format!("mirror = {}", filtered[0]),
        1 => format!("mirror = {transformed}"),
        // Each source has its own pace, so a rollup of one would remove newer messages of the others.
        2 if !plan.allows_rollups => format!("sources = [{}]", filtered.join(", ")),
        _ => format!("sources = [{transformed}]"),
    };
    match plan.allows_rollups {
        true => format!("{origin}\nconfig = {{ {ROLLUPS} }}"),
        false => origin,
    }
}

/// Returns the destination that puts `copy.` before the subjects of a filter.
fn renamed(filter: &str) -> String {
    let mut destination = format!("copy.{filter}");
    for number in 1..=filter.matches('*').count() {
        destination = destination.replacen('*', &format!("{{{{wildcard({number})}}}}"), 1);
    }
    destination
}

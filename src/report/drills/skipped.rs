//! Words the drills that did not run, for all reports.

use std::collections::BTreeSet;

use lifeboat_lab::internal::matrix::SkippedDrill;
use lifeboat_model::internal::count;

/// Returns the end of a line of counts, such as `; 2 drills skipped`, or an empty text.
pub(crate) fn skipped_count(skipped: &[SkippedDrill]) -> String {
    let names: BTreeSet<_> = skipped.iter().map(|drill| &drill.scenario).collect();
    match names.len() {
        0 => String::new(),
        drills => format!("; {} skipped", count(drills as u64, "drill")),
    }
}

/// Returns a line for each drill and reason, with all its server versions.
pub(crate) fn skipped_lines(skipped: &[SkippedDrill]) -> Vec<String> {
    let groups = skipped.chunk_by(|a, b| {
        a.scenario == b.scenario && a.reason == b.reason && a.allowed == b.allowed
    });
    groups.filter_map(line).collect()
}

fn line(group: &[SkippedDrill]) -> Option<String> {
    let SkippedDrill {
        scenario,
        reason,
        allowed,
        ..
    } = group.first()?;
    let servers: Vec<_> = group
        .iter()
        .filter_map(|drill| drill.server.as_deref())
        .collect();
    let on = if servers.is_empty() { "" } else { " on " };
    let remark = if *allowed { " (allowed)" } else { "" };
    Some(format!(
        "{scenario}{on}{}: skipped{remark}, {reason}",
        servers.join(", ")
    ))
}

/// Returns the labels of a drill's metric.
pub(crate) fn skipped_labels(drill: &SkippedDrill) -> Vec<(&'static str, String)> {
    vec![
        ("drill", drill.scenario.clone()),
        ("server", drill.server.clone().unwrap_or_default()),
        ("allowed", drill.allowed.to_string()),
    ]
}

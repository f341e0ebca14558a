//! Checks the cluster that a drill leaves: each server is healthy, and has the streams and consumers that it should have.
//!
//! These checks run last. What an earlier failure may explain is only mentioned, so that one cause stays one failure.

use crate::checker::draft::Draft;
use crate::checker::finding::{FindingKind, Part};
use crate::checker::index::HistoryIndex;
use crate::history::GroupName;
use crate::model::TestResult;

pub(super) fn check(index: &HistoryIndex<'_>, report: &mut Draft) {
    let Some(state) = index.final_cluster else {
        return;
    };
    for (group, shortfall) in state.missing_replicas() {
        report_group(
            group,
            &shortfall.to_string(),
            index.allows_unhealthy,
            report,
        );
    }
    if index.has_lasting_disagreement {
        for disagreement in state.disagreements() {
            report_group(
                &disagreement.leader.group,
                &disagreement.to_string(),
                index.allows_unhealthy,
                report,
            );
        }
    }

    let has_failed = report
        .findings
        .iter()
        .any(|finding| finding.result == TestResult::Fail);
    let is_excused = index.allows_unhealthy || has_failed || !state.has_every_quorum();
    for (node, reason) in &state.unhealthy {
        let text = format!("the server on {node} is unhealthy at the end: {reason}");
        match is_excused {
            true => report.drill().mention(FindingKind::Unusable, &text),
            false => report.drill().fail(FindingKind::Unusable, &text),
        }
    }
    for (node, error) in state.silent.iter().filter(|_| !index.allows_unhealthy) {
        report
            .drill()
            .not_checked(&format!("the health of {node} is unknown: {error}"));
    }
}

fn report_group(group: &GroupName, text: &str, allows_unhealthy: bool, report: &mut Draft) {
    let stream = Part::Stream(group.stream.clone());
    let part = group.consumer.as_ref().map_or_else(
        || stream.clone(),
        |name| Part::consumer(&group.stream, name),
    );
    let failures = report
        .findings
        .iter()
        .filter(|finding| finding.result == TestResult::Fail);
    let has_failed = failures
        .flat_map(|finding| &finding.parts)
        .any(|failed| *failed == stream || *failed == part);

    if allows_unhealthy || has_failed {
        report.about(part).mention(FindingKind::ReplicaCount, text);
    } else {
        report.about(part).fail(FindingKind::ReplicaCount, text);
    }
}

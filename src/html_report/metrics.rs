//! The metrics of a run, and how they differ from those of its history, which is checked again.

use maud::{Html, html};

use super::artifacts::RunArtifacts;
use super::document::metric;
use super::format::{number, optional_seconds};
use super::losses;
use crate::checker::{CheckReport, FindingKind, Metrics, RecoveryMetrics};
use crate::drill::rules;
use lifeboat_check::model::TestResult;

/// Renders the metrics of a run as tiles. Its evicted messages include the `consumed` ones.
pub(super) fn section(report: &CheckReport, recovery: RecoveryMetrics, consumed: u64) -> Html {
    let metrics = &Metrics {
        evicted: report.metrics.evicted.saturating_sub(consumed),
        ..report.metrics.clone()
    };
    let is_loss_expected = report.result == TestResult::Pass && metrics.lost > 0;
    let lost = match metrics.unread_streams {
        0 => number(metrics.lost),
        _ => String::from("?"),
    };
    // A metric is bad only if a check failed because of it: the scenario may expect losses, for example.
    let has_failed = |kinds: &[FindingKind]| {
        let mut findings = report.findings.iter();
        findings.any(|finding| finding.result == TestResult::Fail && kinds.contains(&finding.kind))
    };
    let is_slow = has_failed(&[FindingKind::TooSlow]);
    html! {
        section id="metrics" {
            h2 { "Metrics" }
            dl .metrics .main {
                (metric(if is_loss_expected { "Lost as expected" } else { "Lost messages" }, &lost, has_failed(&losses::LOST)))
                (metric("Recovery time", &optional_seconds(metrics.recovery_seconds), is_slow))
                (metric("Write outage", &optional_seconds(metrics.write_outage_seconds), is_slow))
            }
            dl .metrics {
                (metric("Acknowledged", &number(metrics.acknowledged), false))
                (metric("Rejected", &number(metrics.rejected), false))
                (metric("Unknown", &number(metrics.unknown), false))
                @if metrics.lost > 0 {
                    (metric("Recovery point", &optional_seconds(recovery.recovery_point_seconds), false))
                    (metric("Destroyed during the recovery", &number(recovery.destroyed_in_recovery), false))
                }
                @if recovery.foreign_messages > 0 {
                    (metric("From other clients", &number(recovery.foreign_messages), false))
                }
                @for (region, seconds) in &metrics.write_outage_by_region {
                    (metric(&format!("Write outage in {region}"), &optional_seconds(Some(*seconds)), false))
                }
                @if consumed > 0 { (metric("Consumed", &number(consumed), false)) }
                @for (name, count, kinds) in rare_metrics(metrics) {
                    @if count > 0 { (metric(name, &number(count), has_failed(kinds))) }
                }
            }
        }
    }
}

/// Returns metrics that are zero in most runs, with the findings that make them bad.
fn rare_metrics(metrics: &Metrics) -> [(&'static str, u64, &'static [FindingKind]); 9] {
    [
        ("Removed by operators", metrics.removed, &[]),
        ("Evicted by limits", metrics.evicted, &[]),
        ("On mirrors only", metrics.ahead, &[]),
        (
            "Missing on mirrors",
            metrics.behind,
            &[FindingKind::MirrorBehind],
        ),
        ("Duplicated", metrics.duplicated, &[FindingKind::Duplicated]),
        ("Reordered", metrics.reordered, &[FindingKind::Reordered]),
        ("Altered", metrics.altered, &[FindingKind::Altered]),
        ("Unexpected", metrics.unexpected, &[FindingKind::Unexpected]),
        (
            "Redelivered",
            metrics.redelivered,
            &[FindingKind::Redelivered],
        ),
    ]
}

/// Returns a sentence for every value in which the stored result differs from the history.
pub(super) fn differences(run: &RunArtifacts) -> Vec<String> {
    let (Some(record), Some(scenario)) = (&run.record, &run.scenario) else {
        return Vec::new();
    };
    let mut checked = run.history.check(&rules(scenario)).report;
    // Earlier releases, whose results have no coverage, ended the recovery time by other rules.
    if record.coverage.is_empty() {
        checked.metrics.recovery_seconds = record.report.metrics.recovery_seconds;
    }
    let pairs = values(&record.report).into_iter().zip(values(&checked));
    pairs
        .filter(|(stored, checked)| stored != checked)
        .map(|((name, stored), (_, checked))| {
            format!("{name} is {stored} in result.json, but {checked} in the history")
        })
        .collect()
}

/// Formats a time in microseconds. Smaller differences are rounding errors of the JSON file.
fn time(seconds: Option<f64>) -> String {
    let microseconds = |seconds: f64| format!("{} s", (seconds * 1e6).round() / 1e6);
    seconds.map_or_else(|| String::from("none"), microseconds)
}

/// Returns the names and the texts of all values.
fn values(report: &CheckReport) -> Vec<(String, String)> {
    let metrics = &report.metrics;
    let common = [
        ("result", report.result.to_string()),
        ("acknowledged", metrics.acknowledged.to_string()),
        ("rejected", metrics.rejected.to_string()),
        ("unknown", metrics.unknown.to_string()),
        ("lost", metrics.lost.to_string()),
        ("recovery time", time(metrics.recovery_seconds)),
        ("write outage", time(metrics.write_outage_seconds)),
    ];
    let common = common.map(|(name, value)| (name.to_owned(), value));
    let rare =
        rare_metrics(metrics).map(|(name, count, _)| (name.to_lowercase(), count.to_string()));
    common.into_iter().chain(rare).collect()
}

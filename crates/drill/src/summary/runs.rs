//! Formats runs as text: a table, the findings, and the paths of the artifacts.

use comfy_table::{CellAlignment, ColumnConstraint, Table};

use super::coverage::worst_first;
use super::text_table;
use crate::checker::{Run, RunRecord};
use crate::model::{FindingKind, TestResult, quote_path};
use lifeboat_archive::model::count;

/// The number of findings that are shown for each run. The artifacts contain all of them.
const MAX_FINDINGS: usize = 8;

/// Findings that explain others, and so come first: a failed restore script causes a loss in every stream.
const CAUSES: [FindingKind; 4] = [
    FindingKind::ServerPanicked,
    FindingKind::ServerHung,
    FindingKind::StepFailed,
    FindingKind::NotRun,
];

/// Columns that are hidden if all their values are 0.
const OPTIONAL_COLUMNS: [&str; 2] = ["dup", "altered"];
/// Columns whose text can be wrapped.
const WRAPPED_COLUMNS: [&str; 2] = ["drill", "result"];

/// The runtime of a drill of a Helm release.
pub const KUBERNETES: &str = "kubernetes";

/// Says what a run in this runtime does not show.
pub fn port_forward_note(runtime: &str) -> Option<&'static str> {
    (runtime == KUBERNETES).then_some(
        "Clients came through a port-forward to each pod. It bypasses the Service and readiness, and its reconnects lengthen outages.",
    )
}

/// Summarizes a run in one line.
pub fn headline(run: &RunRecord) -> String {
    let metrics = &run.report.metrics;
    let mut parts = vec![
        format!("{}: {} acknowledged", result(run), metrics.acknowledged),
        format!("{} lost", lost(run)),
    ];
    if metrics.ahead > 0 {
        parts.push(format!("{} only on mirrors", metrics.ahead));
    }
    if metrics.behind > 0 {
        // After a promotion, they are only on the disks of the lost region.
        parts.push(format!("{} missing on mirrors", metrics.behind));
    }
    if let Some(seconds) = metrics.recovery_seconds {
        parts.push(format!("recovered in {}", seconds_text(seconds)));
    }
    parts.join(", ")
}

/// Formats runs with their findings, some more lines, and the artifacts.
pub fn runs_text(runs: &[Run], remarks: &[String]) -> String {
    [results_text(runs, remarks), artifacts(runs)].join("\n\n")
}

/// Like [`runs_text`], without the paths of the artifacts.
pub fn results_text(runs: &[Run], remarks: &[String]) -> String {
    let mut parts = vec![runs_table(runs).to_string()];
    parts.extend(runs.iter().filter_map(findings));
    let is_alone = runs.len() == 1;
    parts.extend((runs.iter()).filter_map(|run| super::coverage::paragraph(run, is_alone)));
    parts.extend(runs.iter().filter_map(regional_outages));
    parts.extend(runs.iter().filter_map(recovery_point));
    parts.extend(runs.iter().flat_map(super::apps::paragraphs));
    parts.extend(runs.iter().filter_map(super::delivery::paragraph));
    parts.extend(
        runs.iter()
            .find_map(|run| port_forward_note(&run.runtime))
            .map(str::to_owned),
    );
    parts.extend(Some(remarks.join("\n")).filter(|text| !text.is_empty()));
    parts.push(counts(runs));
    parts.join("\n\n")
}

/// The name of a column, its values, and whether they are numbers.
type Column<'a> = (&'static str, &'a dyn Fn(&Run) -> String, bool);

/// Creates a table with a row for each run. It fits into 80 columns, so rarely used columns are hidden.
pub fn runs_table(runs: &[Run]) -> Table {
    let time = |seconds: Option<f64>| seconds.map_or_else(|| String::from("-"), seconds_text);
    let metrics = |run: &Run| run.report.metrics.clone();
    let columns: [Column<'_>; 9] = [
        ("drill", &|run| run.scenario.clone(), false),
        ("server", &Run::versions, false),
        ("result", &|run| result(run), false),
        ("acked", &|run| metrics(run).acknowledged.to_string(), true),
        ("lost", &|run| lost_cell(run), true),
        ("dup", &|run| metrics(run).duplicated.to_string(), true),
        ("altered", &|run| metrics(run).altered.to_string(), true),
        (
            "outage",
            &|run| time(metrics(run).write_outage_seconds),
            true,
        ),
        ("recovery", &|run| time(metrics(run).recovery_seconds), true),
    ];
    let is_shown = |(name, value, _): &Column<'_>| {
        !OPTIONAL_COLUMNS.contains(name) || runs.iter().any(|run| value(run) != "0")
    };
    let columns: Vec<_> = columns.iter().filter(|column| is_shown(column)).collect();
    let mut table = text_table();
    table.set_header(columns.iter().map(|(name, ..)| *name));
    for run in runs {
        table.add_row(columns.iter().map(|(_, value, _)| value(run)));
    }
    for (column, (name, _, is_number)) in table.column_iter_mut().zip(&columns) {
        column.set_padding((0, 2));
        if *is_number {
            column.set_cell_alignment(CellAlignment::Right);
        }
        if !WRAPPED_COLUMNS.contains(name) {
            column.set_constraint(ColumnConstraint::ContentWidth);
        }
    }
    if let Some(last) = table.column_iter_mut().last() {
        last.set_padding((0, 0));
    }
    table
}

/// Returns the number of lost messages, or `?` if it is unknown.
fn lost(run: &RunRecord) -> String {
    let metrics = &run.report.metrics;
    if metrics.unread_streams > 0 {
        String::from("?")
    } else {
        metrics.lost.to_string()
    }
}

/// A drill that has passed has lost only what its scenario expects.
fn lost_cell(run: &RunRecord) -> String {
    if run.result() == TestResult::Pass && run.report.metrics.lost > 0 {
        format!("{} expected", lost(run))
    } else {
        lost(run)
    }
}

/// Returns the result, with a remark if it is unexpected or a known failure.
fn result(run: &RunRecord) -> String {
    let result = run.result();
    match (&run.expected.because, run.is_as_expected()) {
        (Some(_), true) if result != TestResult::Pass => format!("{result} (known)"),
        (_, true) => result.to_string(),
        (_, false) if run.objection().is_some() => format!("{result}, not excused"),
        (_, false) => format!("{result}, expected {}", run.expected.result),
    }
}

/// A finding that passes only mentions something.
pub fn finding_label(result: TestResult) -> &'static str {
    match result {
        TestResult::Pass => "note",
        TestResult::Fail | TestResult::Inconclusive => result.name(),
    }
}

/// Returns the known failure and the findings of a run.
fn findings(run: &Run) -> Option<String> {
    let mut findings = Vec::from_iter(&run.report.findings);
    findings.sort_by_key(|finding| (worst_first(finding.result), !CAUSES.contains(&finding.kind)));
    // A known failure that happens only in some runs does not matter for a run that passed.
    let has_passed = run.result() == TestResult::Pass && run.is_as_expected();
    let known = run.expected.cause().filter(|_| !has_passed);
    if findings.is_empty() && known.is_none() {
        return None;
    }
    let mut lines = vec![format!("{} on {}:", run.scenario, run.versions())];
    lines.extend(known.map(|because| format!("  known failure: {because}")));
    lines.extend(run.objection().map(|text| format!("  not excused: {text}")));
    if let Some(cause) = &run.details.cause {
        lines.push(format!("  cause: {}", cause.headline()));
        lines.extend(cause.evidence().iter().map(|line| format!("    {line}")));
        lines.push(format!(
            "    output: {}",
            run.artifacts.join(&cause.log).display()
        ));
        lines.push(format!(
            "\n{} on {}: consequences",
            run.scenario,
            run.versions()
        ));
    }
    let shown = findings.iter().take(MAX_FINDINGS);
    lines.extend(
        shown.map(|finding| format!("  {}: {}", finding_label(finding.result), finding.text)),
    );
    if findings.len() > MAX_FINDINGS {
        lines.push(format!(
            "  … and {} more, which the HTML report lists",
            findings.len() - MAX_FINDINGS
        ));
    }
    Some(lines.join("\n"))
}

/// Returns the write outage for the clients of each region, if there are several.
fn regional_outages(run: &Run) -> Option<String> {
    let outages = &run.report.metrics.write_outage_by_region;
    let texts = outages.iter();
    let texts: Vec<_> = texts
        .map(|(region, seconds)| format!("{region} {}", seconds_text(*seconds)))
        .collect();
    let (name, server) = (&run.scenario, run.versions());
    (!texts.is_empty()).then(|| {
        format!(
            "{name} on {server}: write outage by region of the clients: {}",
            texts.join(", ")
        )
    })
}

/// Returns the recovery point if messages are lost, and the number of messages of other clients if there are some.
fn recovery_point(run: &Run) -> Option<String> {
    let metrics = run.details.recovery.as_ref()?;
    let destroyed = metrics.destroyed_in_recovery;
    let before = run.report.metrics.lost.saturating_sub(destroyed);
    let messages = |number| count(number, "message");
    let point = (before > 0).then(|| {
        let time = metrics.recovery_point_seconds.map(seconds_text);
        let point = time.map_or_else(
            || String::from("no recovery point"),
            |time| format!("recovery point {time}"),
        );
        format!("{point} ({} from before the fault)", messages(before))
    });
    let destroyed = (destroyed > 0).then(|| {
        format!(
            "{} acknowledged and then destroyed during the recovery",
            messages(destroyed)
        )
    });
    let foreign = (metrics.foreign_messages > 0).then(|| {
        format!(
            "{} of applications or other clients",
            messages(metrics.foreign_messages)
        )
    });
    let parts: Vec<_> = [point, destroyed, foreign].into_iter().flatten().collect();
    (!parts.is_empty()).then(|| {
        format!(
            "{} on {}: {}",
            run.scenario,
            run.versions(),
            parts.join("; ")
        )
    })
}

/// Counts the expected results and each kind of result.
pub fn counts(runs: &[Run]) -> String {
    let count = |result: TestResult| runs.iter().filter(|run| run.result() == result).count();
    let expected = runs.iter().filter(|run| run.is_as_expected()).count();
    format!(
        "{expected} of {} as expected: {} passed, {} failed, {} inconclusive",
        runs.len(),
        count(TestResult::Pass),
        count(TestResult::Fail),
        count(TestResult::Inconclusive)
    )
}

/// Returns the directories of all runs with unexpected results. If there are none, returns the parent directory of
/// all runs. The last line is the command that creates a report of the first unexpected run, or of the only one.
fn artifacts(runs: &[Run]) -> String {
    let unexpected = runs.iter().filter(|run| !run.is_as_expected());
    let mut lines: Vec<_> = unexpected
        .map(|run| format!("artifacts of {}: {}", run.scenario, run.artifacts.display()))
        .collect();
    let root = runs.first().and_then(|run| run.artifacts.parent());
    if let Some(root) = root.filter(|_| lines.is_empty()) {
        lines.push(format!("artifacts: {}", root.display()));
    }
    let only = (runs.len() == 1).then(|| &runs[0]);
    let reported = runs.iter().find(|run| !run.is_as_expected()).or(only);
    lines.extend(reported.map(|run| {
        format!(
            "HTML report: lifeboat report {}",
            quote_path(&run.artifacts)
        )
    }));
    lines.join("\n")
}

fn seconds_text(seconds: f64) -> String {
    format!("{seconds:.1} s")
}

//! Prints the results of `drill service`, and writes its reports.

use crate::command::Failure;
use crate::command::report_files::{ReportFiles, ReportTexts, write_atomically};
use crate::html_report::{HtmlReport, service_html};
use crate::matrix::{SkipCause, SkippedDrill};
use crate::report::{RunsReport, service as report};
use crate::service::{ServiceDrill, ServiceResults, Verdict};
use crate::ui;

pub(super) fn write(
    results: &ServiceResults,
    requested: ReportFiles,
    as_json: bool,
) -> Result<(), Failure> {
    let json = format!("{:#}", report::json(results));
    ui::print(&if as_json {
        json.clone()
    } else {
        ui::wrap_indented(&report::text(results))
    })?;

    let complete = results
        .rows
        .iter()
        .filter(|row| row.verdict() != Verdict::Missed);
    let runs = Vec::from_iter(complete.map(|row| row.run.clone()));
    let skipped = skipped_drills(results);
    let all_runs = RunsReport {
        runs: &runs,
        skipped: &skipped,
    };
    let files = [
        ("report.html", service_html(results)),
        ("report.md", report::markdown(results)),
        ("junit.xml", all_runs.junit()?),
        ("service.json", json + "\n"),
    ];
    for (name, text) in files {
        write_atomically(&results.directory.join(name), &text)?;
    }
    for row in results
        .rows
        .iter()
        .filter(|row| report::explain(row).is_some())
    {
        let page = HtmlReport::from_artifacts(&row.run.artifacts)?;
        write_atomically(&page.default_path, &page.html)?;
    }
    requested.write(|| ReportTexts {
        junit: all_runs.junit(),
        markdown: report::markdown(results),
        metrics: Some(all_runs.metrics()),
    })
}

fn skipped_drills(results: &ServiceResults) -> Vec<SkippedDrill> {
    let skip = |drill: ServiceDrill, reason: String| SkippedDrill {
        scenario: drill.name().to_owned(),
        server: results.rows.first().map(|row| row.run.server.clone()),
        cause: SkipCause::Machine,
        reason,
        allowed: !results.are_requested,
        planned_runs: 1,
    };
    let missed = results
        .rows
        .iter()
        .filter(|row| row.verdict() == Verdict::Missed);
    let missed = missed.map(|row| skip(row.drill, row.delivery.missed_faults.join("; ")));
    let untried = results
        .untried
        .iter()
        .map(|(drill, obstacle)| skip(*drill, obstacle.to_string()));
    missed.chain(untried).collect()
}

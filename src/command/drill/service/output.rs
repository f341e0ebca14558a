//! Prints the results of `drill service`, and writes its reports.

use crate::command::Failure;
use crate::command::report_files::{ReportFiles, ReportTexts, write_atomically};
use crate::html_report::{HtmlReport, service_html};
use crate::report::RunsReport;
use crate::report::drills::service as report;
use crate::report::drills::service::describe_obstacle;
use crate::ui;
use lifeboat_lab::internal::matrix::{SkipCause, SkippedDrill};
use lifeboat_lab::internal::service::ServiceResults;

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

    let runs = Vec::from_iter(results.rows.iter().map(|row| row.run.clone()));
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

/// A bypassed dependency makes the result unknown, so it is no allowed skip.
fn skipped_drills(results: &ServiceResults) -> Vec<SkippedDrill> {
    let skip = |name: &str, reason: String, allowed: bool| SkippedDrill {
        scenario: name.to_owned(),
        server: results.rows.first().map(|row| row.run.server.clone()),
        cause: SkipCause::Machine,
        reason,
        allowed,
        planned_runs: 1,
    };
    let untried = results.untried.iter();
    let untried = untried.map(|(drill, obstacle)| {
        skip(
            drill.name(),
            describe_obstacle(obstacle),
            !results.are_requested,
        )
    });
    let bypassed = results.bypassed.iter();
    let bypassed = bypassed.map(|name| {
        skip(
            &format!("calls to {name}"),
            report::describe_bypass(name),
            false,
        )
    });
    untried.chain(bypassed).collect()
}

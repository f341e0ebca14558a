//! The released functions for runs and matrices. They convert their arguments, and call the reports.

use std::fmt;

use super::matrix::MatrixReport;
use super::runs::RunsReport;
use crate::checker::{Details, Run, RunRecord};
use crate::matrix::Table;

/// These functions can return no error for a damaged `result.json`, so they report what the record has.
fn load(records: &[RunRecord]) -> Vec<Run> {
    let load = |record: &RunRecord| {
        Run::load(record.clone()).unwrap_or_else(|_| Run {
            record: record.clone(),
            details: Details::default(),
        })
    };
    records.iter().map(load).collect()
}

/// Formats runs with their findings and artifacts.
pub fn summary(runs: &[RunRecord]) -> String {
    RunsReport::of(&load(runs)).text()
}

/// Formats runs: the counts, the table, and the findings of runs with unexpected results.
pub fn runs_markdown(runs: &[RunRecord]) -> String {
    RunsReport::of(&load(runs)).markdown()
}

/// Creates a report with a suite for each server version and a test case for each run. An unexpected result is a
/// failure, or an error if it is inconclusive.
///
/// # Errors
/// Does not fail in practice, because the report is written to memory.
pub fn runs_as_junit(runs: &[RunRecord]) -> Result<String, quick_junit::SerializeError> {
    RunsReport::of(&load(runs)).junit()
}

/// Formats the last run of each drill on each server version.
///
/// # Errors
/// Does not fail in practice, because the text is written to memory.
pub fn runs_as_metrics(runs: &[RunRecord]) -> Result<String, fmt::Error> {
    RunsReport::of(&load(runs)).metrics()
}

/// Formats a matrix as text: the comparison if it has two versions, the table, the unexpected results, and the counts.
/// Changes since an earlier matrix are marked.
pub fn matrix_text(table: &Table, earlier: Option<&Table>) -> String {
    MatrixReport {
        table,
        earlier,
        skipped: &[],
    }
    .text()
}

/// Formats a matrix in Markdown, with the known failures.
pub fn matrix_markdown(table: &Table, earlier: Option<&Table>) -> String {
    MatrixReport {
        table,
        earlier,
        skipped: &[],
    }
    .markdown()
}

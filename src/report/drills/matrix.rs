//! Formats matrices as text and in Markdown.

use comfy_table::presets::NOTHING;
use comfy_table::{ContentArrangement, Table as TextTable};

use super::comparison::{comparison_markdown, comparison_text};
use super::markdown::{markdown_list, markdown_table};
use super::skipped::{skipped_count, skipped_lines};
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::matrix::{Cell, Change, KnownStatus, Row, SkippedDrill, Table};

/// Explains the marks in the cells.
const LEGEND: &str = "! unexpected result   k known failure   s known failure in some runs   ~ different results   - not run";

/// The report of a matrix.
#[derive(Debug, Clone, Copy)]
pub struct MatrixReport<'a> {
    pub(crate) table: &'a Table,
    /// The changes since this table are marked.
    pub(crate) earlier: Option<&'a Table>,
    pub(crate) skipped: &'a [SkippedDrill],
}

impl<'a> MatrixReport<'a> {
    /// Reports a table alone.
    pub fn of(table: &'a Table) -> Self {
        Self {
            table,
            earlier: None,
            skipped: &[],
        }
    }

    /// Formats the comparison of two versions, the table, the unexpected results and the counts.
    pub fn text(self) -> String {
        let Self {
            table,
            earlier,
            skipped,
        } = self;
        let mut text_table = text_table(table, earlier);
        text_table
            .load_style(NOTHING)
            .set_content_arrangement(ContentArrangement::Dynamic);
        let mut parts = comparison_text(table);
        parts.extend([text_table.to_string(), LEGEND.to_owned()]);
        let unexpected = unexpected_results(table);
        if !unexpected.is_empty() {
            parts.push(unexpected.join("\n"));
        }
        if !skipped.is_empty() {
            parts.push(skipped_lines(skipped).join("\n"));
        }
        parts.push(matrix_counts(table) + &skipped_count(skipped));
        parts.join("\n\n")
    }

    /// Formats the matrix in Markdown, with the known failures.
    pub fn markdown(self) -> String {
        let Self {
            table,
            earlier,
            skipped,
        } = self;
        let mut parts = comparison_markdown(table);
        parts.extend([
            markdown_table(&text_table(table, earlier)),
            format!(
                "{LEGEND}\n\n{}{}",
                matrix_counts(table),
                skipped_count(skipped)
            ),
        ]);
        let known: Vec<_> = table
            .cells()
            .filter_map(|(row, version, cell)| {
                let because = cell.expected.cause()?;
                Some(format!("{} on {version}: {because}", row.scenario))
            })
            .collect();
        let lists = [
            ("Skipped drills", skipped_lines(skipped)),
            ("Known failures", known),
            ("Unexpected results", unexpected_results(table)),
        ];
        for (title, lines) in lists {
            parts.extend(markdown_list(&lines).map(|list| format!("{title}:\n\n{list}")));
        }
        parts.join("\n\n")
    }
}

/// Creates a table with a row for each drill and a column for each server version.
fn text_table(table: &Table, earlier: Option<&Table>) -> TextTable {
    let mut text_table = TextTable::new();
    let versions = table.servers.iter().map(|server| server.version.clone());
    text_table.set_header(
        ["drill", "guarantee"]
            .map(str::to_owned)
            .into_iter()
            .chain(versions),
    );
    for row in &table.rows {
        let cells = table.servers.iter().map(|server| {
            let Some(cell) = row.cells.get(&server.version) else {
                return String::from("-");
            };
            let change = earlier.and_then(|earlier| {
                cell.change_since(earlier.cell(&row.scenario, &server.version))
            });
            cell_text(cell, change.as_ref())
        });
        let names = [row.scenario.clone(), row.guarantee.clone()];
        text_table.add_row(names.into_iter().chain(cells));
    }
    text_table
}

/// Formats a cell: the result, the recovery time, the lost messages, and the change since the earlier matrix.
fn cell_text(cell: &Cell, change: Option<&Change>) -> String {
    let mark = match (cell.is_as_expected(), cell.result(), cell.expected.result) {
        (true, _, TestResult::Pass) => "",
        (true, _, _) if cell.expected.sometimes => " s",
        (true, _, TestResult::Fail | TestResult::Inconclusive) => " k",
        (false, None, _) => " ~",
        (false, Some(_), _) => " !",
    };
    let result = match cell.result() {
        Some(result) => result.to_string(),
        None => format!("pass {}/{}", cell.passed, cell.runs),
    };
    let recovery = cell
        .recovery_seconds
        .map(|recovery| format!(" {} s", recovery.text(1, " to ")));
    let lost = cell
        .lost
        .filter(|lost| lost.max > 0.0)
        .map(|lost| format!(", lost {}", lost.text(0, " to ")));
    let change = change.map(|change| match change {
        Change::New => String::from(" (new)"),
        Change::Result(Some(earlier)) => format!(" (was {earlier})"),
        Change::Result(None) => String::from(" (was unstable)"),
        Change::Recovery(earlier) => format!(" (was {earlier:.1} s)"),
    });
    let status = KnownStatus::of(cell).map(|status| format!(", {status}"));
    let details = [recovery, lost, status, change].into_iter().flatten();
    format!("{result}{mark}{}", details.collect::<String>())
}

/// Describes all cells with unexpected results.
fn unexpected_results(table: &Table) -> Vec<String> {
    let cells = table.cells();
    let unexpected = cells.filter(|(_, _, cell)| !cell.is_as_expected());
    unexpected
        .map(|(row, version, cell)| describe(row, version, cell))
        .collect()
}

fn describe(row: &Row, version: &str, cell: &Cell) -> String {
    let results: Vec<_> = cell
        .results()
        .map(|(result, count)| format!("{result} {count} of {}", cell.runs))
        .collect();
    let reason = cell.reason.iter().map(|reason| format!(": {reason}"));
    let artifacts = cell.artifacts.iter();
    let artifacts = artifacts.map(|path| format!("; artifacts: {}", path.display()));
    let difference = match cell.objection() {
        Some(objection) => format!("not excused ({objection})"),
        None => format!("expected {}", cell.expected.result),
    };
    format!(
        "{} on {version}: {}, {difference}{}",
        row.scenario,
        results.join(", "),
        reason.chain(artifacts).collect::<String>()
    )
}

/// Counts the cells with expected results and each kind of result.
pub(crate) fn matrix_counts(table: &Table) -> String {
    let cells: Vec<_> = table.cells().collect();
    let count =
        |matches: fn(&Cell) -> bool| cells.iter().filter(|(_, _, cell)| matches(cell)).count();
    let runs = cells.iter().map(|(_, _, cell)| cell.runs);
    let runs = runs.fold(0, usize::saturating_add);
    format!(
        "{} of {} cells as expected ({runs} runs): {} passed, {} failed, {} inconclusive, {} with different results",
        count(Cell::is_as_expected),
        cells.len(),
        count(|cell| cell.result() == Some(TestResult::Pass)),
        count(|cell| cell.result() == Some(TestResult::Fail)),
        count(|cell| cell.result() == Some(TestResult::Inconclusive)),
        count(|cell| cell.result().is_none()),
    )
}

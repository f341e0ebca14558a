//! The report of a matrix: a summary of each server version, unexpected results, changes between versions, and
//! every drill with its runs.

use std::collections::BTreeSet;
use std::path::Path;

use maud::{Html, html};

use super::document::{Document, fact};
use super::format::{date, drill_id, optional_seconds, percent, pluralize};
use super::{matrix_cell, matrix_changes};
use crate::report::{matrix_counts, skipped_count, skipped_lines};
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::matrix::{Cell, Range, Row, SkippedDrill, Table};

/// Filters the drills.
const SCRIPT: &str = include_str!("matrix.js");

/// Renders the report.
pub(super) fn render(table: &Table, skipped: &[SkippedDrill], path: &Path) -> Html {
    let versions: Vec<_> = table
        .servers
        .iter()
        .map(|server| server.version.as_str())
        .collect();
    let title = format!("Lifeboat matrix: nats-server {}", versions.join(", "));
    let counts = matrix_counts(table) + &skipped_count(skipped);
    let body = html! {
        @if versions.len() == 2 { (matrix_changes::section(table)) }
        (versions_section(table))
        (unexpected_results(table))
        @if !skipped.is_empty() {
            section id="skipped" {
                h2 { "Skipped drills" }
                ul { @for line in skipped_lines(skipped) { li { (line) } } }
            }
        }
        @if versions.len() > 2 { (matrix_changes::section(table)) }
        (drills(table))
    };
    Document {
        title: &title,
        summary: &counts,
        head: head(table, &counts),
        body,
        script: Some(SCRIPT),
        source: Some(path),
    }
    .render()
}

fn head(table: &Table, counts: &str) -> Html {
    let runs = table.cells().flat_map(|(_, _, cell)| &cell.history);
    let times: BTreeSet<&str> = runs.map(|run| run.at.as_str()).collect();
    let (first, last) = (times.first(), times.last());
    html! {
        p .kind { "Lifeboat matrix" }
        h1 { (pluralize(table.rows.len(), "drill")) " on " (pluralize(table.servers.len(), "nats-server version")) }
        p .about { (counts) "." }
        dl .facts {
            @if let Some(first) = first { (fact("First run", &html! { (date(first)) })) }
            @if let Some(last) = last { (fact("Last run", &html! { (date(last)) })) }
        }
    }
}

fn versions_section(table: &Table) -> Html {
    html! {
        section id="versions" {
            h2 { "Server versions" }
            p .legend {
                span .key { i .pass {} "pass" } " "
                span .key { i .unknown {} "inconclusive or mixed" } " "
                span .key { i .rejected {} "fail" }
            }
            div .scroll {
                table .versions {
                    thead { tr {
                        th { "nats-server" } th { "Results" } th .right { "Pass" } th .right { "Fail" }
                        th .right { "Inconclusive" } th .right { "Mixed" } th .right { "Unexpected" }
                        th .right { "Known failures" } th .right { "Recovery time" } th .right { "Write outage" } th .right { "Runs" }
                    } }
                    tbody { @for server in &table.servers {
                        (version_row(table, &server.version))
                    } }
                }
            }
            p .muted {
                "Mixed: the result differs between runs. Known failures: drills that are expected to fail on this version, \
                 always or sometimes. Times are medians of each drill's median."
            }
        }
    }
}

fn version_row(table: &Table, version: &str) -> Html {
    let cells = table.rows.iter().filter_map(|row| row.cells.get(version));
    let cells: Vec<&Cell> = cells.collect();
    let count = |matches: fn(&Cell) -> bool| cells.iter().filter(|cell| matches(cell)).count();
    let passed = count(|cell| cell.result() == Some(TestResult::Pass));
    let failed = count(|cell| cell.result() == Some(TestResult::Fail));
    let inconclusive = count(|cell| cell.result() == Some(TestResult::Inconclusive));
    let mixed = count(|cell| cell.result().is_none());
    let unexpected = count(|cell| !cell.is_as_expected());
    let runs = cells.iter().map(|cell| cell.runs);
    let median = |range_of: fn(&Cell) -> Option<Range>| {
        let ranges = cells.iter().filter_map(|cell| range_of(cell));
        let medians = Range::new(ranges.map(|range| range.median));
        optional_seconds(medians.map(|range| range.median))
    };
    let width = |count: usize| format!("width:{:.2}%", percent(count, cells.len()));
    let label = format!("{passed} of {} pass, {failed} fail", cells.len());
    html! {
        tr {
            td .nowrap { b { (version) } }
            td {
                div .share role="img" aria-label=(label) {
                    span .pass style=(width(passed)) {}
                    span .inconclusive style=(width(inconclusive + mixed)) {}
                    span .fail style=(width(failed)) {}
                }
            }
            td .right .nowrap { (passed) " (" (format!("{:.0}", percent(passed, cells.len()))) " %)" }
            td .right { (failed) }
            td .right { (inconclusive) }
            td .right { (mixed) }
            td .right .bad[unexpected > 0] { (unexpected) }
            td .right { (count(|cell| cell.expected.because.is_some())) }
            td .right .nowrap { (median(|cell| cell.recovery_seconds)) }
            td .right .nowrap { (median(|cell| cell.write_outage_seconds)) }
            td .right { (runs.fold(0, usize::saturating_add)) }
        }
    }
}

fn unexpected_results(table: &Table) -> Html {
    let cells: Vec<_> = table
        .cells()
        .filter(|(_, _, cell)| !cell.is_as_expected())
        .collect();
    html! {
        section id="unexpected" {
            h2 { "Unexpected results" }
            @if cells.is_empty() { p { "None." } }
            ul .findings {
                @for (row, version, cell) in cells { (unexpected_result(row, version, cell)) }
            }
        }
    }
}

fn unexpected_result(row: &Row, version: &str, cell: &Cell) -> Html {
    let results = cell
        .results()
        .map(|(result, count)| format!("{result} in {count} of {}", pluralize(cell.runs, "run")));
    let results: Vec<_> = results.collect();
    let found: BTreeSet<&str> = cell
        .history
        .iter()
        .flat_map(|run| &run.failed_by)
        .map(|kind| kind.id())
        .collect();
    let found: Vec<_> = found.into_iter().collect();
    html! {
        li .fail[cell.failed > 0] {
            p .kind {
                a href=(format!("#{}", drill_id(&row.scenario))) { b { (row.scenario) } } " on " (version)
                " " span .muted {
                    (results.join(", ")) @if !found.is_empty() { " (" (found.join(", ")) ")" }
                    @if let Some(objection) = cell.objection() { "; not excused: " (objection) }
                    @else { "; expected " (cell.expected.result) }
                }
            }
            @if let Some(reason) = &cell.reason { p .detail { (reason) } }
            @if let Some(artifacts) = &cell.artifacts { p .muted { "Artifacts: " code { (artifacts.display()) } } }
        }
    }
}

fn drills(table: &Table) -> Html {
    html! {
        section id="drills" {
            h2 { "Drills" }
            p .muted .legend {
                "Plots show the recovery time of each run, oldest first, with one scale for each drill. "
                "● pass, ■ fail, ○ inconclusive, × not measured."
            }
            (filters(table))
            table .matrix {
                thead { tr {
                    th { "Drill" }
                    @for server in &table.servers { th { (server.version) } }
                } }
                @for row in &table.rows { (drill(table, row)) }
            }
        }
    }
}

/// Renders the filters, which the script makes visible.
fn filters(table: &Table) -> Html {
    let rows = table.rows.iter();
    let guarantees: BTreeSet<_> = rows.map(|row| row.guarantee.as_str()).collect();
    html! {
        form id="filters" hidden {
            label { "Name " input type="search" name="name" autocomplete="off"; }
            label { "Guarantee "
                select name="guarantee" { option value="" { "all" } @for guarantee in guarantees { option { (guarantee) } } }
            }
            label { "Result "
                select name="state" {
                    option value="" { "all" }
                    option value="unexpected" { "unexpected" }
                    option value="fail" { "fail" }
                    option value="inconclusive" { "inconclusive" }
                    option value="mixed" { "mixed" }
                    option value="lost" { "lost messages" }
                    option value="known" { "known failure" }
                }
            }
            label { "Version "
                select name="version" { option value="" { "any" } @for server in &table.servers { option { (server.version) } } }
            }
            output {}
        }
    }
}

fn drill(table: &Table, row: &Row) -> Html {
    let slowest = matrix_cell::slowest_recovery(row);
    html! {
        tbody id=(drill_id(&row.scenario)) data-name=(row.scenario) data-guarantee=(row.guarantee) {
            tr {
                th scope="row" {
                    span .name { (row.scenario) } " " span .muted { (row.guarantee) }
                }
                @for server in &table.servers {
                    @if let Some(cell) = row.cells.get(&server.version) {
                        td data-version=(server.version) data-state=(states(cell)) { (matrix_cell::cell(cell, slowest)) }
                    } @else {
                        td data-version=(server.version) { span .muted { "not run" } }
                    }
                }
            }
            tr .more {
                td colspan=(table.servers.len() + 1) {
                    details {
                        summary { span .muted { (row.about) } }
                        div .histories {
                            @for server in &table.servers {
                                @if let Some(cell) = row.cells.get(&server.version) {
                                    (matrix_cell::history(&server.version, cell))
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Returns the states by which a cell can be filtered.
fn states(cell: &Cell) -> String {
    let states = [
        ("unexpected", !cell.is_as_expected()),
        ("fail", cell.failed > 0),
        ("inconclusive", cell.inconclusive > 0),
        ("mixed", cell.result().is_none()),
        ("lost", cell.lost.is_some_and(|lost| lost.max > 0.0)),
        ("known", cell.expected.because.is_some()),
    ];
    let states = states.into_iter().filter(|(_, applies)| *applies);
    states.map(|(state, _)| state).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renders_an_empty_matrix() {
        let html = render(&Table::default(), &[], Path::new("matrix.json")).into_string();
        assert!(
            html.contains("0 drills on 0 nats-server versions"),
            "{html}"
        );
    }
}

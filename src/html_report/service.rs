//! The report of the drills of a service.

use maud::html;

use super::document::{Document, badge, table};
use super::story;
use crate::report::drills::service::{COLUMNS, TEXT_COLUMNS, answer, cells, explain, gaps};
use crate::report::drills::service_calls;
use lifeboat_lab::internal::service::{ServiceResults, Verdict};

pub(crate) fn service_html(results: &ServiceResults) -> String {
    let answer = answer(results);
    let is_number = |column: usize| column >= TEXT_COLUMNS;
    let header = html! { @for (column, name) in COLUMNS.iter().enumerate() { th .right[is_number(column)] { (name) } } };
    let rows = html! {
        @for row in &results.rows {
            tr {
                @for (column, cell) in cells(results, row).iter().enumerate() {
                    td .right[is_number(column)] .bad[row.verdict() == Verdict::Fail] { (cell) }
                }
            }
        }
    };
    let calls = results.calls();
    let call_header = html! { @for (column, name) in service_calls::header(&calls).iter().enumerate() { th .right[is_number(column)] { (name) } } };
    let call_rows = html! {
        @for row in service_calls::rows(&calls) {
            tr { @for (column, cell) in row.iter().enumerate() { td .right[is_number(column)] { (cell) } } }
        }
    };
    let document = Document {
        title: "Drills of a service",
        summary: &answer,
        head: html! {
            p .kind { "Lifeboat" }
            h1 { "Drills of a service" }
            p .result { (badge(results.result())) " " (answer) }
            p .detail {
                "The service has to do each order " (results.guarantee.to_string().replace('-', " ")) ". "
                a href="none.toml" { "The first drill" } " has its settings."
            }
        },
        body: html! {
            (table(&header, &rows))
            @for gap in gaps(results) { p .muted { (gap) } }
            @if !calls.rows.is_empty() {
                h2 { "Faults that hit each call" }
                (table(&call_header, &call_rows))
            }
            @for row in &results.rows {
                @if let Some(explanation) = explain(row) {
                    h2 { (row.drill.name()) }
                    p .detail { (explanation.cause) "." }
                    @if let Some(story) = explanation.story { (story::diagram(story)) }
                    @let run = row.run.artifacts.strip_prefix(&results.directory).unwrap_or(&row.run.artifacts).display();
                    p .muted {
                        "See the " a href={ (run) "/report.html" } { "report of this run" }
                        " and the " a href={ (run) "/commands/app-service.log" } { "output of the service" } "."
                    }
                }
            }
        },
        script: None,
        source: None,
    };
    document.render().into_string()
}

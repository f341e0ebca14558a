//! The report of the drills of a service.

use maud::html;

use super::document::{Document, badge, table};
use super::story;
use crate::report::service::{COLUMNS, answer, cells, explain, gaps};
use crate::service::{ServiceResults, Verdict};

pub(crate) fn service_html(results: &ServiceResults) -> String {
    let answer = answer(results);
    let is_number = |column: usize| column >= 2;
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
    let document = Document {
        title: "Drills of a service",
        summary: &answer,
        head: html! {
            p .kind { "Lifeboat" }
            h1 { "Drills of a service" }
            p .result { (badge(results.result())) " " (answer) }
        },
        body: html! {
            (table(&header, &rows))
            @for gap in gaps(results) { p .muted { (gap) } }
            @for row in &results.rows {
                @if let Some(explanation) = explain(row) {
                    h2 { (row.drill.name()) }
                    p .detail { (explanation.cause) "." }
                    @if let Some(story) = explanation.story { (story::diagram(story)) }
                    p .muted { "The report of this run and the output of the service are in " code { (row.run.artifacts.display()) } "." }
                }
            }
        },
        script: None,
        source: None,
    };
    document.render().into_string()
}

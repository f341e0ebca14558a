//! The applications of a drill.

use maud::{Html, html};

use super::document::table;
use super::format::{number, truncate};
use crate::checker::{AppMetrics, CheckOutput};
use crate::report::app_answers;
use lifeboat_drill::internal::summary::delivery_answers;

const MAX_RANGES: usize = 50;
const MAX_SUBJECT: usize = 120;

pub(super) fn section(checked: &CheckOutput) -> Html {
    let apps = &checked.apps;
    html! {
        @if !apps.is_empty() {
            section id="apps" {
                h2 { "Applications" }
                p .muted { "A disruption is a fault, a restore, a failover, or a restart of the application." }
                @for app in apps {
                    h3 { (app.name) }
                    (list(&app_answers(app)))
                    @if !app.lost_ranges.is_empty() { (lost_ranges(app)) }
                }
                @if let Some(delivery) = &checked.delivery {
                    h3 { "Delivery" }
                    (list(&delivery_answers(delivery)))
                }
            }
        }
    }
}

fn list(answers: &[(&str, String)]) -> Html {
    html! { ul { @for (topic, answer) in answers { li { b { (topic) } ": " (answer) } } } }
}

fn lost_ranges(app: &AppMetrics) -> Html {
    let header = html! {
        th { "Stream" } th .right { "Lost" } th .right { "Sequences" } th { "First subject" } th { "Expected" }
    };
    let rows = html! {
        @for range in app.lost_ranges.iter().take(MAX_RANGES) {
            tr {
                td { (range.stream) }
                td .right { (number(range.messages)) }
                td .right .nowrap { (range.first_sequence) " to " (range.last_sequence) }
                td { (truncate(&range.first_subject, MAX_SUBJECT)) }
                td .bad[!range.is_allowed] { @if range.is_allowed { "yes" } @else { "no" } }
            }
        }
    };
    html! {
        (table(&header, &rows))
        @if app.lost_ranges.len() > MAX_RANGES { p .muted { "result.json lists more ranges." } }
    }
}

//! The comparisons of each server version with the one before it.

use maud::{Html, html};

use super::format::{drill_id, pluralize};
use crate::report::comparison_counts;
use lifeboat_lab::internal::matrix::{ComparedDrill, Comparison, Table, Trend};

/// Renders the comparisons, the newest first.
pub(super) fn section(table: &Table) -> Html {
    let comparisons = Comparison::all(table);
    html! {
        @if !comparisons.is_empty() {
            section id="changes" {
                h2 { "Changes between versions" }
                @for comparison in comparisons.iter().rev() { (changes(comparison)) }
                p .muted {
                    "A difference counts if chance explains it with a probability of at most 1 % (Fisher's exact test). \
                     Drills are not compared if they ran on only one version, or were changed between their runs."
                }
            }
        }
    }
}

fn changes(comparison: &Comparison) -> Html {
    html! {
        h3 { (comparison.old) " → " (comparison.new) }
        p { (comparison_counts(comparison)) "." }
        @for (trend, name) in Trend::ALL {
            (list(name, matches!(trend, Trend::NewlyFailing | Trend::Worse), &comparison.with(trend)))
        }
    }
}

fn list(name: &str, is_open: bool, drills: &[&ComparedDrill]) -> Html {
    html! {
        @if !drills.is_empty() {
            details .log open[is_open] {
                summary { (name) ": " (pluralize(drills.len(), "drill")) }
                ul .changes { @for drill in drills {
                    li { a href=(format!("#{}", drill_id(&drill.scenario))) { (drill.scenario) } ": " (drill.detail) }
                } }
            }
        }
    }
}

//! The report of an exploration: each defect with its scenario, rates and log lines.

use std::path::Path;

use maud::{Html, html};

use super::document::{Document, fact, metric, table};
use super::format::{number, pluralize};
use crate::report::rate_text;
use lifeboat_lab::internal::explore::{Exploration, ExploredDefect, Unfinished};

/// Renders the report.
pub(super) fn render(found: &Exploration, path: &Path) -> Html {
    let defects = pluralize(found.defects.len(), "defect");
    let title = format!("Exploration of nats-server: {defects}");
    let head = html! {
        p .kind { "Lifeboat exploration" }
        h1 { (defects) }
        dl .facts {
            (fact("Mode", &html! { (found.mode.name()) }))
            (fact("Seed", &html! { (found.seed) }))
        }
    };
    let body = html! {
        (unfinished(found))
        (metrics(found))
        (runs(found))
        @if !found.known.is_empty() { (known(found)) }
        @for defect in &found.defects { (section(defect)) }
        @if !found.inconclusive.groups().is_empty() { (inconclusive(found)) }
    };
    Document {
        title: &title,
        summary: &title,
        head,
        body,
        script: None,
        source: Some(path),
    }
    .render()
}

fn unfinished(found: &Exploration) -> Html {
    let lines = Unfinished::of(found).lines();
    html! {
        @if !lines.is_empty() {
            section .problems id="unfinished" {
                h2 { "Unfinished work" }
                p { "To finish it, repeat the command with " code { "--drills 0" } "." }
                ul { @for line in lines { li { (line) } } }
            }
        }
    }
}

fn metrics(found: &Exploration) -> Html {
    let runs = found.runs();
    let known = found
        .defects
        .iter()
        .filter(|one| one.similar_drill.is_some());
    let known = known.count();
    let count = |count: usize| number(count as u64);
    html! {
        section id="metrics" {
            h2 { "Metrics" }
            dl .metrics {
                (metric("Random drills", &count(runs), false))
                (metric("New defects", &count(found.defects.len() - known), known < found.defects.len()))
                (metric("Known defects", &count(known), false))
                (metric("Failures that built-in drills explain", &count(found.known.values().sum()), false))
                (metric("Failures that can't be repeated", &count(found.rare.len()), false))
                (metric("Failures not examined yet", &count(found.waiting.len()), false))
            }
        }
    }
}

fn runs(found: &Exploration) -> Html {
    let header = html! {
        th { "nats-server" } th .right { "Random drills" } th .right { "Failed" }
        th .right { "Inconclusive" }
    };
    let rows = html! {
        @for (server, tally) in &found.tallies {
            tr {
                td { (server) } td .right { (tally.runs) } td .right { (tally.failed) }
                td .right { (tally.inconclusive) }
            }
        }
    };
    html! { section id="runs" { h2 { "Runs" } (table(&header, &rows)) } }
}

fn known(found: &Exploration) -> Html {
    let header = html! { th { "Built-in drill" } th .right { "Failures" } };
    let rows = html! {
        @for (drill, failures) in &found.known {
            tr { td { code { (drill) } } td .right { (failures) } }
        }
    };
    html! { section id="known" { h2 { "Explained failures" } (table(&header, &rows)) } }
}

fn inconclusive(found: &Exploration) -> Html {
    let header = html! { th { "Reason" } th .right { "Runs" } };
    let rows = html! {
        @for group in found.inconclusive.groups() {
            tr { td { (group.reason) } td .right { (group.runs) } }
        }
    };
    html! { section id="inconclusive" { h2 { "Inconclusive runs" } (table(&header, &rows)) } }
}

fn section(defect: &ExploredDefect) -> Html {
    let header = html! { th { "nats-server" } th .right { "Failed runs" } };
    let rows = html! {
        @for (server, rate) in &defect.rates {
            tr { td { (server) } td .right { (rate_text(rate)) } }
        }
    };
    html! {
        section id=(defect.name) {
            h2 { (defect.faults().join(", ")) }
            p {
                (defect.findings().join(", ")) ". Seen in " (pluralize(defect.seen, "random drill")) "."
                @if let Some(drill) = &defect.similar_drill { " Similar to the drill " code { (drill) } "." }
            }
            ul { @for text in defect.texts() { li { (text) } } }
            (table(&header, &rows))
            @if let Some(version) = &defect.first_version { p { "The first version with this result: " (version) "." } }
            @if let Ok(source) = defect.scenario() {
                details { summary { "Scenario" } pre { (source.text) } }
            }
            @if !defect.log().is_empty() {
                details { summary { "Warnings and errors of the servers" } pre { (defect.log().join("\n")) } }
            }
        }
    }
}

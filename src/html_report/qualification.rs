//! The report of the qualification of an upgrade.

use std::path::Path;

use maud::{Html, html};

use super::document::{Document, badge, table};
use super::findings::with_code;
use crate::report::qualification::{DRILL_COLUMNS, Entry, Page, drill_cells, title_of};
use lifeboat_lab::internal::qualify::{List, Qualification, StageVerdict};

pub(crate) fn qualification_html(qualification: &Qualification) -> String {
    let title = format!("nats-server {} to {}", qualification.from, qualification.to);
    let page = Page::of(qualification);
    let directory = &qualification.directory;
    let document = Document {
        title: &title,
        summary: &page.answer,
        head: html! {
            p .kind { "Lifeboat qualification" }
            h1 { (title) }
            p .result { (badge(qualification.result())) " " (page.answer) }
        },
        body: html! {
            @for (list, entries) in page.lists.iter().filter(|(_, entries)| !entries.is_empty()) {
                h2 { (title_of(*list)) }
                ul .findings {
                    @for entry in entries {
                        li .fail[*list == List::Breaks] .pass[*list == List::Fixed] { (render_entry(entry, directory)) }
                    }
                }
            }
            h2 { "Way back" }
            (render_entry(&page.way_back, directory))
            h2 { "Scope" }
            (render_drills(qualification))
            @for line in &page.scope { p .muted { (with_code(line)) } }
        },
        script: None,
        source: None,
    };
    document.render().into_string()
}

fn render_entry(entry: &Entry, directory: &Path) -> Html {
    html! {
        p .detail { b { (with_code(&entry.headline())) } }
        @for line in entry.details() { p .detail { (with_code(line)) } }
        @if let Some(command) = &entry.repeat { p .detail { code { (command) } } }
        @if !entry.files.is_empty() {
            p .muted .detail { "See " @for file in &entry.files { (link(file, directory)) " " } }
        }
    }
}

fn render_drills(qualification: &Qualification) -> Html {
    let header = html! { @for name in DRILL_COLUMNS { th { (name) } } };
    let rows = html! {
        @for stage in &qualification.stages {
            @let [name, result, about] = drill_cells(stage);
            tr {
                td { a href={ (name) ".toml" } { (name) } }
                td .bad[stage.verdict == StageVerdict::NewProblem] { (result) }
                td { (about) }
            }
        }
    };
    table(&header, &rows)
}

/// The report is in the `directory`, so its links survive a move of that.
fn link(file: &Path, directory: &Path) -> Html {
    let [file, directory] =
        [file, directory].map(|path| std::path::absolute(path).unwrap_or_default());
    let target = file.strip_prefix(directory).unwrap_or(&file).display();
    html! { a href={ "./" (target) } { (target) } }
}

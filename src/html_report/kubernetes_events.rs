//! The events of the namespace of a drill on Kubernetes.

use std::io;
use std::path::Path;

use maud::{Html, html};
use serde::Deserialize;
use time::OffsetDateTime;

use super::document::table;
use super::format::{parse_time, pluralize, seconds};
use lifeboat_archive::internal::files;

const FILE: &str = "kubernetes-events.json";
const MAX_EVENTS: usize = 500;
const MAX_MESSAGE: usize = 500;

#[derive(Debug, Deserialize)]
struct KubernetesEvent {
    at: String,
    #[serde(rename = "type")]
    kind: String,
    object: String,
    reason: String,
    message: String,
    count: u64,
}

fn read(run: &Path) -> io::Result<Vec<KubernetesEvent>> {
    Ok(serde_json::from_slice(&lifeboat_files::read(
        &files::resolve_inside(run, FILE)?,
    )?)?)
}

pub(super) fn section(run: &Path, start: Option<OffsetDateTime>) -> Html {
    let time = |event: &KubernetesEvent| match parse_time(&event.at).zip(start) {
        Some((at, start)) => seconds((at - start).as_seconds_f64().max(0.0)),
        None => event.at.clone(),
    };
    html! {
        section id="kubernetes-events" {
            h2 { "Events of Kubernetes" }
            @match read(run) {
                Err(error) => p .muted { "Not available: " (FILE) ": " (error) },
                Ok(events) => details .log {
                    @let warnings = events.iter().filter(|one| one.kind == "Warning").count();
                    summary { (pluralize(events.len(), "event")) ", " (pluralize(warnings, "warning")) }
                    (table(
                        &html! { th .right { "Time" } th { "Object" } th { "Reason" } th { "Message" } },
                        &html! { @for event in events.iter().take(MAX_EVENTS) {
                            tr {
                                td .right .nowrap { (time(event)) }
                                td { (event.object) }
                                td .bad[event.kind == "Warning"] { (event.reason) @if event.count > 1 { " (" (event.count) " times)" } }
                                td { (event.message.chars().take(MAX_MESSAGE).collect::<String>()) }
                            }
                        } },
                    ))
                    @if events.len() > MAX_EVENTS { p .muted { "The later ones are in " code { (FILE) } "." } }
                },
            }
        }
    }
}

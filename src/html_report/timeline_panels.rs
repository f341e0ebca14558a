//! The timeline of a drill: panels with one time axis, each with its legend.

use std::time::Duration;

use maud::{Html, html};

use super::chart::TimeAxis;
use super::cluster_timeline::ClusterTimeline;
use super::timeline::Timeline;
use super::{cluster_timeline_charts, step_chart, timeline_charts};

/// Renders all panels. Without `cluster`, leaders, replicas and nodes are left out.
pub(super) fn section(timeline: &Timeline, cluster: Option<&ClusterTimeline>) -> Html {
    let axis = TimeAxis {
        end: timeline.end,
        faults: timeline.faults.iter().map(|fault| fault.at).collect(),
        recoveries: timeline.recoveries.iter().map(|own| own.at).collect(),
    };
    html! {
        section id="timeline" {
            h2 { "Timeline" }
            p .muted .legend {
                "Seconds since the drill started. "
                span .key { i .fault {} "fault" } " "
                span .key { i .recovery {} "stream recovered" }
            }
            p .muted .hint {
                "Scroll sideways to see more. "
                @if !axis.faults.is_empty() { a href="#first-fault" { "Go to the first fault." } }
            }
            div .scroll .wide tabindex="0" aria-label="Timeline, scrolls sideways" {
                @if let Some(percent) = axis.first_fault_percent() {
                    div { div id="first-fault" style=(format!("margin-left: {percent:.1}%")) {} }
                }
                (panel("Steps and faults", &html! {}, &step_chart::panel(&axis, timeline)))
                (panel(
                    "Publishes by outcome",
                    &publish_legend(timeline),
                    &timeline_charts::publishes(&axis, timeline),
                ))
                @if let Some(cluster) = cluster { (cluster_panels(&axis, cluster)) }
                @if !timeline.consumers.is_empty() {
                    (panel(
                        "Consumers",
                        &legend(&[
                            ("line", "distinct messages acknowledged by the consumer"),
                            ("area", "messages published to the stream"),
                        ]),
                        &timeline_charts::consumers(&axis, &timeline.consumers),
                    ))
                }
            }
            @if cluster.is_none() {
                p .muted {
                    "Leaders, replica lag and node states are not available: the history contains no cluster observations."
                }
            }
        }
    }
}

fn cluster_panels(axis: &TimeAxis, cluster: &ClusterTimeline) -> Html {
    let leaders = [
        ("unavailable", "no leader"),
        ("warning", "several nodes claim to lead"),
        ("unknown", "unknown: a node with a replica does not respond"),
    ];
    let lags = [
        ("warning", "sequences behind the most advanced replica"),
        ("replica", "replica exists"),
        ("unknown", "unknown: the node does not respond"),
    ];
    let nodes = [
        ("running", "running"),
        ("unknown", "not responding"),
        ("warning", "paused"),
        ("unavailable", "stopped"),
    ];
    html! {
        (panel("Leaders", &legend(&leaders), &cluster_timeline_charts::leaders(axis, cluster)))
        @if !cluster.lags.is_empty() {
            (panel("Replica lag", &legend(&lags), &cluster_timeline_charts::lags(axis, cluster)))
        }
        (panel("Nodes", &legend(&nodes), &cluster_timeline_charts::nodes(axis, cluster)))
    }
}

/// Renders a legend. Each key is a CSS class and its meaning.
fn legend(keys: &[(&str, &str)]) -> Html {
    html! {
        @for (class, meaning) in keys { span .key { i class=(class) {} (meaning) } " " }
    }
}

fn panel(name: &str, legend: &Html, drawn: &Html) -> Html {
    html! {
        figure .panel {
            figcaption .sticky { h3 { (name) } span .legend { (legend) } }
            (drawn)
        }
    }
}

fn publish_legend(timeline: &Timeline) -> Html {
    let outage = match &timeline.write_outage {
        Some(outage) => format!("longest write outage, on {}", outage.stream),
        None => String::from("longest write outage"),
    };
    let width = Duration::try_from_secs_f64(timeline.publishes.width).unwrap_or_default();
    html! {
        "per " (humantime::format_duration(width).to_string()) ": "
        (legend(&[
            ("pass", "acknowledged"),
            ("rejected", "rejected"),
            ("unknown", "unknown (no response)"),
            ("outage", &outage),
        ]))
    }
}

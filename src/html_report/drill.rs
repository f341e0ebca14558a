//! The report of a drill run.

use lifeboat_drill::internal::summary::{KUBERNETES, port_forward_note};
use lifeboat_spec::internal::access::remove_secrets;
use maud::{Html, html};

use super::artifacts::RunArtifacts;
use super::cluster_timeline::ClusterTimeline;
use super::document::{Document, badge, command_line, fact, table};
use super::format::{date, optional_seconds, parse_time, pluralize, seconds};
use super::timeline::{StepSpan, Timeline};
use super::{apps, findings, kubernetes_events, logs, losses, metrics, replicas, timeline_panels};
use crate::checker::{
    CheckReport, Coverage, HistoryIndex, Model, Run, StreamIndex, count_consumed, judge,
    losses as find_losses,
};
use crate::drill::rules;
use crate::report::headline;
use lifeboat_check::history::{Event, StepResult, TimedEvent};
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::scenario::Catalog;
use lifeboat_lab::internal::matrix::RetestedFailure;

/// The parameters of a run.
#[derive(Default)]
struct RunInfo {
    scenario: String,
    server: String,
    /// The versions that the nodes ran.
    versions: String,
    server_sha256: String,
    runtime: String,
    seed: u64,
    started_at: String,
}

/// Renders the report.
pub(super) fn render(run: &RunArtifacts) -> Html {
    let index = run.history.index();
    let info = run_info(run, &index.server_versions);
    let mut timeline = Timeline::new(&run.history, run.scenario.as_ref());
    let cluster = ClusterTimeline::new(&run.history.events, timeline.end);
    let started_at = parse_time(&info.started_at);
    let record = run.record.as_ref();
    let result = record.map_or("no result", |record| record.result().name());
    let title = format!(
        "{} on nats-server {}: {result}",
        info.scenario, info.versions
    );
    let summary = record.map(headline);
    let rules = run.scenario.as_ref().map(rules);
    let model = rules.as_ref().map(|rules| Model::new(rules, &index));
    let checked = model.as_ref().map(judge);
    let checked = checked.as_ref();
    // An interrupted run has no stored report.
    let report = record
        .map(|record| &record.report)
        .or(checked.map(|checked| &checked.report));
    // The section of the applications lists their losses.
    let lost_by_apps: u64 = checked
        .iter()
        .flat_map(|checked| &checked.apps)
        .map(|app| app.lost)
        .sum();
    let has_other_losses =
        |report: &&CheckReport| lost_by_apps == 0 || report.metrics.lost > lost_by_apps;
    let cause = record
        .and(checked)
        .and_then(|checked| checked.cause.as_ref());
    let story = checked.and_then(|checked| checked.delivery.as_ref()?.story.as_ref());
    let recovery = checked.map(|checked| checked.recovery).unwrap_or_default();
    // Streams that return empty accept messages again, but have not recovered.
    timeline.recovery = timeline.recovery.filter(|_| cause.is_none());
    let body = html! {
        (problems(run))
        @if let Some(cause) = cause { (findings::cause(cause)) }
        @if let Some(story) = story { (super::story::section(story)) }
        @if let Some(report) = report { (metrics::section(report, recovery, model.as_ref().map_or(0, count_consumed))) }
        @if let Some(record) = record {
            @if cause.is_some() { (findings::consequences(&record.report.findings)) }
            @else { (findings::section(&record.report.findings)) }
        }
        @if let Some(checked) = record.and(checked) { (coverage(&checked.coverage)) }
        @if let Some(checked) = checked { (apps::section(checked)) }
        (timeline_panels::section(&timeline, cluster.as_ref()))
        @if let Some(report) = report.filter(has_other_losses) { (lost_messages(run, &index, model.as_ref(), report)) }
        (replicas::section(&index))
        (steps(&timeline))
        (logs::section(&run.logs, started_at, ready_us(&run.history.events), &timeline))
        @if info.runtime == KUBERNETES { (kubernetes_events::section(&run.directory, started_at)) }
        (scenario(run))
        (run_again(run, &info))
    };
    Document {
        title: &title,
        summary: summary
            .as_deref()
            .unwrap_or("no result: the run was interrupted"),
        head: head(run, &info, &timeline),
        body,
        script: None,
        source: Some(&run.directory),
    }
    .render()
}

fn ready_us(events: &[TimedEvent]) -> Option<u64> {
    let mut events = events.iter();
    let ready = events.find(|event| event.event == Event::Ready);
    ready.map(|event| event.at_us)
}

/// Returns the parameters from the first event of the history. Without it, the scenario's name defaults to the name of
/// the directory.
fn run_info(run: &RunArtifacts, versions: &[String]) -> RunInfo {
    let started = run.history.events.iter().find_map(|event| {
        let Event::DrillStarted {
            scenario,
            server,
            server_sha256,
            runtime,
            seed,
            at,
        } = &event.event
        else {
            return None;
        };
        Some(RunInfo {
            scenario: scenario.clone(),
            server: server.clone(),
            versions: if versions.is_empty() {
                server.clone()
            } else {
                versions.join(", ")
            },
            server_sha256: server_sha256.clone(),
            runtime: runtime.clone(),
            seed: *seed,
            started_at: at.clone(),
        })
    });
    started.unwrap_or_else(|| {
        let name = run.directory.file_name().unwrap_or_default();
        RunInfo {
            scenario: name.to_string_lossy().into_owned(),
            ..RunInfo::default()
        }
    })
}

fn head(run: &RunArtifacts, info: &RunInfo, timeline: &Timeline) -> Html {
    let record = run.record.as_ref();
    let scenario = run.scenario.as_ref();
    let elapsed = record.map_or(timeline.end, |record| record.elapsed_seconds);
    html! {
        p .kind { "Lifeboat drill" @if let Some(scenario) = scenario { " · guarantee " (scenario.guarantee) } }
        h1 { (info.scenario) }
        p .about { @if let Some(scenario) = scenario { (scenario.about) } }
        p .result {
            @if let Some(record) = record {
                (badge(record.result())) " " (expectation(record))
            } @else {
                span .badge .inconclusive { "? no result" } " "
                "The run was interrupted before its history was checked."
            }
        }
        @if let Some(note) = port_forward_note(&info.runtime) { p .muted { (note) } }
        dl .facts {
            (fact("Server", &html! { "nats-server " (info.versions) }))
            (fact("Runtime", &html! { (info.runtime) }))
            (fact("Started", &html! { time datetime=(info.started_at) { (date(&info.started_at)) } }))
            (fact("Duration", &html! { (seconds(elapsed)) }))
        }
    }
}

/// States whether the result was expected, and the known failure.
fn expectation(record: &Run) -> Html {
    let expected = &record.expected;
    html! {
        @if record.is_as_expected() { "Expected result." }
        @else { b { "Unexpected result: " (record.difference()) "." } }
        @if let Some(reason) = expected.cause() {
            " Known failure"
            @if let Some(retested) = RetestedFailure::in_runs([record]).first() { " " (retested.status) }
            @else if expected.sometimes { " in some runs" }
            ": " (reason)
        }
    }
}

/// Lists incomplete artifacts, and differences between the result and the history.
fn problems(run: &RunArtifacts) -> Html {
    let differences = metrics::differences(run);
    let problems: Vec<_> = run.problems.iter().chain(&differences).collect();
    html! {
        @if !problems.is_empty() {
            section .problems {
                h2 { "Problems with the artifacts" }
                ul { @for problem in problems { li { (problem) } } }
            }
        }
    }
}

/// Renders what was checked of each stream, consumer and application, and what was not.
fn coverage(parts: &[Coverage]) -> Html {
    html! {
        @if !parts.is_empty() {
            section id="coverage" {
                h2 { "What was checked" }
                (table(
                    &html! { th { "Part" } th { "Result" } th { "Checked" } },
                    &html! { @for part in parts {
                        tr {
                            td { (part.name) }
                            td .nowrap .bad[part.result == TestResult::Fail] { (part.result) }
                            td {
                                (part.checked)
                                @if !part.unchecked.is_empty() {
                                    div { strong { "Not checked: " } (part.unchecked.join("; ")) }
                                }
                            }
                        }
                    } },
                ))
            }
        }
    }
}

fn lost_messages(
    run: &RunArtifacts,
    index: &HistoryIndex<'_>,
    model: Option<&Model<'_>>,
    report: &CheckReport,
) -> Html {
    let Some((scenario, model)) = run.scenario.as_ref().zip(model) else {
        return html! {};
    };
    let losses = find_losses(model);
    let streams = scenario.setup.streams.iter();
    let names = streams.map(|stream| stream.name.as_str());
    let is_unread = |name: &&str| index.streams.get(name).is_none_or(StreamIndex::is_unread);
    let unread: Vec<_> = names.filter(is_unread).collect();
    losses::section(&losses, &unread, report)
}

fn steps(timeline: &Timeline) -> Html {
    html! {
        section id="steps" {
            h2 { "Steps" }
            (table(
                &html! { th .right { "#" } th { "Step" } th .right { "Start" } th .right { "Duration" } th { "Result" } },
                &html! { @for step in &timeline.steps { (step_row(step)) } },
            ))
            @if !timeline.notes.is_empty() {
                h3 { "Notes" }
                ol .lines {
                    @for note in &timeline.notes {
                        li { span .at { (seconds(note.at)) } " " span .text { (note.text) } }
                    }
                }
            }
        }
    }
}

fn step_row(step: &StepSpan) -> Html {
    let (is_bad, result) = match &step.result {
        Some(StepResult::Done) => (false, String::from("done")),
        Some(StepResult::Failed { reason }) => (true, format!("✗ failed: {reason}")),
        Some(StepResult::NotRun { reason }) => (true, format!("? not run: {reason}")),
        Some(StepResult::Withdrawn { reason }) => (false, format!("– withdrawn: {reason}")),
        None => (true, String::from("? not finished")),
    };
    html! {
        tr {
            td .right { (step.number) }
            td { (step.text) }
            td .right .nowrap { (seconds(step.from)) }
            td .right .nowrap { (optional_seconds(step.to.map(|to| to - step.from))) }
            td .bad[is_bad] { (result) }
        }
    }
}

fn scenario(run: &RunArtifacts) -> Html {
    html! {
        section id="scenario" {
            h2 { "Scenario" }
            @if run.scenario_text.is_empty() { p .muted { "Not available." } }
            @else { pre { (remove_secrets(&run.scenario_text)) } }
        }
    }
}

/// Renders the command that repeats the run. It names the scenario if the program still contains the same one,
/// and the stored scenario file otherwise.
fn run_again(run: &RunArtifacts, info: &RunInfo) -> Html {
    let built_in = Catalog::built_in_with_text(&run.scenario_text);
    let built_in = built_in.map(|source| source.scenario.name);
    let built_in = built_in.filter(|name| *name == info.scenario);
    let is_built_in = built_in.is_some();
    let has_server = !info.server.is_empty();
    let directory = run.directory.canonicalize();
    let directory = directory.as_ref().unwrap_or(&run.directory);
    let file = directory.join("scenario.toml").display().to_string();
    let (scenario, seed) = (built_in.unwrap_or(file), info.seed.to_string());
    let mut arguments = vec![
        "drill",
        "run",
        &scenario,
        "--server-version",
        &info.server,
        "--seed",
        &seed,
    ];
    if info.runtime == "container" {
        arguments.extend(["--runtime", "container"]);
    } else if info.runtime == KUBERNETES {
        arguments.splice(3..5, ["--runtime", KUBERNETES, "--kube-context", "NAME"]);
    }
    html! {
        section id="run-again" {
            h2 { "Run this drill again" }
            @if has_server { pre { (command_line(&arguments)) } }
            dl .facts {
                (fact("Seed", &html! { (info.seed) }))
                div .full-row { dt { "SHA-256 of nats-server" } dd .hash { (info.server_sha256) } }
            }
            p .muted {
                @if has_server {
                    "The seed repeats the random choices of the drill, but not the timing of servers and networks. "
                    @if !is_built_in { "The scenario file is stored with the history. " }
                    @if run.scenario.as_ref().is_some_and(|scenario| scenario.setup.has_config() || !scenario.setup.commands().is_empty()) {
                        "Its commands, scripts and server configuration are not: name the original scenario file instead. "
                    }
                    @if info.runtime == KUBERNETES { "Its chart and values are not: name the original scenario file instead. " }
                } @else { "The server version and the seed are unknown. " }
                "All artifacts, including " (pluralize(run.history.events.len() + run.history.omitted_events, "event")) ", are in "
                code { (directory.display()) } "."
            }
        }
    }
}

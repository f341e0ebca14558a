//! The report of a restore test: its checks, recovery times and recovery points.

use std::path::Path;

use bytesize::ByteSize;
use maud::{Html, html};
use plotters::prelude::{Rectangle, Text};
use plotters::style::text_anchor::HPos;

use super::chart::WIDTH;
use super::document::{Document, badge, command_line, fact, metric, table};
use super::format::{date, number, optional_seconds, pluralize, result_class, seconds, truncate};
use super::plot_style::{PlotStyle, svg};
use crate::report::restore_test_headline;
use crate::restore_test::{Check, CheckResult, LiveBackup, RestoreTest, StreamTest, TestResult};

/// The most streams in the plot of recovery times. The slowest are drawn.
const MAX_BARS: usize = 40;
/// The height of a bar with its margin.
const BAR: i32 = 48;
/// The left end of the bars.
const BARS_LEFT: i32 = 420;
/// The width of the longest bar.
const BARS_WIDTH: f64 = 1300.0;
/// The longest stream name beside a bar, in characters.
const MAX_NAME: usize = 20;

/// Renders the report.
pub(super) fn render(restore_test: &RestoreTest, path: &Path) -> Html {
    let title = format!(
        "Restore test of {}: {}",
        restore_test.backup.display(),
        restore_test.result
    );
    let body = html! {
        (metrics(restore_test))
        (failures(restore_test))
        (backup_checks(restore_test))
        (recovery_times(&restore_test.streams))
        @if let Some(live) = &restore_test.live { (recovery_points(live)) }
        (streams(&restore_test.streams))
        (sample(restore_test))
        @if let Some(config) = &restore_test.server_config {
            section id="server-config" {
                h2 { "Server configuration" }
                @for line in config.lines() { p { (line) } }
            }
        }
        (run_again(restore_test))
    };
    Document {
        title: &title,
        summary: &restore_test_headline(restore_test),
        head: head(restore_test),
        body,
        script: None,
        source: Some(path),
    }
    .render()
}

fn head(restore_test: &RestoreTest) -> Html {
    let kind = match (&restore_test.live, restore_test.is_account) {
        (Some(_), _) => "new backup of a live system",
        (None, true) => "account backup",
        (None, false) => "stream backup",
    };
    let name = restore_test.backup.file_name().unwrap_or_default();
    let name = name.to_string_lossy();
    html! {
        p .kind { "Lifeboat restore test · " (kind) }
        h1 { (name) }
        p .result { (badge(restore_test.result)) }
        dl .facts {
            (fact("Restored on", &html! { "nats-server " (restore_test.server) }))
            (fact("Backed up from", &html! { @if let Some(version) = &restore_test.made_by { "nats-server " (version) } @else { "unknown" } }))
            (fact("Backup created", &html! { @if let Some(at) = &restore_test.taken_at { (date(at)) } @else { "unknown" } }))
            (fact("Tested", &html! { (date(&restore_test.began_at)) }))
            (fact("Cluster", &html! { (pluralize(restore_test.nodes, "node")) ", " (restore_test.runtime) }))
            div .full-row { dt { "Backup" } dd .hash { (restore_test.backup.display()) } }
            div .full-row { dt { "SHA-256 of nats-server" } dd .hash { (restore_test.server_sha256) } }
        }
    }
}

fn metrics(restore_test: &RestoreTest) -> Html {
    let messages = restore_test.streams.iter().map(|stream| stream.messages);
    let messages = messages.fold(0, u64::saturating_add);
    html! {
        section id="metrics" {
            h2 { "Metrics" }
            dl .metrics {
                (metric("Recovery time", &optional_seconds(restore_test.recovery_seconds), false))
                (metric("Streams", &number(restore_test.streams.len() as u64), false))
                (metric("Messages", &number(messages), false))
                (metric("Test duration", &seconds(restore_test.elapsed_seconds), false))
                @if let Some(live) = &restore_test.live {
                    (metric("Recovery point, messages", &live.messages_since().map_or_else(|| String::from("?"), number), false))
                    (metric("Recovery point, age", &optional_seconds(live.age_seconds()), false))
                }
            }
        }
    }
}

/// Renders failed and inconclusive checks, with their meaning.
fn failures(restore_test: &RestoreTest) -> Html {
    let failures: Vec<_> = restore_test
        .all_checks()
        .filter(|(_, check)| check.is_failure())
        .collect();
    html! {
        section id="findings" {
            h2 { "Findings" }
            @if failures.is_empty() { p { "None. Every check that ran passed." } }
            ul .findings {
                @for (stream, check) in failures {
                    li .fail[check.result == CheckResult::Ran(TestResult::Fail)] {
                        p .kind { b { (check.name) } " · " (stream.unwrap_or("backup")) " " span .muted { (check.result.name()) } }
                        p .detail { (check.detail) }
                        @if let Some(means) = &check.explanation { p .muted { (means) } }
                    }
                }
            }
        }
    }
}

fn backup_checks(restore_test: &RestoreTest) -> Html {
    html! {
        @if !restore_test.checks.is_empty() {
            section id="backup-checks" { h2 { "Backup checks" } (checks(&restore_test.checks)) }
        }
    }
}

fn checks(checks: &[Check]) -> Html {
    let rows = html! {
        @for check in checks {
            tr {
                td .nowrap { (check.name) }
                td .nowrap { span class=(check_result_class(check.result)) { (check.result.name()) } }
                td .detail { (check.detail) }
            }
        }
    };
    table(
        &html! { th { "Check" } th { "Result" } th { "Details" } },
        &rows,
    )
}

fn check_result_class(outcome: CheckResult) -> &'static str {
    match outcome {
        CheckResult::Ran(TestResult::Pass) => "pass-text",
        CheckResult::Ran(TestResult::Fail) => "fail-text",
        CheckResult::Ran(TestResult::Inconclusive) | CheckResult::NotRun => "inconclusive-text",
        CheckResult::NotApplicable => "muted",
    }
}

fn recovery_times(streams: &[StreamTest]) -> Html {
    let mut restored: Vec<_> = streams.iter().filter(|stream| stream.restored).collect();
    restored.sort_by(|a, b| b.recovery_seconds.total_cmp(&a.recovery_seconds));
    let hidden = restored.len().saturating_sub(MAX_BARS);
    restored.truncate(MAX_BARS);
    html! {
        section id="times" {
            h2 { "Recovery time by stream" }
            @if restored.is_empty() { p .muted { "No stream was restored." } }
            @else {
                p .legend {
                    span .key { i .reading {} "read the backup" } " "
                    span .key { i .sending {} "upload and restore" } " "
                    span .key { i .unknown {} "compare all replicas" }
                }
                div .scroll .wide tabindex="0" aria-label="Recovery times, scrolls sideways" { (bars(&restored)) }
            }
            @if hidden > 0 { p .muted { (pluralize(hidden, "faster stream")) " not shown. See the table below." } }
        }
    }
}

/// Draws a bar for each stream, divided into the phases of the restore.
fn bars(streams: &[&StreamTest]) -> Html {
    let times = streams.iter().map(|stream| stream.recovery_seconds);
    let slowest = times.filter(|time| time.is_finite()).fold(0.001, f64::max);
    let height = u32::try_from(streams.len())
        .unwrap_or(1)
        .saturating_mul(BAR.unsigned_abs());
    let label = streams
        .iter()
        .map(|stream| format!("{}: {}", stream.stream, seconds(stream.recovery_seconds)));
    let label = label.collect::<Vec<_>>().join(", ");
    svg((WIDTH, height), &label, |canvas| {
        let mut y = 0;
        for stream in streams {
            let middle = y + BAR / 2;
            let name = truncate(&stream.stream, MAX_NAME);
            let style = PlotStyle::Text.text(HPos::Right);
            canvas.draw(&Text::new(name, (BARS_LEFT - 16, middle), style))?;
            let mut from = 0.0;
            let phases = [
                (stream.timing.reading_seconds, PlotStyle::Muted),
                (stream.timing.sending_seconds, PlotStyle::Series(0)),
                (stream.timing.comparing_seconds, PlotStyle::Unknown),
            ];
            for (duration, style) in phases {
                let to = from + duration.max(0.0);
                let x = |time: f64| BARS_LEFT + bar_width(time / slowest);
                let corners = [(x(from), y + 8), (x(to), y + BAR - 8)];
                canvas.draw(&Rectangle::new(corners, style.fill()))?;
                from = to;
            }
            let end = BARS_LEFT + bar_width(from.max(stream.recovery_seconds) / slowest) + 14;
            let time = seconds(stream.recovery_seconds);
            let style = PlotStyle::Text.text(HPos::Left);
            canvas.draw(&Text::new(time, (end, middle), style))?;
            y += BAR;
        }
        Ok(())
    })
}

/// Returns the width of a bar from its share of the longest one.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the width is at most that of the longest bar"
)]
fn bar_width(share: f64) -> i32 {
    (share.clamp(0.0, 1.0) * BARS_WIDTH) as i32
}

/// Renders what would have been lost, had the live system failed when its backup was complete.
fn recovery_points(live: &LiveBackup) -> Html {
    let unknown = || String::from("unknown");
    let rows = html! {
        @for point in &live.recovery_points {
            tr {
                td { (point.stream) }
                td .right { (point.messages_since.map_or_else(unknown, number)) }
                td .right { (point.age_seconds.map_or_else(unknown, seconds)) }
            }
        }
    };
    html! {
        section id="recovery-points" {
            h2 { "Recovery point by stream" }
            p .muted {
                "Data that would be lost if the live system had failed right after the backup, which took "
                (seconds(live.backup_seconds)) "."
            }
            (table(&html! { th { "Stream" } th .right { "Messages since backup" } th .right { "Age of backup" } }, &rows))
        }
    }
}

fn streams(streams: &[StreamTest]) -> Html {
    let header = html! {
        th { "Stream" } th { "Result" } th .right { "Messages" } th .right { "Bytes" }
        th .right { "Consumers" } th .right { "Replicas" } th .right { "Recovery time" }
    };
    let rows = html! {
        @for stream in streams {
            tr {
                td { (stream.stream) }
                td { span class=(format!("{}-text", result_class(stream.result))) { (stream.result) } }
                td .right { (number(stream.messages)) }
                td .right .nowrap { (ByteSize(stream.bytes)) }
                td .right { (number(stream.consumers as u64)) }
                td .right { (number(stream.replicas)) }
                td .right .nowrap { (optional_seconds(stream.restored.then_some(stream.recovery_seconds))) }
            }
        }
    };
    html! {
        section id="streams" {
            h2 { "Streams" }
            (table(&header, &rows))
            @for stream in streams { (stream_checks(stream)) }
        }
    }
}

/// Renders the checks of a stream. The list is expanded if one of them failed.
fn stream_checks(stream: &StreamTest) -> Html {
    html! {
        details .log open[stream.checks.iter().any(Check::is_failure)] {
            summary { b { (stream.stream) } " " (pluralize(stream.checks.len(), "check")) ", " (stream.result) }
            (checks(&stream.checks))
            @for note in &stream.notes { p .muted { (note) } }
        }
    }
}

fn sample(restore_test: &RestoreTest) -> Html {
    html! {
        @if let Some(sample) = &restore_test.sample {
            section id="sample" {
                h2 { "Sample" }
                p {
                    "Tested " (sample.streams) " of " (pluralize(sample.of_streams, "stream")) ", "
                    (ByteSize(sample.bytes)) " of " (ByteSize(sample.of_bytes)) ", selected with seed " (sample.seed) "."
                }
                p .muted { "Not tested: " (sample.left_out.join(", ")) }
            }
        }
    }
}

fn run_again(restore_test: &RestoreTest) -> Html {
    let backup = restore_test.backup.display().to_string();
    let backup = match restore_test.live {
        Some(_) => "--live",
        None => &backup,
    };
    let server = &restore_test.server;
    let mut arguments = vec!["restore", "test", backup, "--server-version", server];
    if let Some(live) = &restore_test.live {
        arguments.extend(live.selection.iter().map(String::as_str));
    }
    if restore_test.runtime == "container" {
        arguments.extend(["--runtime", "container"]);
    }
    let config = restore_test.server_config.as_ref();
    let file = config.map(|config| config.file.display().to_string());
    arguments.extend(file.iter().flat_map(|file| ["--server-config", file]));
    let account = config.and_then(|config| config.account.as_deref());
    arguments.extend(
        account
            .into_iter()
            .flat_map(|name| ["--server-account", name]),
    );
    let sample = restore_test.sample.as_ref();
    let sample = sample.map(|sample| (sample.streams.to_string(), sample.seed.to_string()));
    if let Some((streams, seed)) = &sample {
        arguments.extend(["--sample", streams, "--sample-seed", seed]);
    }
    html! {
        section id="run-again" {
            h2 { "Run this restore test again" }
            pre { (command_line(&arguments)) }
            p .muted {
                "Add the policy (" code { "--max-age" } ", " code { "--max-recovery-time" } ") and the address of the live \
                 system, if any. They are not recorded."
            }
        }
    }
}

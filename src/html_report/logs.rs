//! Excerpts of the server logs of a drill: warnings, errors, and messages about leaders, peers and recovery.

use std::fs;
use std::path::Path;

use maud::{Html, html};
use time::macros::format_description;
use time::{Duration, OffsetDateTime, PrimitiveDateTime};

use super::format::{pluralize, seconds};
use super::timeline::Timeline;
use lifeboat_archive::internal::files;

/// The most lines of an excerpt.
const MAX_LINES: usize = 200;
/// The longest line, in characters. Panics and hostile servers write longer ones.
const MAX_LINE: usize = 1000;
/// The level of lines that have none, such as those of a panic.
const NO_LEVEL: &str = "OUT";
/// Logs do not contain their time zone. Offsets of time zones are multiples of 15 minutes.
const ZONE_STEP_SECONDS: i64 = 15 * 60;
/// The greatest difference between the clocks of a machine and its containers, including rounding to seconds.
const CLOCK_SKEW_SECONDS: i64 = 2;

/// Informational lines are relevant if they contain one of these words. Lower case.
const RELEVANT: [&str; 10] = [
    "leader",
    "election",
    "peer",
    "quorum",
    "recover",
    "restored",
    "healthcheck",
    "catchup",
    "lame duck",
    "initiating shutdown",
];

/// The log of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NodeLog {
    node: String,
    lines: Vec<LogLine>,
}

/// A log line with its time.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LogLine {
    /// The server's local time, in an unknown time zone.
    at: PrimitiveDateTime,
    /// The log level, such as `WRN`.
    level: String,
    text: String,
}

/// The relevant lines of a log.
#[derive(Debug, Default, PartialEq)]
struct LogExcerpt<'a> {
    /// Lines with their time in seconds since the drill started.
    lines: Vec<(f64, &'a LogLine)>,
    /// Relevant lines beyond [`MAX_LINES`].
    omitted: usize,
    /// Warnings and errors, including omitted ones.
    warnings: usize,
    /// The log has lines, but none within the drill.
    is_outside_drill: bool,
}

impl NodeLog {
    /// Reads the logs of all nodes. Adds logs that cannot be read to `problems`.
    pub(super) fn read_all(run: &Path, problems: &mut Vec<String>) -> Vec<Self> {
        let entries = fs::read_dir(run.join("nodes"))
            .into_iter()
            .flatten()
            .flatten();
        let mut directories: Vec<_> = entries.map(|entry| entry.path()).collect();
        directories.sort();
        let mut logs = Vec::new();
        for directory in directories.iter().filter(|path| path.is_dir()) {
            let node = directory.file_name().unwrap_or_default();
            let log = files::resolve_inside(run, Path::new("nodes").join(node).join("server.log"));
            match log.and_then(|log| lifeboat_files::read(&log)) {
                Ok(bytes) => logs.push(Self {
                    node: node.to_string_lossy().into_owned(),
                    lines: parse_log(&String::from_utf8_lossy(&bytes)),
                }),
                Err(error) => problems.push(format!(
                    "cannot read the log of {}: {error}",
                    node.to_string_lossy()
                )),
            }
        }
        logs
    }

    /// Selects the relevant lines. If there are too many, it keeps those closest to a fault or to the end.
    fn excerpt(&self, start: PrimitiveDateTime, end: f64, faults: &[f64]) -> LogExcerpt<'_> {
        let drill_time = |line: &LogLine| (line.at - start).as_seconds_f64();
        let is_during_drill = |line: &&LogLine| (0.0..=end + 1.0).contains(&drill_time(line));
        let during: Vec<_> = self.lines.iter().filter(is_during_drill).collect();
        let relevant = during.iter().copied();
        let relevant: Vec<_> = relevant.filter(|line| line.is_relevant()).collect();
        let distance = |line: &LogLine| {
            let events = faults.iter().chain([&end]);
            let distances = events.map(|event| (drill_time(line) - event).abs());
            distances.fold(f64::MAX, f64::min)
        };
        let mut closest = relevant.clone();
        closest.sort_by(|a, b| distance(a).total_cmp(&distance(b)));
        closest.truncate(MAX_LINES);
        // The sort is stable, so lines with the same time keep their order.
        closest.sort_by_key(|line| line.at);
        LogExcerpt {
            is_outside_drill: during.is_empty() && !self.lines.is_empty(),
            omitted: relevant.len() - closest.len(),
            warnings: relevant.iter().filter(|line| line.level != "INF").count(),
            lines: closest
                .into_iter()
                .map(|line| (drill_time(line), line))
                .collect(),
        }
    }
}

impl LogLine {
    /// Parses `[pid] 2026/11/27 00:27:11.123456 [INF] text`.
    fn parse(line: &str) -> Option<Self> {
        let line = match line.strip_prefix('[') {
            Some(rest) => rest.split_once("] ")?.1,
            None => line,
        };
        let (time, rest) = line.split_once(" [")?;
        let (level, text) = rest.split_once("] ")?;
        let format = format_description!(
            "[year]/[month]/[day] [hour]:[minute]:[second].[subsecond digits:6]"
        );
        Some(Self {
            at: PrimitiveDateTime::parse(time, format).ok()?,
            level: level.to_owned(),
            text: text.to_owned(),
        })
    }

    fn is_relevant(&self) -> bool {
        if self.level != "INF" && self.level != "DBG" && self.level != "TRC" {
            // Every drill causes this warning, because its configuration contains generated passwords.
            return !self.text.starts_with("Plaintext passwords detected");
        }
        let text = self.text.to_lowercase();
        self.level == "INF" && RELEVANT.iter().any(|word| text.contains(word))
    }
}

/// Parses a log. Consecutive lines without a time, such as those of a panic, become one line with the time of
/// the line before.
fn parse_log(text: &str) -> Vec<LogLine> {
    let mut lines: Vec<LogLine> = Vec::new();
    for text in text.lines() {
        if let Some(line) = LogLine::parse(text) {
            lines.push(line);
            continue;
        }
        let Some(last) = lines.last_mut() else {
            continue;
        };
        if text.trim().is_empty() {
            continue;
        }
        if last.level != NO_LEVEL {
            let at = last.at;
            lines.push(LogLine {
                at,
                level: NO_LEVEL.to_owned(),
                text: text.to_owned(),
            });
        } else if last.text.len() < MAX_LINE {
            last.text.push_str(" / ");
            last.text.push_str(text.trim());
        }
    }
    lines
}

/// Returns the start of the drill in the unknown time zone of the logs. The offset follows from the first
/// line: servers write it after the drill started and before they were ready. Returns `None` if no time zone
/// fits.
fn start_in_log_time(
    logs: &[NodeLog],
    start: OffsetDateTime,
    ready_us: Option<u64>,
) -> Option<PrimitiveDateTime> {
    let first = logs.iter().filter_map(|log| log.lines.first());
    let first = first.map(|line| line.at).min()?;
    let start = PrimitiveDateTime::new(start.date(), start.time());
    let seconds = (first - start).whole_seconds();
    // Without a ready event, the first line must be within one step.
    let ready = ready_us.map_or(ZONE_STEP_SECONDS - 2 * CLOCK_SKEW_SECONDS, |at| {
        i64::try_from(at / 1_000_000).unwrap_or_default()
    });
    let latest = ready.saturating_add(CLOCK_SKEW_SECONDS);
    // The smallest offset that places the first line before `latest`.
    let steps = seconds
        .saturating_sub(latest)
        .saturating_add(ZONE_STEP_SECONDS - 1)
        .div_euclid(ZONE_STEP_SECONDS);
    let first_line = seconds.saturating_sub(steps.saturating_mul(ZONE_STEP_SECONDS));
    if first_line < -CLOCK_SKEW_SECONDS {
        return None;
    }
    start.checked_add(Duration::seconds(steps.saturating_mul(ZONE_STEP_SECONDS)))
}

/// Renders a collapsed excerpt for each node.
pub(super) fn section(
    logs: &[NodeLog],
    start: Option<OffsetDateTime>,
    ready_us: Option<u64>,
    timeline: &Timeline,
) -> Html {
    let start = start.and_then(|start| start_in_log_time(logs, start, ready_us));
    let faults: Vec<f64> = timeline.faults.iter().map(|fault| fault.at).collect();
    html! {
        section id="logs" {
            h2 { "Server logs" }
            @if logs.is_empty() {
                p .muted { "Not available. Logs are copied at the end of a run." }
            } @else if let Some(start) = start {
                p .muted {
                    "Warnings, errors, and messages about leaders, peers and recovery. Times are seconds since the drill \
                     started. The complete logs are in " code { "nodes/" } "."
                }
                @for log in logs { (node(log, &log.excerpt(start, timeline.end, &faults))) }
            } @else {
                p .muted {
                    "Not shown, because their time zone could not be determined. The complete logs are in "
                    code { "nodes/" } "."
                }
            }
        }
    }
}

fn node(log: &NodeLog, excerpt: &LogExcerpt<'_>) -> Html {
    let relevant = excerpt.lines.len() + excerpt.omitted;
    html! {
        details .log {
            summary {
                b { (log.node) } " "
                (pluralize(relevant, "line")) ", " (pluralize(excerpt.warnings, "warning or error"))
            }
            @if excerpt.is_outside_drill {
                p .muted { "No line is within the time of the drill. See the complete log." }
            } @else if excerpt.lines.is_empty() {
                p .muted { "No relevant lines." }
            } @else {
                ol .lines {
                    @for (at, line) in &excerpt.lines {
                        li .warning[line.level != "INF"] {
                            span .at { (seconds(*at)) } " "
                            span .level { (line.level) } " "
                            span .text { (line.text.chars().take(MAX_LINE).collect::<String>()) }
                        }
                    }
                }
            }
            @if excerpt.omitted > 0 {
                p .muted { (pluralize(excerpt.omitted, "more line")) " in the complete log." }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use time::macros::datetime;

    fn log(text: &str) -> NodeLog {
        NodeLog {
            node: String::from("n1"),
            lines: parse_log(text),
        }
    }

    #[test]
    fn places_lines_in_drill_time_in_any_time_zone() {
        let log = log(
            "[7] 2026/11/27 05:57:12.500000 [INF] Starting nats-server\n\
             no line of a server\n\
             [7] 2026/11/27 05:57:20.250000 [WRN] JetStream is slow <b>\n\
             [7] 2026/11/27 05:57:21.000000 [INF] 127.0.0.1:1 - rid:9 - Route connection created\n\
             [7] 2026/11/27 05:57:22.000000 [INF] JetStream cluster new stream leader for 'A > S'\n",
        );
        let started = datetime!(2026-11-27 00:27:12 UTC);
        let logs = std::slice::from_ref(&log);
        let start = start_in_log_time(logs, started, Some(3_000_000)).unwrap();
        let excerpt = log.excerpt(start, 60.0, &[]);
        assert_eq!((excerpt.omitted, excerpt.warnings), (0, 2));
        let lines: Vec<_> = excerpt
            .lines
            .iter()
            .map(|(at, line)| (*at, line.level.as_str()))
            .collect();
        assert_eq!(lines, [(0.5, "OUT"), (8.25, "WRN"), (10.0, "INF")]);
        let outside = log.excerpt(start - Duration::seconds(60), 5.0, &[]);
        assert_eq!(outside.lines, []);
        assert!(outside.is_outside_drill);
        // Ten minutes of preparation are not an offset, and the first line cannot follow the ready event.
        let early = started - Duration::minutes(10);
        assert_eq!(start_in_log_time(logs, early, Some(1_000_000)), None);
        let late = start_in_log_time(logs, early, Some(601_000_000)).unwrap();
        assert_eq!(start - late, Duration::minutes(10));
    }

    #[test]
    fn omits_lines_far_from_the_end_and_joins_panics() {
        let line = "[7] 2026/11/27 00:00:01.000000 [ERR] again\n";
        let last = "[7] 2026/11/27 00:00:09.000000 [ERR] fatal\npanic: out\n\ngoroutine 1:\n";
        let log = log(&(line.repeat(MAX_LINES + 3) + last));
        let started = datetime!(2026-11-27 00:00 UTC);
        let start = start_in_log_time(std::slice::from_ref(&log), started, None);
        let excerpt = log.excerpt(start.unwrap(), 9.0, &[]);
        assert_eq!((excerpt.lines.len(), excerpt.omitted), (MAX_LINES, 5));
        assert_eq!(excerpt.warnings, MAX_LINES + 5);
        let (_, last) = excerpt.lines.last().unwrap();
        assert_eq!(last.text, "panic: out / goroutine 1:");
        assert_eq!(start_in_log_time(&[], started, None), None);
    }
}

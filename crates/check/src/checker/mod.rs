//! Checkers: pure functions from the history of a drill to findings and metrics. They can be repeated on any
//! recorded history.

mod account;
mod account_index;
mod app_index;
mod apps;
mod batches;
mod client_index;
mod conditions;
mod configuration;
mod consumer_settings;
mod consumers;
mod copies;
mod copy_limits;
mod expectation;
mod finding;
mod foreign;
mod history_file;
mod index;
mod initial;
mod kv_bucket;
mod losses;
mod message_loss;
mod mirrors;
mod object_store;
mod outside;
mod points;
mod power;
mod record;
mod recovery;
mod recovery_point;
mod recovery_time;
mod sequences;
mod settings_index;
mod stored_messages;
mod stream_check;
mod stream_events;
mod stream_index;
mod thinning;
mod workers;

use std::collections::BTreeMap;
use std::time::Duration;

pub use finding::{CheckReport, Finding, FindingKind, Metrics};
pub use losses::{LostMessage, StreamLosses};
pub use record::RunRecord;
pub use recovery::WriteOutage;

#[doc(hidden)]
pub use account::consumer_violations;
#[doc(hidden)]
pub use apps::{Activity, AppMetrics, SilentConsumer, measure as measure_apps};
#[doc(hidden)]
pub use configuration::stream_changes;
#[doc(hidden)]
pub use history_file::{Checked, check_file};
#[doc(hidden)]
pub use losses::losses;
#[doc(hidden)]
pub use recovery::write_outage;
#[doc(hidden)]
pub use recovery_point::RecoveryMetrics;
#[doc(hidden)]
pub use recovery_time::recovery_span;
#[doc(hidden)]
pub use {index::HistoryIndex, stream_events::Replica, stream_index::StreamIndex};

use crate::history::{Event, LossScope, StepResult, TimedEvent};
use crate::model::{Safety, StreamSource, TestResult};
use lifeboat_archive::model::Retention;
use stream_check::StreamCheck;

/// The expectations of a scenario.
#[derive(Debug, Clone)]
pub struct Rules {
    /// The acknowledged messages that are expected to be lost.
    pub lost: LossScope,
    /// Maximum recovery time.
    pub recovery_time: Option<Duration>,
    /// Maximum write outage.
    pub write_outage: Option<Duration>,
    /// Minimum number of acknowledged messages per stream. With fewer, the drill is inconclusive.
    pub min_acknowledged: u64,
    /// Expectations of each stream, by name.
    pub streams: BTreeMap<String, StreamRules>,
}

/// The expectations of a stream.
#[derive(Debug, Clone)]
pub struct StreamRules {
    /// Number of replicas.
    pub replicas: usize,
    /// Names of the consumers.
    pub consumers: Vec<String>,
    /// When the stream evicts messages.
    pub retention: Retention,
    /// How the stream receives its messages.
    pub source: StreamSource,
}

/// Checks the history of a drill.
pub fn check(rules: &Rules, events: &[TimedEvent]) -> CheckReport {
    let index = HistoryIndex::new(events);
    let mut report = CheckReport::new();
    check_steps(events, &mut report);
    if rules.streams.is_empty() {
        let text = "the scenario has no stream, so no loss can be detected";
        report.not_checked(text.to_owned());
    }
    check_scope(rules, &index, &mut report);
    for name in rules.streams.keys() {
        match StreamCheck::new(rules, &index, name) {
            Some(stream) => check_stream(&stream, &mut report),
            None => report.not_checked(format!(
                "stream {name}: the history contains no message or replica of it"
            )),
        }
    }
    for (name, stream) in &rules.streams {
        let is_unused =
            (index.streams.get(name.as_str())).is_some_and(StreamIndex::is_unused_bucket);
        if stream.source == StreamSource::Objects && !is_unused {
            object_store::check_reads(rules.lost, events, &index, name, &mut report);
        }
    }
    kv_bucket::check_reads(rules, events, &index, &mut report);
    account::check(&index, &mut report);
    if (report.findings.iter()).all(|finding| finding.result != TestResult::Fail) {
        let names = rules.streams.keys();
        for stream in names.filter_map(|name| StreamCheck::new(rules, &index, name)) {
            stream.check_copies(&mut report);
        }
    }
    apps::check(rules, &index, &mut report);
    recovery::check(rules, &index, &mut report);
    let mut findings = report.findings.iter();
    if findings.any(|finding| finding.kind == FindingKind::NotRun) {
        ignore_liveness(rules.lost, &mut report.findings);
    }
    report.finish()
}

/// Mentions what the drill does not judge. If that is all streams, it shows nothing.
fn check_scope(rules: &Rules, index: &HistoryIndex<'_>, report: &mut CheckReport) {
    for text in &index.out_of_scope {
        report.mention(FindingKind::OutOfScope, (*text).to_owned());
    }
    let is_unjudged = |(name, rules): (&String, &StreamRules)| {
        index.streams.get(name.as_str()).is_some_and(|stream| {
            let is_unused = rules.source == StreamSource::Objects && stream.is_unused_bucket();
            (stream.settings.is_unjudged || is_unused) && stream.settings.initial.is_empty()
        })
    };
    if !rules.streams.is_empty() && rules.streams.iter().all(is_unjudged) {
        let text = "the messages of no stream can be checked, so no loss can be detected";
        report.not_checked(text.to_owned());
    }
}

fn check_stream(stream: &StreamCheck<'_>, report: &mut CheckReport) {
    if stream.stream_rules.source.is_published() {
        stream.count_publishes(report);
    }
    if stream.stream.is_deleted() && stream.stream.is_missing {
        if stream.stream_rules.source.is_published() {
            stream.check_published(report);
        }
        stream.check_sequences(report);
        return;
    }
    stream.check_readability(report);
    initial::check(stream, report);
    if stream.stream.settings.is_unjudged {
        return;
    }
    match stream.stream_rules.source {
        StreamSource::Publishers => stream.check_published(report),
        StreamSource::Mirror(_) | StreamSource::Sources(_) => stream.check_mirror(report),
        // The history does not contain the messages that clients publish for an object. Reads are checked instead.
        StreamSource::Objects => {}
    }
    stream.check_sequences(report);
    stream.check_conditions(report);
    stream.check_batches(report);
    stream.compare_replicas(report);
    stream.compare_reported_states(report);
    for consumer in &stream.stream_rules.consumers {
        stream.check_consumer(consumer, report);
        stream.check_returned_jobs(consumer, report);
    }
    stream.check_partial_backlogs(report);
}

/// Makes findings that do not concern safety inconclusive. If a step did not run, the cluster may not have reached
/// the state that the scenario expects, but safety violations are still failures.
fn ignore_liveness(lost: LossScope, findings: &mut [Finding]) {
    for finding in findings {
        let is_safety = match finding.kind.safety() {
            Safety::Always => true,
            Safety::UnlessLossExpected => lost == LossScope::Nothing,
            Safety::No => false,
        };
        if !is_safety && finding.result == TestResult::Fail {
            finding.result = TestResult::Inconclusive;
        }
    }
}

/// Adds findings for steps that failed or did not run, and for servers that panicked or hung.
fn check_steps(events: &[TimedEvent], report: &mut CheckReport) {
    let mut running = None;
    for timed in events {
        if let Event::StepStarted { text, .. } = &timed.event {
            running = Some(text.as_str());
        } else if let Event::StepFinished { result, .. } = &timed.event {
            let step = running.take().unwrap_or("a step");
            match result {
                StepResult::Done | StepResult::Withdrawn { .. } => {}
                StepResult::Failed { reason } => {
                    report.fail(FindingKind::StepFailed, format!("{step}: {reason}"));
                }
                StepResult::NotRun { reason } => report.not_run(format!("{step}: {reason}")),
            }
        } else if let Event::ServerPanicked { node, text } = &timed.event {
            let text = format!("the server on {node} exited with a panic: {text}");
            report.fail(FindingKind::ServerPanicked, text);
        } else if let Event::ServerHung { node, seconds } = &timed.event {
            let text =
                format!("the server on {node} hung: a request waited {seconds} s for a lock");
            report.fail(FindingKind::ServerHung, text);
        } else if let Event::DrillAborted { reason } = &timed.event {
            report.not_run(reason.clone());
        }
    }
    if let Some(step) = running {
        report.not_run(format!("{step}: the step did not finish"));
    }
}

#[cfg(test)]
mod tests;

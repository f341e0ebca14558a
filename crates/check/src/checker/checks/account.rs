//! Compares the account at the end of a drill with the intended one: streams and consumers exist with their
//! configurations, idle consumers have their backlog, and probe messages pass through.

use serde_json::{Map, Value};

use super::configuration::{consumer_changes, stream_changes};
use crate::checker::finding::{CheckReport, Finding, FindingKind};
use crate::checker::index::{AccountIndex, HistoryIndex};
use crate::history::{
    ConsumerState, IntendedConsumer, IntendedStream, Lookup, Presence, ProbeOutcome,
};
use crate::model::{ConsumerRules, TestResult};
use lifeboat_archive::model::count;

/// The most names of undeclared streams in a finding.
const MAX_NAMES: usize = 10;

pub(crate) fn check(index: &HistoryIndex<'_>, report: &mut CheckReport) {
    for stream in index.streams.values() {
        let account = &stream.account;
        let (Some(intended), Some(found)) = (account.intended, account.found) else {
            continue;
        };
        let name = &intended.name;
        match found {
            Lookup::Exists(_) if intended.presence == Presence::Deleted => {
                let text = format!("stream {name}: it should stay deleted, but it exists");
                report.fail(FindingKind::Unexpected, text);
            }
            Lookup::Exists(config) => check_stream(intended, config, account, report),
            Lookup::Missing if intended.presence == Presence::Present && !stream.is_missing => {
                let text = format!("stream {name}: it no longer exists, according to the servers");
                report.fail(FindingKind::ReplicaCount, text);
            }
            Lookup::Unknown { reason } if intended.has_quorum && !stream.is_missing => report
                .not_checked(format!(
                    "stream {name}: its configuration is unknown: {reason}"
                )),
            // The check of the replicas reports a missing stream.
            Lookup::Missing | Lookup::Unknown { .. } => {}
        }
    }
    mention_undeclared(index.undeclared, report);
}

fn check_stream(
    intended: &IntendedStream,
    config: &Map<String, Value>,
    account: &AccountIndex<'_>,
    report: &mut CheckReport,
) {
    let name = &intended.name;
    let changes = stream_changes(intended, config);
    if !changes.is_empty() {
        let text = format!("stream {name}: {}", changes.join("; "));
        report.fail(FindingKind::Misconfigured, text);
    }
    for consumer in &intended.consumers {
        let subject = format!("consumer {} of {name}", consumer.name);
        let is_deleted = consumer.presence == Presence::Deleted;
        match account.consumers.get(consumer.name.as_str()) {
            Some(Lookup::Exists(_)) if is_deleted => {
                let text = format!("{subject}: it should stay deleted, but it exists");
                report.fail(FindingKind::Unexpected, text);
            }
            Some(Lookup::Exists(state)) => {
                for (kind, text) in consumer_violations(consumer, state, config) {
                    report.fail(kind, format!("{subject}: {text}"));
                }
            }
            Some(Lookup::Missing) if !is_deleted => {
                let text = format!("{subject}: it no longer exists, according to the servers");
                report.fail(FindingKind::ConsumerMissing, text);
            }
            Some(Lookup::Unknown { reason }) if intended.has_quorum => {
                report.not_checked(format!("{subject}: its state is unknown: {reason}"));
            }
            Some(Lookup::Missing | Lookup::Unknown { .. }) | None => {}
        }
    }
    for (_, consumer, outcome) in &account.probes {
        let subject = match consumer {
            Some(consumer) => format!("consumer {consumer} of {name}"),
            None => format!("stream {name}"),
        };
        match outcome {
            ProbeOutcome::Rejected { reason } => {
                let text = format!("{subject}: the probe failed: {reason}");
                report.fail(FindingKind::Unusable, text);
            }
            ProbeOutcome::Unknown { reason } => {
                report.not_checked(format!("{subject}: the probe did not finish: {reason}"));
            }
            ProbeOutcome::Acknowledged(_)
            | ProbeOutcome::Received
            | ProbeOutcome::NotApplicable { .. } => {}
        }
    }
}

/// Returns how an existing consumer differs from the intended one. `stream` is the configuration of its stream.
pub fn consumer_violations(
    intended: &IntendedConsumer,
    state: &ConsumerState,
    stream: &Map<String, Value>,
) -> Vec<(FindingKind, String)> {
    let changes = consumer_changes(&intended.config, &state.config, stream);
    let changes = (!changes.is_empty()).then(|| (FindingKind::Misconfigured, changes.join("; ")));
    let skipped = skipped_backlog(state, intended).filter(|_| intended.is_idle);
    let skipped = skipped.map(|text| (FindingKind::Position, text));
    changes.into_iter().chain(skipped).collect()
}

/// Describes the messages that an idle consumer will not deliver. Servers count pending messages inexactly, so the count
/// matters only if the consumer has passed a stored message.
fn skipped_backlog(state: &ConsumerState, intended: &IntendedConsumer) -> Option<String> {
    let rules = ConsumerRules(&intended.config);
    let (delivered, last) = (state.delivered, state.last_sequence);
    if delivered > last.max(rules.skipped_sequences()) {
        return Some(format!(
            "its position is {delivered}, but the last sequence of the stream is {last}"
        ));
    }
    // The replicas show the backlog of other consumers.
    let owes_all = rules.delivers_all() && !intended.is_restored;
    (owes_all && delivered >= state.first_sequence && state.backlog < state.messages).then(|| {
        format!(
            "it has no client, but its backlog is {} of the {} in the stream",
            state.backlog,
            count(state.messages, "message")
        )
    })
}

fn mention_undeclared(streams: &[String], report: &mut CheckReport) {
    if streams.is_empty() {
        return;
    }
    let shown = streams.iter().take(MAX_NAMES).map(String::as_str);
    let more = (streams.len() > MAX_NAMES).then_some("…");
    let names: Vec<_> = shown.chain(more).collect();
    report.findings.push(Finding {
        kind: FindingKind::Undeclared,
        result: TestResult::Pass,
        text: format!(
            "the account also has {} that the scenario does not declare: {}",
            count(streams.len() as u64, "stream"),
            names.join(", ")
        ),
    });
}

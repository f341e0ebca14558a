//! Compares the account at the end of a drill with the intended one: streams and consumers exist with their
//! configurations, idle consumers have their backlog, and probe messages pass through.
//!
//! A stream gets no probe message if it is sealed or full, if the scenario expects it to have no quorum, or if the
//! probe would replace a real value under a limit per subject. The messages of a stream that a step deleted are no
//! loss, unless a promoted mirror replaces that stream.

use super::configuration::{consumer_changes, stream_changes};
use crate::checker::draft::{Draft, Subject};
use crate::checker::finding::FindingKind;
use crate::checker::index::{AccountIndex, Config, HistoryIndex};
use crate::history::{
    ConsumerState, IntendedConsumer, IntendedStream, Lookup, Presence, ProbeOutcome,
};
use crate::model::ConsumerRules;
use lifeboat_model::internal::{count, list_names};

const MISSING: &str = "it no longer exists, according to the servers";
const UNDELETED: &str = "it should stay deleted, but it exists";

pub(super) fn check(index: &HistoryIndex<'_>, report: &mut Draft) {
    for stream in index.streams.values() {
        let (account, out) = (&stream.account, &mut Subject::stream(report, stream.name));
        let (Some(intended), Some(found)) = (account.intended, account.found) else {
            continue;
        };
        match found {
            Lookup::Exists(_) if intended.presence == Presence::Deleted => {
                out.fail(FindingKind::Unexpected, UNDELETED);
            }
            Lookup::Exists(config) => check_stream(intended, config, account, out),
            Lookup::Missing if intended.presence == Presence::Present && !stream.is_missing => {
                out.fail(FindingKind::ReplicaCount, MISSING);
            }
            Lookup::Unknown { reason } if intended.has_quorum && !stream.is_missing => {
                out.not_checked(&format!("its configuration is unknown: {reason}"));
            }
            // The check of the replicas reports a missing stream.
            Lookup::Missing | Lookup::Unknown { .. } => {}
        }
    }
    // A service under test is meant to create its streams.
    let is_of_service = |name: &String| {
        let stream = index.streams.get(name.as_str());
        index.service.expected.is_some() && stream.is_some_and(|stream| stream.app_config.is_some())
    };
    let mut undeclared = index.undeclared.to_vec();
    undeclared.retain(|name| !is_of_service(name));
    mention_undeclared(&undeclared, report);
}

fn check_stream(
    intended: &IntendedStream,
    config: &Config,
    account: &AccountIndex<'_>,
    out: &mut Subject<'_>,
) {
    let changes = stream_changes(intended, config);
    if !changes.is_empty() {
        out.fail(FindingKind::Misconfigured, &changes.join("; "));
    }
    for consumer in &intended.consumers {
        let mut out = out.consumer(&consumer.name);
        let is_deleted = consumer.presence == Presence::Deleted;
        match account.consumers.get(consumer.name.as_str()) {
            Some(Lookup::Exists(_)) if is_deleted => out.fail(FindingKind::Unexpected, UNDELETED),
            Some(Lookup::Exists(state)) => {
                for (kind, text) in consumer_violations(consumer, state, config) {
                    out.fail(kind, &text);
                }
            }
            Some(Lookup::Missing) if !is_deleted => out.fail(FindingKind::ConsumerMissing, MISSING),
            Some(Lookup::Unknown { reason }) if intended.has_quorum => {
                out.not_checked(&format!("its state is unknown: {reason}"));
            }
            Some(Lookup::Missing | Lookup::Unknown { .. }) | None => {}
        }
    }
    for (_, consumer, outcome) in &account.probes {
        match consumer {
            Some(consumer) => check_probe(outcome, &mut out.consumer(consumer)),
            None => check_probe(outcome, out),
        }
    }
}

fn check_probe(outcome: &ProbeOutcome, out: &mut Subject<'_>) {
    if let ProbeOutcome::Rejected { reason } = outcome {
        out.fail(
            FindingKind::Unusable,
            &format!("the probe failed: {reason}"),
        );
    } else if let ProbeOutcome::Unknown { reason } = outcome {
        out.not_checked(&format!("the probe did not finish: {reason}"));
    }
}

/// Returns how an existing consumer differs from the intended one. `stream` is the configuration of its stream.
pub fn consumer_violations(
    intended: &IntendedConsumer,
    state: &ConsumerState,
    stream: &Config,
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

fn mention_undeclared(streams: &[String], report: &mut Draft) {
    if streams.is_empty() {
        return;
    }
    let all = count(streams.len() as u64, "stream");
    let names = list_names(streams);
    let text = format!("the account also has {all} that the scenario does not declare: {names}");
    report.drill().mention(FindingKind::Undeclared, &text);
}

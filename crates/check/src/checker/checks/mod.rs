//! The checks. Each compares the model with what replicas store, or with what clients found.

mod account;
mod batches;
mod conditions;
mod configuration;
mod consumers;
mod copies;
mod kv_bucket;
mod message_loss;
mod mirrors;
mod object_store;
mod replicas;
mod sequences;
mod stored_messages;
mod workers;

pub use account::consumer_violations;
pub use configuration::stream_changes;
pub(crate) use message_loss::loss_kinds;

use crate::checker::finding::CheckReport;
use crate::checker::state::{Model, StreamCheck};
use crate::model::{StreamSource, TestResult};

/// Checks all streams and consumers.
pub(crate) fn check(model: &Model<'_>, report: &mut CheckReport) {
    for name in (model.rules.streams.keys()).filter(|name| model.stream(name).is_none()) {
        report.not_checked(format!(
            "stream {name}: the history contains no message or replica of it"
        ));
    }
    for stream in model.streams() {
        check_stream(&stream, report);
    }
    for (name, rules) in &model.rules.streams {
        let is_unused = (model.stream(name)).is_some_and(|one| one.is_unused_bucket());
        if rules.source == StreamSource::Objects && !is_unused {
            object_store::check_reads(model, name, report);
        }
    }
    kv_bucket::check_reads(model, report);
    account::check(model.index, report);
    if (report.findings.iter()).all(|finding| finding.result != TestResult::Fail) {
        model
            .streams()
            .for_each(|stream| stream.check_copies(report));
    }
}

fn check_stream(stream: &StreamCheck<'_>, report: &mut CheckReport) {
    let source = &stream.stream_rules.source;
    if source.is_published() {
        stream.count_publishes(report);
    }
    let is_gone = stream.stream.is_deleted() && stream.stream.is_missing;
    if !is_gone {
        stream.check_readability(report);
    }
    stream.check_message_loss(report);
    if source.upstreams().is_empty() {
        stream.check_published(report);
    } else if !is_gone {
        stream.check_mirror(report);
    }
    stream.check_sequences(report);
    if is_gone {
        return;
    }
    stream.check_requested_stream(report);
    stream.check_conditions(report);
    stream.check_batches(report);
    // Servers publish to some streams until they stop.
    if !stream.stream.settings.is_unjudged {
        stream.compare_replicas(report);
        stream.compare_reported_states(report);
    }
    for consumer in stream.state.consumers.values() {
        stream.check_consumer(consumer, report);
        stream.check_returned_jobs(consumer, report);
    }
    stream.check_partial_backlogs(report);
}

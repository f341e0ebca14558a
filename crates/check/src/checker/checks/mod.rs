//! The checks. Each compares the model with what replicas store, or with what clients found.

mod account;
mod batches;
mod cluster;
mod conditions;
mod configuration;
mod consumers;
mod copies;
mod creation_time;
mod earlier_restores;
mod filters;
mod kv_bucket;
mod leftovers;
mod message_loss;
mod mirrors;
mod object_store;
mod removed;
mod replicas;
mod sequences;
mod stored_messages;
mod workers;

pub use account::consumer_violations;
pub use configuration::stream_changes;

use crate::checker::draft::{Draft, Subject};
use crate::checker::state::{Model, StreamCheck};
use crate::model::{StreamSource, TestResult};

/// Checks all streams and consumers.
pub(crate) fn check(model: &Model<'_>, report: &mut Draft) {
    for name in (model.rules.streams.keys()).filter(|name| model.stream(name).is_none()) {
        Subject::stream(report, name)
            .not_checked("the history contains no message or replica of it");
    }
    for stream in model.streams() {
        check_stream(&stream, &mut Subject::stream(report, stream.stream.name));
    }
    for (name, rules) in &model.rules.streams {
        let is_unused = (model.stream(name)).is_some_and(|one| one.is_unused_bucket());
        if rules.source == StreamSource::Objects && !is_unused {
            object_store::check_reads(model, name, &mut Subject::stream(report, name));
        }
    }
    for bucket in model
        .streams()
        .filter(|check| !check.is_declared() && check.stream.has_object_steps)
    {
        let name = bucket.stream.name;
        object_store::check_reads(model, name, &mut Subject::stream(report, name));
    }
    kv_bucket::check_reads(model, report);
    account::check(model.index, report);
    if (report.findings.iter()).all(|finding| finding.result != TestResult::Fail) {
        for stream in model.streams() {
            let out = &mut Subject::stream(report, stream.stream.name);
            stream.check_copies(out);
            stream.check_completed_jobs(out);
            stream.check_limits(out);
            stream.check_creation_time(out);
        }
    }
    cluster::check(model.index, report);
}

fn check_stream(stream: &StreamCheck<'_>, out: &mut Subject<'_>) {
    let source = &stream.stream_rules.source;
    if source.is_published() {
        stream.count_publishes(out);
    }
    let is_gone = stream.stream.is_deleted() && stream.stream.is_missing;
    if !is_gone {
        stream.check_readability(out);
    }
    stream.check_message_loss(out);
    stream.check_earlier_restores(out);
    if source.upstreams().is_empty() {
        stream.check_published(out);
    } else if !is_gone {
        stream.check_mirror(out);
    }
    stream.check_sequences(out);
    if is_gone {
        return;
    }
    stream.check_requested_stream(out);
    stream.check_conditions(out);
    stream.check_batches(out);
    // Servers publish to some streams until they stop.
    if !stream.stream.settings.is_unjudged {
        stream.compare_replicas(out);
        stream.compare_reported_states(out);
    }
    for consumer in stream.state.consumers.values() {
        let out = &mut out.consumer(consumer.name);
        stream.check_consumer(consumer, out);
        stream.check_returned_jobs(consumer, out);
    }
    stream.check_partial_backlogs(out);
}

//! Checks that the work on each subject was reported in the order of its stream.

use std::collections::BTreeMap;

use super::problem::{Cause, Harm, Problems};
use super::service::{Service, ServiceStream};
use crate::checker::state::{Journey, Worker};
use lifeboat_model::internal::Digest;

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    for (consumer, report) in &service.index.service.processed {
        for stream in &service.streams {
            for worker in &stream.workers {
                if consumer.is_none_or(|name| name == worker.consumer().name) {
                    check_worker(stream, worker, &report.items, problems);
                }
            }
        }
    }
}

fn check_worker<'a>(
    stream: &ServiceStream<'a>,
    worker: &Worker<'a>,
    items: &[Digest],
    problems: &mut Problems<'a>,
) {
    let mut by_name: BTreeMap<Digest, Vec<&Journey<'a>>> = BTreeMap::new();
    for journey in stream
        .journeys
        .iter()
        .filter(|journey| worker.work(journey).is_some())
    {
        for name in journey.names() {
            by_name.entry(name).or_default().push(journey);
        }
    }
    let mut newest = BTreeMap::new();
    for item in items {
        // An item of several messages does not say which one was done.
        let Some(&[journey]) = by_name.get(item).map(Vec::as_slice) else {
            continue;
        };
        let sequence = journey.entries.iter().map(|entry| entry.sequence).min();
        let newest = newest.entry(journey.subject()).or_insert(sequence);
        if sequence >= *newest {
            *newest = sequence;
        } else if worker.has_been_redelivered(journey) {
            problems.add(
                &stream.part_of(worker),
                journey,
                Harm::Overtaken,
                Cause::LateRedelivery,
            );
        } else {
            problems.add(
                &stream.part_of(worker),
                journey,
                Harm::Overtaken,
                Cause::ConcurrentWork,
            );
        }
    }
}

//! Compares the work that the test reports as done with the messages that the workers have acknowledged.

use super::items::Items;
use super::problem::{Cause, Gap, Harm, Problems};
use super::service::{Service, ServiceStream};
use super::timeline::Mishap;
use crate::checker::index::WorkReport;
use crate::checker::state::{Journey, Work, Worker};

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    for (consumer, report) in &service.index.service.processed {
        if service.index.service.has_orders || service.has_only_buckets() {
            continue;
        }
        let items = Items::new(&report.items);
        let mut compared = Vec::new();
        for stream in &service.streams {
            let named = stream
                .workers
                .iter()
                .filter(|worker| consumer.is_none_or(|name| name == worker.consumer().name));
            for worker in named {
                let assigned = Vec::from_iter(
                    stream
                        .journeys
                        .iter()
                        .filter(|journey| worker.work(journey).is_some()),
                );
                if items.concerns(assigned.iter().copied()) {
                    Comparison {
                        service,
                        stream,
                        worker,
                        report,
                    }
                    .check(&assigned, problems);
                    compared.extend(&stream.journeys);
                }
            }
        }
        problems.add_unrecorded(
            items.unmatched(compared).len(),
            Harm::Unknown,
            Cause::Gap(Gap::UnknownItems("processed")),
        );
    }
}

struct Comparison<'c, 'a> {
    service: &'c Service<'a>,
    stream: &'c ServiceStream<'a>,
    worker: &'c Worker<'a>,
    report: &'c WorkReport,
}

impl<'a> Comparison<'_, 'a> {
    fn check(&self, journeys: &[&Journey<'a>], problems: &mut Problems<'a>) {
        let part = self.stream.part_of(self.worker);
        let mut items = Items::new(&self.report.items);
        // `orders` compares the messages that have an ID.
        let mut journeys = journeys.to_vec();
        journeys.retain(|journey| {
            journey.ids.is_empty() && !self.service.is_poisoned(self.stream, journey)
        });
        for journey in &journeys {
            let is_processed = items.take(journey);
            let (harm, cause) = match self.worker.work(journey) {
                Some(Work::Acknowledged(event)) if !is_processed => match event < self.report.event
                {
                    // The worker can have recognized it as a repeat of an equal message.
                    true if items.contains(journey) => {
                        (Harm::Unknown, Cause::Gap(Gap::EqualPayloads))
                    }
                    true => (
                        Harm::NotProcessed,
                        cause_of_omission(self.service, self.worker, journey),
                    ),
                    false => (Harm::Unknown, Cause::Gap(Gap::LateWork)),
                },
                Some(_) | None => continue,
            };
            problems.add(&part, journey, harm, cause);
        }
        // Among equal messages, those that arrived again explain the further items.
        journeys.sort_by_key(|journey| !self.worker.has_seen_twice(journey));
        for journey in journeys.into_iter().filter(|journey| items.take(journey)) {
            let cause = cause_of_repeat(self.service, self.worker, journey)
                .unwrap_or(Cause::RepeatedInReport);
            problems.add(&part, journey, Harm::ProcessedAgain, cause);
        }
    }
}

/// Why a worker has acknowledged a message whose work is missing.
pub(super) fn cause_of_omission<'a>(
    service: &Service<'a>,
    worker: &Worker<'a>,
    journey: &Journey<'a>,
) -> Cause<'a> {
    if !worker.needs_acks() {
        return Cause::AckPolicy("none");
    }
    match service.timeline.mishap_of_ack(worker, journey) {
        Some(Mishap::FailureBefore) => Cause::IgnoredFailure,
        Some(Mishap::EarlierDelivery) => Cause::TakenForRepeat,
        Some(Mishap::EndAfter) => Cause::CrashAfterAck,
        Some(Mishap::FailureAfter) => Cause::AckBeforeCall,
        None => Cause::UnexplainedOmission,
    }
}

/// Why a worker has done the work of a message again. Returns nothing if the message arrived only once.
pub(super) fn cause_of_repeat<'a>(
    service: &Service<'a>,
    worker: &Worker<'a>,
    journey: &Journey<'a>,
) -> Option<Cause<'a>> {
    let timeline = &service.timeline;
    if timeline.find_overlap(worker, journey).is_some() {
        Some(
            worker
                .first_backoff()
                .map_or(Cause::SlowJob(worker.ack_wait()), Cause::Backoff),
        )
    } else if timeline.is_repeated_after_crash(worker, journey) {
        Some(Cause::CrashAfterWork)
    } else if worker.has_received_again(journey) {
        Some(Cause::NotIdempotent)
    } else if worker.has_seen_twice(journey) {
        Some(Cause::StoredTwice)
    } else {
        let mishap = timeline.mishap_of_ack(worker, journey);
        matches!(mishap, Some(Mishap::FailureBefore | Mishap::FailureAfter))
            .then_some(Cause::RepeatedCall)
    }
}

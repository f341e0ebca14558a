//! Compares the work that the test reports as done with the messages that the workers have acknowledged.

use super::items::Items;
use super::problem::{Cause, Harm, Problems};
use super::service::{Service, ServiceStream};
use crate::checker::index::WorkReport;
use crate::checker::state::{Journey, Work, Worker};

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    for (consumer, report) in &service.index.service.processed {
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
            items.count_unmatched(compared),
            Harm::Unknown,
            Cause::UnknownItems("processed"),
        );
    }
}

struct Comparison<'c, 'a> {
    stream: &'c ServiceStream<'a>,
    worker: &'c Worker<'a>,
    report: &'c WorkReport,
}

impl<'a> Comparison<'_, 'a> {
    fn check(&self, journeys: &[&Journey<'a>], problems: &mut Problems<'a>) {
        let part = self.stream.part_of(self.worker);
        let mut items = Items::new(&self.report.items);
        for journey in journeys {
            let is_processed = items.take(journey);
            let (harm, cause) = match self.worker.work(journey) {
                Some(Work::Acknowledged(event)) if !is_processed => match event < self.report.event
                {
                    // The worker can have recognized it as a repeat of an equal message.
                    true if items.contains(journey) => (Harm::Unknown, Cause::EqualPayloads),
                    true if self.worker.needs_acks() => (Harm::NotProcessed, Cause::AckBeforeWork),
                    true => (Harm::NotProcessed, Cause::AckPolicy("none")),
                    false => (Harm::Unknown, Cause::LateWork),
                },
                Some(_) | None => continue,
            };
            problems.add(&part, journey, harm, cause);
        }
        // Among equal messages, those that arrived again explain the further items.
        let mut journeys = journeys.to_vec();
        journeys.sort_by_key(|journey| !self.has_arrived_again(journey));
        for journey in journeys.into_iter().filter(|journey| items.take(journey)) {
            let cause = match self.has_arrived_again(journey) {
                true => Cause::NotIdempotent,
                false => Cause::RepeatedInReport,
            };
            problems.add(&part, journey, Harm::ProcessedAgain, cause);
        }
    }

    fn has_arrived_again(&self, journey: &Journey<'a>) -> bool {
        journey.entries.len() > 1 || self.worker.has_received_again(journey)
    }
}

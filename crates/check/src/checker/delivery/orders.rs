//! Compares each order with the reported work.

use std::collections::{BTreeMap, BTreeSet};

use super::items::Items;
use super::onward;
use super::order::{Job, Message, Order, last_finished};
use super::problem::{Cause, Gap, Harm, Problems, PublisherMistake};
use super::reports::{cause_of_omission, cause_of_repeat};
use super::service::Service;
use crate::checker::index::WorkReport;
use crate::checker::state::{Entry, Fate};
use crate::history::{AppEvent, SENDER};

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    let index = &service.index.service;
    let orders = Order::all(service);
    let accepted = Items::new(index.accepted.iter().flatten());
    if index.has_orders {
        check_unclaimed(service, &orders, problems);
    }
    for (consumer, report) in &index.processed {
        let done = Items::new(&report.items);
        if index.has_orders && report.items.is_empty() {
            problems.add_unrecorded(orders.len(), Harm::Unknown, Cause::Gap(Gap::EmptyReport));
        } else if index.has_orders || orders.iter().any(|order| done.count(&order.item) > 0) {
            for order in &orders {
                let mut jobs = order.jobs();
                jobs.retain(|job| consumer.is_none_or(|name| name == job.worker.consumer().name));
                match done.count(&order.item) {
                    0 => check_omission(service, order, &jobs, report, problems),
                    times if times > pieces_of_work(&jobs).max(accepted.count(&order.item)) => {
                        add_repeat(service, &jobs, problems);
                    }
                    _ => {}
                }
            }
        }
    }
    if index.has_orders {
        onward::check(service, &orders, &accepted, problems);
    }
}

/// A worker may do one piece of work for each subject of an order, such as `orders.created` and `orders.paid`.
fn pieces_of_work(jobs: &[Job<'_, '_>]) -> usize {
    let mut subjects: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for job in jobs {
        let worker = (job.message.stream.name, job.worker.consumer().name);
        subjects
            .entry(worker)
            .or_default()
            .insert(job.message.journey.subject());
    }
    subjects.values().map(BTreeSet::len).max().unwrap_or(1)
}

/// In a chain of workers, the earlier ones have passed the order on, so the last one has omitted the work.
fn check_omission<'a>(
    service: &Service<'a>,
    order: &Order<'_, 'a>,
    jobs: &[Job<'_, 'a>],
    report: &WorkReport,
    problems: &mut Problems<'a>,
) {
    let Some((job, event)) = last_finished(jobs).filter(|_| !problems.omitted.contains(order.id))
    else {
        return;
    };
    if event < report.event {
        job.add_to(
            problems,
            Harm::NotProcessed,
            cause_of_omission(service, job.worker, job.message.journey),
        );
    } else {
        job.add_to(problems, Harm::Unknown, Cause::Gap(Gap::LateWork));
    }
}

fn add_repeat<'a>(service: &Service<'a>, jobs: &[Job<'_, 'a>], problems: &mut Problems<'a>) {
    let redelivered = jobs.iter().rev().find_map(|job| {
        Some((
            job,
            cause_of_repeat(service, job.worker, job.message.journey)?,
        ))
    });
    let has_twin = |job: &&Job<'_, 'a>| {
        let journey = job.message.journey;
        let mut others = jobs.iter().map(|other| other.message.journey);
        others.any(|other| other.subject() == journey.subject() && !std::ptr::eq(other, journey))
    };
    let sent_again = || {
        Some((
            jobs.iter().rfind(has_twin)?,
            Cause::Publisher(PublisherMistake::OrderSentAgain),
        ))
    };
    let unexplained = || Some((jobs.last()?, Cause::RepeatedInReport));
    if let Some((job, cause)) = redelivered.or_else(sent_again).or_else(unexplained) {
        job.add_to(problems, Harm::ProcessedAgain, cause);
    }
}

/// Finds the stored orders that are meant for no worker. A service that only publishes has none at all.
fn check_unclaimed<'a>(
    service: &Service<'a>,
    orders: &[Order<'_, 'a>],
    problems: &mut Problems<'a>,
) {
    let index = service.index;
    let has_workers = service
        .streams
        .iter()
        .any(|stream| !stream.workers.is_empty());
    let mut events = index.apps.events.values().flatten();
    let is_deleted = events.any(|(_, event)| matches!(event, AppEvent::ConsumerDeleted(_)));
    for order in orders {
        let Message { stream, journey } = order.messages[0];
        let is_sent_by_drill = journey
            .sending
            .as_ref()
            .is_some_and(|sending| sending.first.app == SENDER);
        let is_lost = |entry: &Entry<'_>| entry.fate.is_some_and(Fate::is_loss);
        if (has_workers || is_sent_by_drill)
            && !journey.entries.iter().all(is_lost)
            && !problems.omitted.contains(order.id)
            && order.jobs().is_empty()
        {
            let cause = if is_deleted {
                Cause::ConsumerDeleted
            } else {
                Cause::NoWorker
            };
            problems.add(&stream.part(), journey, Harm::Waiting, cause);
        }
    }
}

//! Follows each ID through all messages that contain it, and compares that with the reported work.
//!
//! An order can be several messages: its retries in new envelopes, its later events, and what workers publish onward.

use std::collections::{BTreeMap, BTreeSet};

use super::items::Items;
use super::problem::{Cause, Gap, Harm, Problems, PublisherMistake};
use super::reports::{cause_of_omission, cause_of_repeat};
use super::service::{Service, ServiceStream};
use crate::checker::index::{EventNumber, WorkReport};
use crate::checker::state::{Entry, Fate, Journey, Work, Worker};
use crate::history::{AppEvent, SENDER};
use lifeboat_archive::internal::model::Digest;

/// If one in this many orders has an onward message, all need one. Only a few go to a stream for failures.
const ONWARD_SHARE: usize = 3;

struct Order<'s, 'a> {
    id: &'a str,
    item: Digest,
    /// Oldest first, and never empty.
    messages: Vec<Message<'s, 'a>>,
}

#[derive(Clone, Copy)]
struct Message<'s, 'a> {
    stream: &'s ServiceStream<'a>,
    journey: &'s Journey<'a>,
}

/// A message that is meant for a worker.
#[derive(Clone, Copy)]
struct Job<'s, 'a> {
    message: Message<'s, 'a>,
    worker: &'s Worker<'a>,
    work: Work,
}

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
        check_onward_messages(&orders, &accepted, problems);
    }
}

impl<'s, 'a> Order<'s, 'a> {
    fn all(service: &'s Service<'a>) -> Vec<Self> {
        let mut by_id: BTreeMap<&str, Vec<Message<'_, '_>>> = BTreeMap::new();
        for stream in &service.streams {
            for journey in &stream.journeys {
                for id in &journey.ids {
                    by_id
                        .entry(id)
                        .or_default()
                        .push(Message { stream, journey });
                }
            }
        }
        by_id.retain(|_, messages| {
            !messages
                .iter()
                .any(|message| service.is_poisoned(message.stream, message.journey))
        });
        let orders = by_id.into_iter().map(|(id, mut messages)| {
            messages.sort_by_key(|message| message.journey.sent_at_us());
            Self {
                id,
                item: Digest::of(id.as_bytes()),
                messages,
            }
        });
        orders.collect()
    }

    fn jobs(&self) -> Vec<Job<'s, 'a>> {
        let jobs = self.messages.iter().flat_map(|message| {
            message.stream.workers.iter().filter_map(|worker| {
                Some(Job {
                    message: *message,
                    worker,
                    work: worker.work(message.journey)?,
                })
            })
        });
        jobs.collect()
    }

    /// The stored messages with another subject than the first one.
    fn onward_messages(&self) -> impl Iterator<Item = &Message<'s, 'a>> {
        let first = self.messages[0].journey.subject();
        let messages = self.messages.iter();
        messages.filter(move |message| {
            message.journey.subject() != first && !message.journey.entries.is_empty()
        })
    }
}

impl<'a> Job<'_, 'a> {
    fn add_to(&self, problems: &mut Problems<'a>, harm: Harm, cause: Cause<'a>) {
        let Message { stream, journey } = self.message;
        problems.add(&stream.part_of(self.worker), journey, harm, cause);
    }
}

/// Returns the job that was acknowledged last, and that event, if all were.
fn last_finished<'s, 'a>(jobs: &[Job<'s, 'a>]) -> Option<(Job<'s, 'a>, EventNumber)> {
    let finished = jobs.iter().map(|job| {
        let Work::Acknowledged(event) = job.work else {
            return None;
        };
        Some((*job, event))
    });
    let finished: Option<Vec<_>> = finished.collect();
    finished?.into_iter().max_by_key(|(_, event)| *event)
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

/// Compares the orders with each other, because their onward messages are work that the recording shows.
fn check_onward_messages<'a>(
    orders: &[Order<'_, 'a>],
    accepted: &Items,
    problems: &mut Problems<'a>,
) {
    let forwarded = orders
        .iter()
        .filter(|order| order.onward_messages().next().is_some());
    if forwarded.count() * ONWARD_SHARE < orders.len() {
        return;
    }
    problems.has_onward_work = !orders.is_empty();
    for order in orders {
        let jobs = order.jobs();
        let mut subjects = BTreeSet::new();
        for Message { stream, journey } in order.onward_messages() {
            let is_repeat = !subjects.insert(journey.subject());
            if is_repeat
                && jobs
                    .iter()
                    .any(|job| job.worker.has_seen_twice(job.message.journey))
            {
                problems.add(
                    &stream.part(),
                    journey,
                    Harm::StoredAgain,
                    Cause::Publisher(PublisherMistake::ResultWithoutStableId),
                );
            }
        }
        if let Some((job, _)) = last_finished(&jobs)
            && subjects.is_empty()
            && accepted.count(&order.item) > 0
            && !problems.omitted.contains(order.id)
        {
            job.add_to(problems, Harm::NotProcessed, Cause::AckBeforePublish);
        }
    }
}

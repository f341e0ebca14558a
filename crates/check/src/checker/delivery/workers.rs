//! Finds the messages that workers have given up, or that still wait for them.

use serde_json::Value;

use super::items::Items;
use super::problem::{Cause, Harm, Problems};
use super::service::{Service, ServiceStream};
use crate::checker::index::HistoryIndex;
use crate::checker::state::{Work, Worker};
use crate::history::{AppConsumer, FaultKind};
use crate::model::ConsumerRules;
use lifeboat_model::internal::RetentionPolicy;

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    for stream in &service.streams {
        check_unclaimed(stream, service.index, problems);
        for worker in &stream.workers {
            check_backlog(service, stream, worker, problems);
            check_worker(
                service,
                stream,
                worker,
                cause_of_wait(worker, service.lacks_connection),
                problems,
            );
        }
    }
}

/// In a backlog alone, nothing but the worker's own queue can cause a redelivery.
fn check_backlog<'a>(
    service: &Service<'a>,
    stream: &ServiceStream<'a>,
    worker: &Worker<'a>,
    problems: &mut Problems<'a>,
) {
    let cause = worker
        .first_backoff()
        .map_or(Cause::Prefetch(worker.ack_wait()), Cause::Backoff);
    for journey in &stream.journeys {
        let overlap = service.timeline.find_overlap(worker, journey);
        if overlap.and_then(|event| service.index.service.fault_before(event))
            == Some(FaultKind::Backlog)
        {
            problems.add(&stream.part_of(worker), journey, Harm::Overdue, cause);
        }
    }
}

fn check_worker<'a>(
    service: &Service<'a>,
    stream: &ServiceStream<'a>,
    worker: &Worker<'a>,
    wait: Cause<'a>,
    problems: &mut Problems<'a>,
) {
    let index = worker.check.index;
    let part = stream.part_of(worker);
    let reports =
        [None, Some(worker.consumer().name)].map(|name| index.service.processed.get(&name));
    let processed = Items::new(
        reports
            .into_iter()
            .flatten()
            .flat_map(|report| &report.items),
    );
    let reports_replays = is_volatile(worker) && !index.allows_repeats;
    for journey in &stream.journeys {
        if service.is_poisoned(stream, journey) {
            continue;
        }
        if reports_replays && worker.has_restarted_before(journey) {
            problems.add(
                &part,
                journey,
                Harm::Replayed,
                cause_of_lost_position(worker),
            );
        }
        let (harm, cause) = match worker.work(journey) {
            None | Some(Work::Acknowledged(_)) => continue,
            Some(Work::Unacknowledged)
                if matches!(wait, Cause::StoppedFetching | Cause::StoppedPulling(_))
                    && worker.has_received_again(journey) =>
            {
                (Harm::Waiting, Cause::NotAcknowledged)
            }
            Some(Work::Unacknowledged | Work::Undelivered) => (Harm::Waiting, wait),
            // The service can have handled it in another way, such as a dead-letter queue.
            Some(_) if processed.contains(journey) => continue,
            Some(Work::Terminated | Work::Exhausted) if !index.service.poisoned.is_empty() => {
                (Harm::GivenUp, Cause::FailedWithPoison)
            }
            Some(Work::Terminated | Work::Exhausted)
                if service.timeline.is_retried_within_outage(worker, journey) =>
            {
                (Harm::GivenUp, Cause::RetriesWithinOutage)
            }
            Some(Work::Terminated) => (Harm::GivenUp, Cause::Terminated),
            Some(Work::Exhausted) => (Harm::GivenUp, cause_of_exhaustion(worker)),
            Some(Work::Skipped) => (Harm::GivenUp, cause_of_lost_position(worker)),
            Some(Work::Discarded) => (Harm::GivenUp, Cause::StreamLimits),
        };
        problems.add(&part, journey, harm, cause);
    }
}

/// Finds the messages that none of the workers of their stream is offered.
fn check_unclaimed<'a>(
    stream: &ServiceStream<'a>,
    index: &HistoryIndex<'_>,
    problems: &mut Problems<'a>,
) {
    let Some(first) = stream
        .workers
        .first()
        .filter(|worker| !worker.may_be_observer())
    else {
        return;
    };
    let is_queue = first.check.stream_rules.retention.policy == RetentionPolicy::WorkQueue;
    let accepted = Items::new(index.service.accepted.iter().flatten());
    let processed = Items::new(
        index
            .service
            .processed
            .values()
            .flat_map(|report| &report.items),
    );
    for journey in stream
        .journeys
        .iter()
        .filter(|journey| journey.sending.is_some())
    {
        let Some(entry) = journey.entries.first() else {
            continue;
        };
        let is_settled =
            |worker: &Worker<'a>| worker.work(journey).is_some() || worker.is_withdrawn(entry);
        if stream.workers.iter().any(is_settled) || processed.contains(journey) {
            continue;
        }
        let (harm, cause) = if stream
            .workers
            .iter()
            .any(|worker| worker.consumer().matches(entry.subject))
        {
            (Harm::GivenUp, Cause::LateConsumer)
        } else if index.service.has_orders {
            // `orders` finds those that no worker of any stream has got.
            continue;
        } else if is_queue || (accepted.contains(journey) && !index.service.processed.is_empty()) {
            (Harm::Waiting, Cause::NoFilter)
        } else {
            (Harm::Unselected, Cause::NoFilter)
        };
        problems.add(&stream.part(), journey, harm, cause);
    }
}

fn cause_of_wait<'a>(worker: &Worker<'a>, lacks_connection: bool) -> Cause<'a> {
    let service = &worker.check.index.service;
    let consumer = AppConsumer::new(worker.check.stream.name, worker.consumer().name);
    if lacks_connection {
        Cause::NotReconnected
    } else if worker.is_gone() {
        cause_of_lost_position(worker)
    } else if service.stall.is_some() && !service.poisoned.is_empty() {
        Cause::BlockedByPoison
    } else if !worker.has_acknowledged() && worker.consumer().deliveries.len() > 1 {
        Cause::NotAcknowledged
    } else if !worker.consumer().deleted.is_empty() {
        Cause::ConsumerDeleted
    } else if service.stall.is_some() {
        let pull = service.last_pulls.get(&consumer).copied();
        pull.map_or(Cause::StoppedFetching, Cause::StoppedPulling)
    } else {
        Cause::NotAwaited
    }
}

fn cause_of_exhaustion<'a>(worker: &Worker<'a>) -> Cause<'a> {
    match worker.consumer().rules() {
        Some(rules) if !rules.acks_each => Cause::AckPolicy(&rules.ack_policy),
        rules => rules
            .and_then(|rules| rules.max_deliver)
            .map_or(Cause::NotAcknowledged, Cause::MaxDeliver),
    }
}

fn cause_of_lost_position<'a>(worker: &Worker<'a>) -> Cause<'a> {
    let service = &worker.check.index.service;
    match worker.config() {
        _ if worker.consumer().is_ephemeral() => Cause::EphemeralConsumer,
        _ if !worker.consumer().deleted.is_empty() && worker.is_gone() => Cause::ConsumerDeleted,
        _ if service.has_fault(FaultKind::DeletedConsumer) && worker.is_gone() => {
            Cause::NotRecreated
        }
        Some(config) if config.get("mem_storage") == Some(&Value::Bool(true)) => {
            Cause::ConsumerInMemory
        }
        Some(config) if ConsumerRules(config).limit("inactive_threshold").is_some() => {
            Cause::ConsumerExpires
        }
        Some(_) | None => Cause::ConsumerLost,
    }
}

/// Whether its settings let the consumer lose its position. After a crash, other consumers can repeat their last deliveries.
fn is_volatile(worker: &Worker<'_>) -> bool {
    !worker.may_be_observer()
        && matches!(
            cause_of_lost_position(worker),
            Cause::EphemeralConsumer | Cause::ConsumerInMemory
        )
}

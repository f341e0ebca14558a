//! Checks the messages that workers publish for an order. Without a report, they are the only work that a drill sees.

use std::collections::{BTreeMap, BTreeSet};

use super::items::Items;
use super::order::{Message, Order, last_finished};
use super::problem::{Cause, Harm, Problems, PublisherMistake};
use super::service::Service;

/// If no order precedes the faults, this share of the orders with an onward message shows that all need one. Only a few go to a
/// stream for failures.
const ONWARD_SHARE: usize = 3;

pub(super) fn check<'a>(
    service: &Service<'a>,
    orders: &[Order<'_, 'a>],
    accepted: &Items,
    problems: &mut Problems<'a>,
) {
    let has_report = !service.index.service.processed.is_empty();
    for orders in kinds_of(orders).into_values() {
        if !needs_onward_messages(service, &orders) {
            continue;
        }
        problems.has_onward_work = true;
        for order in orders {
            check_repeats(order, problems);
            if !has_report
                && !is_forwarded(order)
                && accepted.count(&order.item) > 0
                && !problems.omitted.contains(order.id)
                && let Some((job, _)) = last_finished(&order.jobs())
            {
                job.add_to(problems, Harm::NotProcessed, Cause::AckBeforePublish);
            }
        }
    }
}

/// Groups the orders by their first subject, without the ID in it.
fn kinds_of<'o, 's, 'a>(orders: &'o [Order<'s, 'a>]) -> BTreeMap<String, Vec<&'o Order<'s, 'a>>> {
    let mut kinds: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for order in orders {
        let subject = order.messages[0].journey.subject().replace(order.id, "");
        kinds.entry(subject).or_default().push(order);
    }
    kinds
}

/// A worker can publish an event for only some orders. The orders before the first fault show that.
fn needs_onward_messages(service: &Service<'_>, orders: &[&Order<'_, '_>]) -> bool {
    let index = service.index;
    let first_fault = index.service.first_fault();
    let first_fault_us = first_fault.map_or(u64::MAX, |event| index.events[event].at_us);
    let (early, late): (Vec<&Order<'_, '_>>, Vec<_>) = orders
        .iter()
        .partition(|order| order.messages[0].journey.sent_at_us() < first_fault_us);
    if early.is_empty() {
        let forwarded = late.iter().filter(|order| is_forwarded(order));
        forwarded.count() * ONWARD_SHARE >= late.len()
    } else {
        early.into_iter().all(is_forwarded)
    }
}

fn is_forwarded(order: &Order<'_, '_>) -> bool {
    order.onward_messages().next().is_some()
}

fn check_repeats<'a>(order: &Order<'_, 'a>, problems: &mut Problems<'a>) {
    let jobs = order.jobs();
    if !jobs
        .iter()
        .any(|job| job.worker.has_seen_twice(job.message.journey))
    {
        return;
    }
    let mut subjects = BTreeSet::new();
    for Message { stream, journey } in order.onward_messages() {
        if !subjects.insert(journey.subject()) {
            let cause = Cause::Publisher(PublisherMistake::ResultWithoutStableId);
            problems.add(&stream.part(), journey, Harm::StoredAgain, cause);
        }
    }
}

//! Compares the accepted orders with the reported work where only buckets carry them.
//!
//! A key can be written twice, and a watcher need not see every value. So the traffic proves nothing.

use std::collections::BTreeSet;

use super::items::Items;
use super::problem::{Cause, Gap, Harm, Problems};
use super::service::Service;
use crate::checker::state::Journey;
use lifeboat_model::internal::Digest;

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    if !service.uses_buckets {
        return;
    }
    let index = &service.index.service;
    let in_streams = BTreeSet::from_iter(
        service
            .journeys()
            .chain(&service.strays)
            .flat_map(Journey::names),
    );
    let is_in_bucket = |item: &Digest| {
        let is_sent = index
            .ids
            .get(item)
            .is_some_and(|id| !id.messages.is_empty());
        (is_sent || service.has_only_buckets()) && !in_streams.contains(item)
    };
    let mut accepted = Items::new(index.accepted.iter().flatten());
    accepted.retain(is_in_bucket);
    if index.processed.is_empty() {
        let unreported = accepted.distinct().filter(|_| index.has_orders);
        problems.add_unrecorded(unreported.count(), Harm::Unknown, Cause::Gap(Gap::NoReport));
    }
    for report in index.processed.values() {
        let mut done = Items::new(&report.items);
        done.retain(is_in_bucket);
        let missing = accepted
            .distinct()
            .filter(|item| done.count(item) == 0)
            .count();
        if index.has_orders && report.items.is_empty() {
            problems.add_unrecorded(missing, Harm::Unknown, Cause::Gap(Gap::EmptyReport));
        } else {
            problems.add_unrecorded(missing, Harm::NeverDone, Cause::BucketWorkMissing);
        }
        let repeated = done
            .distinct()
            .filter(|item| done.count(item) > accepted.count(item).max(1));
        problems.add_unrecorded(
            repeated.count(),
            Harm::ProcessedAgain,
            Cause::BucketWorkRepeated,
        );
    }
}

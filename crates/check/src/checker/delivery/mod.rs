//! Counts what has become of the messages of a service. With `delivery` in `[expect]`, those counts decide the result.
//!
//! `service` and `timeline` read the model, and `wording` and `story` describe the problems that the other modules find.

mod buckets;
mod items;
mod metrics;
mod moment;
mod onward;
mod order;
mod orders;
mod poison;
mod problem;
mod publishers;
mod reports;
mod sequence;
mod service;
mod story;
mod surroundings;
mod timeline;
mod wording;
mod workers;

pub use metrics::DeliveryMetrics;
pub use moment::{Moment, Party};
pub use story::MessageStory;

use super::draft::Draft;
use super::state::Model;
use crate::history::DeliveryGuarantee;
use problem::{Harm, Problems};
use service::Service;

/// Returns nothing if the drill has neither applications nor an expectation.
pub(crate) fn check(model: &Model<'_>, report: &mut Draft) -> Option<DeliveryMetrics> {
    let index = model.index;
    for reason in &index.service.missed_faults {
        report.drill().not_checked(reason);
    }
    if index.apps.has_gaps || (index.apps.events.is_empty() && index.service.expected.is_none()) {
        return None;
    }
    let service = Service::of(model);
    let mut problems = Problems::default();
    publishers::check(&service, &mut problems);
    workers::check(&service, &mut problems);
    reports::check(&service, &mut problems);
    orders::check(&service, &mut problems);
    poison::check(&service, &mut problems);
    buckets::check(&service, &mut problems);
    if index.service.expects_order {
        sequence::check(&service, &mut problems);
    }
    if let Some(expected) = index.service.expected {
        let has_report = !index.service.processed.is_empty();
        if index.service.expects_order && !has_report {
            report
                .drill()
                .not_checked("`ordered` was not checked, because the work was not reported");
        }
        let needs_work = index.requires_evidence && expected != DeliveryGuarantee::AtLeastOnce;
        if needs_work && !has_report && has_hidden_work(&service, &problems) {
            report.drill().not_checked(&format!("`{expected}` was not checked, because the work was not reported; report it with `processed` or `report_work`, or set `unchecked = \"anything\"`"));
        }
        if service.journeys().next().is_none()
            && !(service.uses_buckets && (has_report || index.service.has_orders))
        {
            report.drill().not_checked("`delivery` was not checked, because no recorded client used a stream other than a bucket");
        }
        for name in index.service.processed.keys().flatten() {
            let mut workers = service.streams.iter().flat_map(|stream| &stream.workers);
            if !workers.any(|worker| worker.consumer().name == *name) {
                report.drill().not_checked(&format!("the work of consumer {name} was reported, but no recorded client reads a consumer with that name"));
            }
        }
        if index.service.stall.is_some() && problems.count(Harm::Waiting) == 0 {
            report.drill().not_checked("`wait_consumed` gave up on the workers, although they have acknowledged each message once; check that they still run, and that their consumers exist");
        }
        wording::add_findings(&problems, expected, &index.service, report);
    }
    Some(DeliveryMetrics::of(&service, &problems))
}

/// Whether workers had messages, and the recording does not show what they did with them.
fn has_hidden_work(service: &Service<'_>, problems: &Problems<'_>) -> bool {
    let used = || {
        service
            .streams
            .iter()
            .filter(|stream| !stream.journeys.is_empty())
    };
    // Without the IDs of orders, any stream that has no worker can hold the results.
    let has_results = if service.index.service.has_orders {
        problems.has_onward_work
    } else {
        used().any(|stream| stream.workers.is_empty())
    };
    !has_results && used().any(|stream| !stream.workers.is_empty())
}

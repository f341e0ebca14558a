//! Finds the stored messages that a consumer of an application has passed without delivering them.

use lifeboat_archive::model::count;

use crate::checker::Rules;
use crate::checker::finding::{CheckReport, FindingKind};
use crate::checker::index::HistoryIndex;
use crate::history::AppEvent;
use crate::model::matches as matches_subject;

pub(super) fn check(rules: &Rules, index: &HistoryIndex<'_>, report: &mut CheckReport) {
    let events = || index.apps.events.values().flatten();
    if events().any(|(_, event)| matches!(event, AppEvent::Unrecorded { .. })) {
        return;
    }
    let mut checked = Vec::new();
    for (_, event) in events() {
        let AppEvent::AckFloor(consumer, filters, floor) = event else {
            continue;
        };
        let (name, stream) = (consumer.name.as_str(), consumer.stream.as_str());
        let of_workload = rules.streams.get(stream).map(|rules| &rules.consumers);
        let is_shared = of_workload.is_some_and(|all| all.contains(&consumer.name));
        let found = (index.streams.get(stream)).zip(index.apps.streams.get(stream));
        let Some((stored, apps)) = found.filter(|_| !is_shared && !checked.contains(&consumer))
        else {
            continue;
        };
        checked.push(consumer);
        // It may have started anywhere.
        let first = apps.first_delivered(name).unwrap_or(u64::MAX);
        let replica = stored.complete_replicas().into_values().next();
        let messages = replica.into_iter().flat_map(|replica| &replica.messages);
        let skipped: Vec<_> = messages
            .filter(|one| (first..=*floor).contains(&one.sequence))
            .filter(|one| {
                let matches = |filter: &String| matches_subject(filter, &one.subject);
                (filters.is_empty() || filters.iter().any(matches))
                    && !apps.was_delivered(name, one)
            })
            .collect();
        if let Some(oldest) = skipped.first() {
            let text = format!(
                "consumer {name} of {stream}: it has passed {} that no application received ({} at sequence {})",
                count(skipped.len() as u64, "stored message"),
                oldest.subject,
                oldest.sequence
            );
            report.fail(FindingKind::Undelivered, text);
        }
    }
}

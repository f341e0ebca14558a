//! Measures the recovery and the write outage, and compares them with the limits of the scenario.

mod losses;
mod outage;
mod recovery_point;
mod recovery_time;
mod replica_timeline;

use std::time::Duration;

pub use losses::{LostMessage, StreamLosses, count_consumed, losses};
pub use outage::{WriteOutage, write_outage};
pub use recovery_point::RecoveryMetrics;
pub use recovery_time::recovery_span;

use super::draft::{Draft, Subject};
use super::finding::FindingKind;
use super::state::Model;
use lifeboat_model::internal::count;
use outage::outages_by_region;

/// Measures both times and compares them with their limits.
pub(crate) fn check(model: &Model<'_>, report: &mut Draft) -> RecoveryMetrics {
    let (rules, index) = (model.rules, model.index);
    losses::count_absent(model, &mut report.metrics);
    let is_unfinished = report
        .findings
        .iter()
        .any(|finding| finding.kind == FindingKind::ConsumerMissing)
        || model.streams().any(|check| check.is_unrestored());
    let recovery = recovery_span(model)
        .filter(|_| !is_unfinished)
        .map(|(fault, recovered)| Duration::from_micros(recovered.saturating_sub(fault)));
    report.metrics.recovery_seconds = recovery.map(|time| time.as_secs_f64());
    if let Some(limit) = rules.recovery_time {
        compare("recovery time", recovery, limit, report);
    }
    let outage = write_outage(index)
        .map(|outage| Duration::from_micros(outage.to_us.saturating_sub(outage.from_us)));
    report.metrics.write_outage_seconds = outage.map(|time| time.as_secs_f64());
    report.metrics.write_outage_by_region = outages_by_region(index);
    if let Some(limit) = rules.write_outage {
        compare("write outage", outage, limit, report);
    }
    let (measured, harmed) = RecoveryMetrics::measure(model);
    if let Some(limit) = index.max_destroyed {
        let destroyed = measured.destroyed_in_recovery;
        if destroyed > limit {
            // The finding of an unexpected loss has its own cause.
            let advice = match model.streams().any(|stream| stream.has_unexpected_loss()) {
                true => "",
                false => {
                    ". Restore only the lost streams, and stop the publishers until the restore has finished. To accept the loss, set `max_destroyed` in [expect]"
                }
            };
            let text = format!(
                "the recovery destroyed {} that a stream still had, or had acknowledged after the fault; the limit is {limit}{advice}",
                count(destroyed, "message")
            );
            Subject::streams(report, &harmed).fail(FindingKind::Destroyed, &text);
        }
    }
    measured
}

fn compare(name: &str, measured: Option<Duration>, limit: Duration, report: &mut Draft) {
    match measured {
        Some(time) if time <= limit => {}
        Some(time) => {
            let text = format!("the {name} was {time:.1?}; the limit is {limit:?}");
            report.drill().fail(FindingKind::TooSlow, &text);
        }
        None => report
            .drill()
            .not_checked(&format!("the {name} could not be measured")),
    }
}

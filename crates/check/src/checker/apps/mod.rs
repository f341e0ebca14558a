//! Checks the applications of a drill: their acknowledged messages are stored, and they work after the last step.

mod activity;
mod losses;
mod metrics;
mod resumption;
mod skipped;

pub use activity::{Activity, SilentConsumer};
pub use metrics::AppMetrics;

use super::Rules;
use super::finding::{CheckReport, FindingKind};
use super::index::HistoryIndex;
use super::stream_check::StreamCheck;
use lifeboat_archive::model::count;
use losses::Losses;
use resumption::AppCheck;

pub(super) fn check(rules: &Rules, index: &HistoryIndex<'_>, report: &mut CheckReport) {
    let losses = Losses::find(rules, index);
    for stream in &losses.unread {
        // The check of a declared stream reports that.
        if !rules.streams.contains_key(*stream) {
            report.metrics.unread_streams += 1;
            report.not_checked(format!(
                "stream {stream}: it could not be read, so the messages of applications were not checked"
            ));
        }
    }
    report.metrics.removed += losses.removed;
    report.metrics.evicted += losses.evicted;
    skipped::check(rules, index, report);
    for app in AppCheck::all(index) {
        app.check(report);
        let metrics = AppMetrics::of(&app, &losses);
        report.metrics.acknowledged += metrics.acknowledged;
        report.metrics.rejected += metrics.rejected;
        report.metrics.unknown += metrics.unknown;
        report.metrics.lost += metrics.lost;
        let violations = losses.of(app.name).filter(|lost| !lost.is_allowed);
        let violations: Vec<_> = violations.collect();
        for lost in violations.chunk_by(|one, next| one.stream == next.stream) {
            let (first, last) = (&lost[0].message, &lost[lost.len() - 1].message);
            let text = format!(
                "app {}: stream {} lacks {} ({} at sequence {} to {} at sequence {})",
                app.name,
                lost[0].stream,
                count(lost.len() as u64, "acknowledged message"),
                first.publish.subject,
                first.ack.sequence,
                last.publish.subject,
                last.ack.sequence
            );
            let stream = StreamCheck::new(rules, index, lost[0].stream);
            if stream.is_some_and(|stream| stream.may_be_on_unread_replicas(report)) {
                report.not_checked(format!(
                    "{text}, but a majority of its replicas was not read"
                ));
            } else {
                report.fail(FindingKind::AppLost, text);
            }
        }
    }
}

/// Measures each application.
pub fn measure(rules: &Rules, index: &HistoryIndex<'_>) -> Vec<AppMetrics> {
    let losses = Losses::find(rules, index);
    let apps = AppCheck::all(index);
    apps.map(|app| AppMetrics::of(&app, &losses)).collect()
}

/// Returns the lost messages of all applications: each with its stream, the event at which it was sent, and the time of its
/// acknowledgement.
pub(super) fn lost_messages<'a>(
    rules: &Rules,
    index: &HistoryIndex<'a>,
) -> impl Iterator<Item = (&'a str, usize, u64)> + use<'a> {
    let (lost, events) = (Losses::find(rules, index).lost.into_iter(), index.events);
    lost.map(move |lost| {
        (
            lost.stream,
            lost.sent_event,
            events[lost.message.event].at_us,
        )
    })
}

#[cfg(test)]
mod tests;

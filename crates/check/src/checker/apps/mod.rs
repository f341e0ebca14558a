//! Checks that the applications of a drill work after the last step, and measures them. Their messages and consumers are
//! checked with all others.

mod activity;
mod metrics;
mod resumption;

pub use activity::{Activity, SilentConsumer};
pub use metrics::{AppMetrics, LostRange};
pub(crate) use resumption::{AppCheck, last_disruption};

use super::finding::CheckReport;
use super::state::Model;

pub(crate) fn check(model: &Model<'_>, report: &mut CheckReport) -> Vec<AppMetrics> {
    let apps = AppCheck::all(model.index).map(|app| {
        app.check(report);
        let metrics = AppMetrics::of(&app, model);
        report.metrics.acknowledged += metrics.acknowledged;
        report.metrics.rejected += metrics.rejected;
        report.metrics.unknown += metrics.unknown;
        metrics
    });
    apps.collect()
}

#[cfg(test)]
mod tests;

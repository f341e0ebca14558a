//! Checks that the applications of a drill work after the last step, and measures them. Their messages and consumers are
//! checked with all others.

mod activity;
mod metrics;
mod resumption;

pub use activity::{Activity, SilentConsumer};
pub use metrics::{AppMetrics, LostRange};
pub(crate) use resumption::{AppCheck, last_disruption};

use super::draft::{Draft, Part};
use super::state::Model;

pub(crate) fn check(model: &Model<'_>, report: &mut Draft) -> Vec<AppMetrics> {
    let apps = AppCheck::all(model.index).map(|app| {
        app.check(&mut report.about(Part::App(app.name.to_owned())));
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

//! Checks that the applications of a drill work after the last step, and measures them. Their messages and consumers are
//! checked with all others.

mod activity;
mod metrics;
mod resumption;

pub use activity::{Activity, SilentConsumer};
pub use metrics::{AppMetrics, LostRange};
pub(crate) use resumption::{AppCheck, last_disruption};

use super::draft::{Draft, Subject};
use super::finding::Part;
use super::state::Model;
use crate::history::{AppEvent, DRIVER, InstanceChange, InstanceEvent, SENDER};
use crate::model::FindingKind;

pub(crate) fn check(model: &Model<'_>, report: &mut Draft) -> Vec<AppMetrics> {
    let apps = AppCheck::all(model.index).map(|app| {
        let out = &mut report.about(Part::App(app.name.to_owned()));
        check_permissions(&app, out);
        check_restarts(&app, out);
        if ![SENDER, DRIVER].contains(&app.name) || model.index.apps.has_gaps {
            app.check(out);
        }
        let metrics = AppMetrics::of(&app, model);
        report.metrics.acknowledged += metrics.acknowledged;
        report.metrics.rejected += metrics.rejected;
        report.metrics.unknown += metrics.unknown;
        metrics
    });
    apps.collect()
}

/// A library can try a subject and do without it, so a denial only explains other findings.
fn check_permissions(app: &AppCheck<'_>, out: &mut Subject<'_>) {
    for (_, event) in app.events {
        if let AppEvent::Denied(denial) = event {
            return out.mention(
                FindingKind::OutOfScope,
                &format!("its user may not {denial}"),
            );
        }
    }
}

/// An exit loses nothing by itself if another instance takes over.
fn check_restarts(app: &AppCheck<'_>, out: &mut Subject<'_>) {
    for (_, event) in app.events {
        if let AppEvent::Instance(InstanceEvent {
            instance,
            change: InstanceChange::Exited { reason },
        }) = event
        {
            return out.mention(
                FindingKind::AppExited,
                &format!("instance {instance} {reason}"),
            );
        }
    }
}

#[cfg(test)]
mod tests;

//! Checks the history file of a drill.

use std::path::Path;

use super::apps::{AppMetrics, measure as measure_apps};
use super::finding::CheckReport;
use super::index::HistoryIndex;
use super::recovery_point::RecoveryMetrics;
use super::thinning::Survey;
use super::{Rules, check};
use crate::history::{HistoryError, TimedEvent, visit_history};
use crate::model::TestResult;

/// Shorter files are always checked whole, which needs up to about 150 MB.
const THIN_FROM_BYTES: u64 = 10 << 20;

/// The report of a drill, and the metrics that are stored beside it.
pub type Checked = (CheckReport, (RecoveryMetrics, Vec<AppMetrics>));

#[doc(hidden)]
pub fn check_file(rules: &Rules, path: &Path) -> Result<Checked, HistoryError> {
    let read = |visit: &mut dyn FnMut(TimedEvent)| visit_history(path, visit)?.map_or(Ok(()), Err);
    if path
        .metadata()
        .is_ok_and(|file| file.len() >= THIN_FROM_BYTES)
        && let Some(checked) = confirm_pass(rules, read)?
    {
        return Ok(checked);
    }
    let mut events = Vec::new();
    read(&mut |event| events.push(event))?;
    Ok(check_and_measure(rules, &events))
}

/// Returns the result of a history if it passes without its flawless messages. `read` is called twice.
pub(super) fn confirm_pass<E>(
    rules: &Rules,
    read: impl Fn(&mut dyn FnMut(TimedEvent)) -> Result<(), E>,
) -> Result<Option<Checked>, E> {
    let Some(mut survey) = Survey::new(rules) else {
        return Ok(None);
    };
    read(&mut |event| survey.add(&event))?;
    let Some(survey) = survey.finish() else {
        return Ok(None);
    };
    let mut events = Vec::new();
    read(&mut |event| events.extend(survey.thin(event)))?;
    let fewest = survey.thinned().min().unwrap_or(0);
    let rules = Rules {
        min_acknowledged: rules.min_acknowledged.saturating_sub(fewest),
        ..rules.clone()
    };
    let (mut report, metrics) = check_and_measure(&rules, &events);
    report.metrics.acknowledged += survey.thinned().sum::<u64>();
    Ok((report.result == TestResult::Pass).then_some((report, metrics)))
}

fn check_and_measure(rules: &Rules, events: &[TimedEvent]) -> Checked {
    let report = check(rules, events);
    let index = HistoryIndex::new(events);
    let recovery = RecoveryMetrics::measure(rules, &index);
    (report, (recovery, measure_apps(rules, &index)))
}

//! Checks the history file of a drill.

use std::path::Path;

use super::index::HistoryIndex;
use super::rules::Rules;
use super::state::Model;
use super::thinning::Survey;
use super::verdict::{CheckOutput, judge};
use crate::history::{HistoryError, TimedEvent, visit_history};
use crate::model::TestResult;

/// Shorter files are always checked whole, which needs up to about 150 MB.
const THIN_FROM_BYTES: u64 = 10 << 20;

/// Checks and measures the history in a file.
pub fn check_file(rules: &Rules, path: &Path) -> Result<CheckOutput, HistoryError> {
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
    Ok(judge(&Model::new(rules, &HistoryIndex::new(&events))))
}

/// Returns the result of a history if it passes without its flawless messages. `read` is called twice.
pub(crate) fn confirm_pass<E>(
    rules: &Rules,
    read: impl Fn(&mut dyn FnMut(TimedEvent)) -> Result<(), E>,
) -> Result<Option<CheckOutput>, E> {
    let Some(mut survey) = Survey::new(rules) else {
        return Ok(None);
    };
    read(&mut |event| survey.add(&event))?;
    let Some(survey) = survey.finish() else {
        return Ok(None);
    };
    let mut events = Vec::new();
    read(&mut |event| events.extend(survey.thin(event)))?;
    let mut index = HistoryIndex::new(&events);
    for (name, thinned) in survey.thinned() {
        if let Some(stream) = index.streams.get_mut(name) {
            stream.thinned = thinned;
        }
    }
    let checked = judge(&Model::new(rules, &index));
    Ok((checked.report.result == TestResult::Pass).then_some(checked))
}

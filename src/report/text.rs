//! Formats runs as text.

use crate::checker::RunRecord;
use crate::matrix::RetestedFailure;

/// Formats runs with their findings and artifacts.
pub fn summary(runs: &[RunRecord]) -> String {
    lifeboat_drill::summary::runs_text(runs, &retested(runs))
}

/// States whether known failures still occur on versions that are newer than the last measured one.
pub(super) fn retested(runs: &[RunRecord]) -> Vec<String> {
    let retested = RetestedFailure::in_runs(runs);
    retested.iter().map(ToString::to_string).collect()
}

//! Formats runs as text.

use super::skipped::skipped_lines;
use crate::checker::RunRecord;
use crate::matrix::{RetestedFailure, SkippedDrill};

/// Formats runs with their findings and artifacts.
pub fn summary(runs: &[RunRecord]) -> String {
    summary_with_skipped(runs, &[])
}

pub(crate) fn summary_with_skipped(runs: &[RunRecord], skipped: &[SkippedDrill]) -> String {
    lifeboat_drill::summary::runs_text(runs, &[retested(runs), skipped_lines(skipped)].concat())
}

/// States whether known failures still occur on versions that are newer than the last measured one.
pub(super) fn retested(runs: &[RunRecord]) -> Vec<String> {
    let retested = RetestedFailure::in_runs(runs);
    retested.iter().map(ToString::to_string).collect()
}

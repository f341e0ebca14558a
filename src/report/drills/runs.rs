//! What a command has run and skipped. Each format of its report is a method.

use crate::checker::Run;
use lifeboat_lab::internal::matrix::{RetestedFailure, SkippedDrill};

/// The report of some runs.
#[derive(Debug, Clone, Copy)]
pub struct RunsReport<'a> {
    pub(crate) runs: &'a [Run],
    pub(crate) skipped: &'a [SkippedDrill],
}

impl<'a> RunsReport<'a> {
    /// Reports runs of which none was skipped.
    pub fn of(runs: &'a [Run]) -> Self {
        Self { runs, skipped: &[] }
    }

    /// The known failures that have run on versions that are newer than the last measured one.
    pub(super) fn retested(self) -> Vec<RetestedFailure> {
        RetestedFailure::in_runs(self.runs)
    }

    pub(super) fn retested_lines(self) -> Vec<String> {
        self.retested().iter().map(ToString::to_string).collect()
    }
}

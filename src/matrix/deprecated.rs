//! The names of release 1b3dcf3 in this module.

use lifeboat_archive::renamed;

use super::{Cell, Results, RunKey, Table};
use crate::checker::RunRecord;
use crate::model::TestResult;
use crate::scenario::Source;

mod current {
    pub(super) use crate::matrix::{PlannedRun, RunKey, RunSummary};
}

types! {
    Brief => RunSummary;
    Done => RunKey;
    Planned => PlannedRun;
}

renamed! { Cell:
    verdict => result(self: &Self) -> Option<TestResult>;
    verdicts => results(self: &Self) -> impl Iterator<Item = (TestResult, usize)>;
}

renamed! { Results:
    expect_what_is_known => update_expected_results(self: &mut Self, sources: &[Source]) -> ();
}

renamed! { Table:
    joined_with => merge(self: Self, later: Self) -> Self;
    runs_of => run_count(self: &Self, run: &RunKey) -> usize;
    without_evidence => without_artifacts(self: Self) -> Self;
}

#[doc(hidden)]
impl Table {
    #[deprecated = "use `from_runs`"]
    pub fn of<'a>(runs: impl IntoIterator<Item = (&'a str, &'a RunRecord)>) -> Self {
        Self::from_runs(runs)
    }
}

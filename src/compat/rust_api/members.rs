//! The methods and variants of release 1b3dcf3, for the types of this crate.

use std::path::{Path, PathBuf};
use std::time::Duration;

use lifeboat_check::renamed;

use crate::artifacts::RunDirectory;
use crate::checker::RunRecord;
use crate::exit::Exit;
use crate::matrix::{Cell, Results, RunKey, Table};
use crate::model::TestResult;
use crate::scenario::{Catalog, Scenario, ScenarioRecorder, Source, TypedStep};
use crate::spec::Diagnostic;

renamed! { Exit: Broken => Failed }

renamed! { Cell:
    verdict => result(self: &Self) -> Option<TestResult>;
    verdicts => results(self: &Self) -> impl Iterator<Item = (TestResult, usize)>;
}

renamed! { Results:
    expect_what_is_known => update_expected_results(self: &mut Self, sources: &[Source]) -> ();
}

renamed! { RunDirectory:
    of_another => unowned(path: PathBuf) -> Self;
}

renamed! { Scenario:
    inverted => negative_control(self: &Self) -> Self;
}

renamed! { ScenarioRecorder:
    begin => start(path: &Path, text: &str) -> Result<(Self, Vec<String>), Diagnostic>;
    pause => push_pause(self: &mut Self, time: Duration) -> ();
    remark => push_comment(self: &mut Self, text: &str) -> ();
}

renamed! { Table:
    joined_with => merge(self: Self, later: Self) -> Self;
    runs_of => run_count(self: &Self, run: &RunKey) -> usize;
    without_evidence => without_artifacts(self: Self) -> Self;
}

#[doc(hidden)]
impl Catalog {
    #[deprecated = "use `all` and `Source::is_core`"]
    pub fn core(&self) -> impl Iterator<Item = &Source> {
        self.all().iter().filter(|source| source.is_core())
    }
}

#[doc(hidden)]
impl Table {
    #[deprecated = "use `from_runs`"]
    pub fn of<'a>(runs: impl IntoIterator<Item = (&'a str, &'a RunRecord)>) -> Self {
        Self::from_runs(runs)
    }
}

#[doc(hidden)]
impl TypedStep {
    #[deprecated = "use `parse`"]
    pub fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
}

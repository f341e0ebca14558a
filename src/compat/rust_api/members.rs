//! The methods and variants of release 1b3dcf3, for the types of this crate.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::artifacts::RunDirectory;
use crate::checker::RunRecord;
use crate::exit::Exit;
use crate::history::NodeStatus;
use crate::matrix::{Cell, Results, RunKey, Table};
use crate::model::{FindingKind, StreamSource, TestResult};
use crate::scenario::{Catalog, Scenario, ScenarioRecorder, Source, TypedStep};
use crate::spec::Diagnostic;

/// Defines methods that call their replacement, and constants for variants without fields.
macro_rules! renamed {
    ($type:ty: $($old:ident => $new:ident($($name:ident: $argument:ty),*) -> $result:ty;)*) => {
        #[doc(hidden)]
        impl $type {$(
            #[deprecated = concat!("use `", stringify!($new), "`")]
            pub fn $old($($name: $argument),*) -> $result {
                Self::$new($($name),*)
            }
        )*}
    };
    ($type:ty: $($old:ident => $new:ident),*) => {
        #[doc(hidden)]
        #[expect(non_upper_case_globals, reason = "they were variants")]
        impl $type {$(
            #[deprecated = concat!("use `", stringify!($new), "`")]
            pub const $old: Self = Self::$new;
        )*}
    };
}

renamed! { Exit: Broken => Failed }

renamed! { FindingKind:
    LostHead => LostPrefix, LostHole => LostMiddle, LostTail => LostSuffix, NotCarriedOut => NotRun,
    OriginHoldsMore => MirrorBehind, ReadWrong => WrongRead, ReplicaLacks => ReplicaIncomplete,
    ReplicasDiffer => ReplicaDivergence, Skipped => Undelivered
}

renamed! { NodeStatus: Silent => Unresponsive }

renamed! { TestResult: Broken => Fail, Held => Pass }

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

renamed! { RunRecord:
    broken_by => failed_by(self: &Self) -> Vec<FindingKind>;
    verdict => result(self: &Self) -> TestResult;
}

renamed! { Scenario:
    inverted => negative_control(self: &Self) -> Self;
}

renamed! { ScenarioRecorder:
    begin => start(path: &Path, text: &str) -> Result<(Self, Vec<String>), Diagnostic>;
    pause => push_pause(self: &mut Self, time: Duration) -> ();
    remark => push_comment(self: &mut Self, text: &str) -> ();
}

renamed! { StreamSource:
    origins => upstreams(self: &Self) -> &[String];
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

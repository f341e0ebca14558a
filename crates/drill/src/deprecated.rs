//! The methods that the types of this crate had in release 1b3dcf3.

use std::path::{Path, PathBuf};
use std::time::Duration;

use lifeboat_archive::renamed;

use crate::artifacts::RunDirectory;
use crate::scenario::{Catalog, Scenario, ScenarioRecorder, Source, TypedStep};
use crate::spec::Diagnostic;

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

#[doc(hidden)]
impl Catalog {
    #[deprecated = "use `all` and `Source::is_core`"]
    pub fn core(&self) -> impl Iterator<Item = &Source> {
        self.all().iter().filter(|source| source.is_core())
    }
}

#[doc(hidden)]
impl TypedStep {
    #[deprecated = "use `parse`"]
    pub fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
}

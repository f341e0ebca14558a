//! All that a qualification has found out.

use std::path::PathBuf;

use lifeboat_compare::{Comparison, Features};
use serde::Serialize;

use super::change::Change;
use super::defects::KnownDefect;
use super::stage::StageReport;

#[derive(Debug, Default, Serialize)]
pub struct Qualification {
    pub from: String,
    pub to: String,
    /// The day on which it ran, such as `2027-01-05`.
    pub date: String,
    /// What the team is known to use.
    pub features: Features,
    #[serde(skip)]
    pub has_buckets: bool,
    pub stages: Vec<StageReport>,
    pub refused_definitions: Vec<Refusal>,
    /// Those that only the new version has.
    pub known_defects: Vec<KnownDefect>,
    /// Those that only the old version has.
    pub fixed_defects: Vec<KnownDefect>,
    pub answers: Option<Comparison>,
    /// One for each difference of the `answers`.
    #[serde(skip)]
    pub changes: Vec<Change>,
    pub requires_way_back: bool,
    /// The checks that were planned, and could not run.
    pub unfinished: Vec<Unfinished>,
    /// What is left out on purpose.
    pub notes: Vec<String>,
    /// Where the drills, runs and differences are.
    #[serde(skip)]
    pub directory: PathBuf,
}

/// A check that could have rejected the upgrade.
#[derive(Debug, Clone, Serialize)]
pub struct Unfinished {
    pub check: Check,
    pub reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Check {
    Definitions,
    Answers,
}

impl Check {
    pub fn name(self) -> &'static str {
        match self {
            Self::Definitions => "definitions",
            Self::Answers => "answers",
        }
    }

    pub fn unfinished(self, reason: impl Into<String>) -> Unfinished {
        Unfinished {
            check: self,
            reason: reason.into(),
        }
    }
}

/// A stream, or consumers of it, that only the old version creates.
#[derive(Debug, Serialize)]
pub struct Refusal {
    pub stream: String,
    /// Empty if the stream itself is refused.
    pub consumers: Vec<String>,
    pub error_code: u32,
    /// The words of the server.
    pub reason: String,
}

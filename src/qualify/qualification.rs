//! All that a qualification has found out.

use std::path::PathBuf;

use lifeboat_compare::{Comparison, Features};
use serde::Serialize;

use super::change::Change;
use super::defects::KnownDefect;
use super::stage::StageReport;

#[derive(Debug, Default, Serialize)]
pub(crate) struct Qualification {
    pub(crate) from: String,
    pub(crate) to: String,
    /// The day on which it ran, such as `2027-01-05`.
    pub(crate) date: String,
    /// What the team is known to use.
    pub(crate) features: Features,
    #[serde(skip)]
    pub(crate) has_buckets: bool,
    pub(crate) stages: Vec<StageReport>,
    pub(crate) refused_definitions: Vec<Refusal>,
    /// Those that only the new version has.
    pub(crate) known_defects: Vec<KnownDefect>,
    /// Those that only the old version has.
    pub(crate) fixed_defects: Vec<KnownDefect>,
    pub(crate) answers: Option<Comparison>,
    /// One for each difference of the `answers`.
    #[serde(skip)]
    pub(crate) changes: Vec<Change>,
    pub(crate) requires_way_back: bool,
    /// The checks that were planned, and could not run.
    pub(crate) unfinished: Vec<Unfinished>,
    /// What is left out on purpose.
    pub(crate) notes: Vec<String>,
    /// Where the drills, runs and differences are.
    #[serde(skip)]
    pub(crate) directory: PathBuf,
}

/// A check that could have rejected the upgrade.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Unfinished {
    pub(crate) check: Check,
    pub(crate) reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Check {
    Definitions,
    Answers,
}

impl Check {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Definitions => "definitions",
            Self::Answers => "answers",
        }
    }

    pub(crate) fn unfinished(self, reason: impl Into<String>) -> Unfinished {
        Unfinished {
            check: self,
            reason: reason.into(),
        }
    }
}

/// A stream, or consumers of it, that only the old version creates.
#[derive(Debug, Serialize)]
pub(crate) struct Refusal {
    pub(crate) stream: String,
    /// Empty if the stream itself is refused.
    pub(crate) consumers: Vec<String>,
    pub(crate) error_code: u32,
    /// The words of the server.
    pub(crate) reason: String,
}

//! Searches for defects of servers with random drills: draws schedules from the steps, runs them, and reduces those that
//! fail. Start with [`Session`].
//!
//! The seed alone decides which drills are drawn. Each step draws itself from the planned state of the cluster
//! (`spec::cluster_plan`), which also knows the steps that depend on others. Steps that can't run are skipped.

mod compare_versions;
mod drawing;
mod exploration;
mod faults;
mod features;
mod finding;
mod inconclusive;
mod known_drills;
mod part_model;
mod reduce;
mod repeat;
mod schedule;
mod session;
mod settings;
mod short_timers;
mod subject_settings;
mod summary;
mod trial;

pub use exploration::{Exploration, ExplorationError, FILE};
pub use finding::{ExploredDefect, Rate};
pub use reduce::Reduction;
pub use session::{ExploreError, ExploreListener, Extent, Session};
pub use summary::{DefectSummary, Ending, Request, Summary, Unfinished};
pub use trial::TrialRunner;

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// What random drills may do to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// A majority of the replicas keeps its disks: every lost message is a defect
    Strict,
    /// Any disk can be lost: replicas still have to agree at the end
    BeyondQuorum,
    /// Only normal operation: publishing, filters, deleting, scaling, upgrades
    NoFaults,
    /// Like `Strict`, and each drill damages a Raft log or snapshot
    RaftFiles,
}

impl FromStr for Mode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let modes = [
            Self::Strict,
            Self::BeyondQuorum,
            Self::NoFaults,
            Self::RaftFiles,
        ];
        let mode = modes.into_iter().find(|mode| mode.name() == text);
        mode.ok_or_else(|| format!("unknown mode `{text}`"))
    }
}

impl Mode {
    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Strict => "strict",
            Self::BeyondQuorum => "beyond-quorum",
            Self::NoFaults => "no-faults",
            Self::RaftFiles => "raft-files",
        }
    }
}

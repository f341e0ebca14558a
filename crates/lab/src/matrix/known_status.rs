//! Whether known failures still occur on server versions that are newer than the last measured one.

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;

use super::cell::Cell;
use super::table::Table;
use lifeboat_check::checker::Run;
use lifeboat_check::model::TestResult;
use lifeboat_model::internal::count;

/// Whether a known failure occurred.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(tag = "status", rename_all = "kebab-case")]
pub enum KnownStatus {
    /// At least one run had the known failure.
    StillFailing {
        /// Number of runs with the known failure.
        failed: usize,
        /// Number of runs.
        runs: usize,
    },
    /// No run failed.
    NotSeen {
        /// Number of runs that passed.
        runs: usize,
    },
}

impl KnownStatus {
    /// Returns nothing on a measured version, or if the runs failed in another way or were inconclusive.
    pub fn of(cell: &Cell) -> Option<Self> {
        if !cell.expected.is_unmeasured() {
            return None;
        }
        let failures = cell.history.iter();
        let failures = failures.filter(|run| run.result != TestResult::Pass);
        let known = failures.filter(|run| cell.expected.is_met_by(run.result, &run.failed_by));
        match (known.count(), cell.runs) {
            (0, _) => {
                (cell.failed == 0 && cell.passed > 0).then_some(Self::NotSeen { runs: cell.passed })
            }
            (failed, runs) => Some(Self::StillFailing { failed, runs }),
        }
    }
}

impl fmt::Display for KnownStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |runs: usize| count(runs as u64, "run");
        match *self {
            Self::StillFailing { failed, runs } => {
                write!(f, "still failing in {failed} of {}", text(runs))
            }
            Self::NotSeen { runs } => write!(f, "not seen in {}", text(runs)),
        }
    }
}

/// A known failure on a server version that is newer than the last measured one.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct RetestedFailure {
    /// Name of the scenario.
    scenario: String,
    /// Version of the server.
    server: String,
    #[serde(flatten)]
    pub status: KnownStatus,
}

impl RetestedFailure {
    pub fn in_table(table: &Table) -> Vec<Self> {
        let retested = table.cells().filter_map(|(row, server, cell)| {
            Some(Self {
                status: KnownStatus::of(cell)?,
                scenario: row.scenario.clone(),
                server: server.to_owned(),
            })
        });
        retested.collect()
    }

    pub fn in_runs<'a>(runs: impl IntoIterator<Item = &'a Run>) -> Vec<Self> {
        Self::in_table(&Table::from_runs(runs.into_iter().map(|run| ("", run))))
    }
}

impl fmt::Display for RetestedFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scenario, server) = (&self.scenario, &self.server);
        write!(f, "{scenario} on {server}: known failure {}", self.status)
    }
}

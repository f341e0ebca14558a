//! Matrices: the results of many drills on many server versions. This module plans, stores and summarizes the
//! runs; it does not start servers.
//!
//! All tables are computed from the lines of the results file. The track record, `scenarios/track-record.json`, keeps all
//! runs of the built-in drills. It identifies them by a digest of what the drill does, and by that of the server binary.

mod cell;
mod comparison;
mod evidence;
mod known_status;
mod plan;
mod results;
#[cfg(test)]
mod sample;
mod skipped;
mod table;
#[cfg(test)]
mod tests;

pub use cell::{Cell, Change, Range, RunSummary};
pub use comparison::{ComparedDrill, Comparison, Trend};
pub use known_status::{KnownStatus, RetestedFailure};
pub use plan::{Partition, PlannedRun, plan, repetitions};
pub use results::{RUNS, Results, ResultsError, RunKey};
pub use skipped::{PARTITION, SkipCause, SkipList, SkippedDrill, UNFINISHED, read_skipped};
pub use table::{Row, Server, Table};

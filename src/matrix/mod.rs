//! Matrices: the results of many drills on many server versions. This module plans, stores and summarizes the
//! runs; it does not start servers.

mod cell;
mod digests;
mod plan;
mod results;
#[cfg(test)]
mod sample;
mod table;

pub use crate::compat::rust_api::kept_modules::matrix::*;
pub use cell::{Cell, Change, Range, RunSummary};
pub(crate) use digests::CurrentDigests;
pub use plan::{Partition, PlannedRun, plan};
pub(crate) use results::RUNS;
pub use results::{Results, ResultsError, RunKey};
pub use table::{Row, Server, Table};

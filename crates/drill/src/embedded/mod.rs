//! Drills and restore tests for the Rust tests of other projects. They run the same code as the commands.

mod drill;
mod error;
mod restore_test;
mod results;
mod running;
mod servers;

pub use drill::Drill;
pub use error::{Error, Result};
pub use restore_test::RestoreTest;
pub use results::{DrillResult, RestoreTestResult};
pub use running::{Access, RunningDrill};

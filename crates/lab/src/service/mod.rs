//! The drills of `drill service`: which of them fit a service, their scenarios, and what their runs amount to. It does no input
//! or output.

mod batch;
mod calls;
mod description;
mod drills;
mod profile;
mod results;
mod scenario;
mod steps;

pub use batch::Batch;
pub use calls::{CallRow, CallTable, reached_calls};
pub use description::{DefinedStream, Orders, Service};
pub use drills::{Obstacle, ServiceDrill};
pub use profile::Profile;
pub use results::{DrillRow, ServiceResults, Verdict};

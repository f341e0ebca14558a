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

pub(crate) use batch::Batch;
pub(crate) use calls::{CallRow, CallTable, reached_calls};
pub(crate) use description::{DefinedStream, Orders, Service};
pub(crate) use drills::{Obstacle, ServiceDrill};
pub(crate) use profile::Profile;
pub(crate) use results::{DrillRow, ServiceResults, Verdict};

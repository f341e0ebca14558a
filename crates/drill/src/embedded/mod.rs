//! Drills and restore tests for the Rust tests of other projects. They run the same code as the commands.
//!
//! This API exposes no type of a client library, whose versions would break its callers.

mod builder;
mod client;
mod drill;
mod error;
#[rustfmt::skip]
pub mod generated;
mod log_keeper;
mod node;
mod options;
mod progress;
mod restore_test;
mod results;
mod running;
mod service;
mod step_fields;
mod steps;
mod stream;
mod values;
mod worker;

pub use builder::DrillBuilder;
pub use client::Client;
pub use drill::Drill;
pub use error::{Error, ErrorKind, Result};
pub use node::Node;
pub use restore_test::RestoreTest;
pub use results::{DrillResult, RestoreTestResult};
pub use running::{Access, RunningDrill};
pub use steps::{Backup, DiskCopy};
pub use stream::{Setting, Stream};

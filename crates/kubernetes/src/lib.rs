//! Installs a copy of a Helm release of NATS in a new namespace, and observes its pods.
//!
//! It calls `helm` and `kubectl`, which runbooks need anyway. This crate offers no stable API.

// From the top down to plain values.

mod release;

mod cluster;

mod chart;

mod cause;
mod error;
mod json;
mod tool;

pub use chart::{
    Chart, Generated, Guard, OverridesFile, Summary, check_chart, find_overrides, update_overrides,
};
pub use cluster::{Context, Sweep};
pub use error::{Error, Refusal, Result};
pub use release::{Goal, Release, ReleaseOptions};
pub use tool::find_tools;

//! Recovery drills for NATS JetStream, on real servers, in any Rust test.
//!
#![doc = include_str!("../README.md")]

// From the top down to plain values.

#[warn(missing_docs)]
mod embedded;
#[doc(hidden)]
pub mod internal;

mod summary;

mod drill;
mod restore_test;

mod scenario;

mod steps;

mod environment;

mod interception;
mod probe;
mod traffic;

mod artifacts;
mod compat;
mod model;

use lifeboat_check::{checker, history};

#[doc(inline)]
pub use embedded::generated as options;
pub use embedded::{
    Access, Backup, Client, DiskCopy, Drill, DrillBuilder, DrillResult, Error, ErrorKind, Node,
    RestoreTest, RestoreTestResult, Result, RunningDrill, Setting, Stream,
};
pub use lifeboat_check::checker::{
    AppMetrics, Coverage, DeliveryMetrics, Finding, FindingKind, LostRange, MessageStory, Metrics,
    Moment, Party,
};
pub use lifeboat_check::history::{
    DeliveryGuarantee, LossScope, NodeObservation, NodeStatus, Observation, ReplicaObservation,
    StreamObservation,
};
pub use lifeboat_check::model::TestResult;
pub use lifeboat_harness::Runtime;
#[doc(inline)]
pub use lifeboat_spec::internal::{FAULTS, Fault, SERVICE_FAULTS};

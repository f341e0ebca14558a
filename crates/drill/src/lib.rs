//! Recovery drills for NATS JetStream, on real servers, in any Rust test.
//!
#![doc = include_str!("../README.md")]
//!
//! Items that this documentation does not show serve the command line of Lifeboat, and can change in any release.

// From the top down to plain values.

mod deprecated;
mod embedded;

#[doc(hidden)]
pub mod summary;

#[doc(hidden)]
pub mod drill;
#[doc(hidden)]
pub mod restore_test;

#[doc(hidden)]
pub mod scenario;

#[doc(hidden)]
pub mod steps;

#[doc(hidden)]
pub mod environment;

mod interception;
mod probe;
#[doc(hidden)]
pub mod spec;
mod traffic;

#[doc(hidden)]
pub mod access;

#[doc(hidden)]
pub mod artifacts;
#[doc(hidden)]
pub mod compat;
#[doc(hidden)]
pub mod model;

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
pub use spec::{FAULTS, Fault, SERVICE_FAULTS};

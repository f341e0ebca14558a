//! Lifeboat tests the recovery of NATS JetStream on real servers.
//!
#![doc = include_str!("embedded/example.md")]
//!
//! The modules are listed from the command line down to plain values.

pub mod cli;
pub mod command;
pub mod exit;
pub mod ui;

mod embedded;

pub mod html_report;

pub mod report;

mod explore;
mod lab;

mod drill;

mod restore_test;

pub mod matrix;

pub use lifeboat_check::checker;
pub mod scenario;

mod steps;

mod environment;

mod probe;
mod spec;
mod traffic;

pub use lifeboat_check::history;

pub mod artifacts;
mod compat;
pub mod model;

pub use compat::rust_api::*;
pub use embedded::{
    Access, Drill, DrillResult, Error, RestoreTest, RestoreTestResult, Result, RunningDrill,
};

//! Lifeboat tests the recovery of NATS JetStream on real servers.
//!
//! This crate has the command line, with its reports, labs, matrices and explorations. A test that only runs drills
//! compiles faster with [`lifeboat_drill`], from which [`Drill`] and [`RestoreTest`] come.

// From plain values up to the command line.

#[macro_use]
mod compat;
pub mod model;
pub mod scenario;
mod scheduler;

pub mod matrix;

mod explore;
mod lab;

pub mod report;

pub mod html_report;

pub mod cli;
pub mod command;
pub mod exit;
pub mod ui;

mod deprecated;

mod qualify;
mod service;

use lifeboat_drill::{drill, environment, restore_test, spec, steps};

pub use deprecated::*;
pub use lifeboat_check::{checker, history};
pub use lifeboat_drill::{
    Access, Backup, Client, DiskCopy, Drill, DrillBuilder, DrillResult, Error, ErrorKind, FAULTS,
    Fault, Node, RestoreTest, RestoreTestResult, Result, RunningDrill, SERVICE_FAULTS, Setting,
    Stream,
};

/// Creates the directories in which runs leave their artifacts.
pub mod artifacts {
    pub use lifeboat_drill::artifacts::{RunDirectory, create_run_directory, write_json};
}

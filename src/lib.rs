//! The command line of Lifeboat, which tests the recovery of NATS JetStream on real servers.
//!
//! This library offers [`run`] and [`history::read_history`]. To run drills in your tests, use [`lifeboat_drill`].

// From plain values up to the command line.

mod report;

mod html_report;

mod cli;
mod command;
mod exit;
mod ui;

#[doc(hidden)]
pub mod internal;

use std::io;
use std::process::ExitCode;

use lifeboat_check::checker;
use lifeboat_drill::internal::{drill, environment, restore_test, steps};

/// The recorded events of a drill.
pub mod history {
    pub use lifeboat_check::history::read_history;
}

/// Runs the command that the arguments of this process name, and returns its exit code.
///
/// # Errors
/// If the async runtime can't start.
pub fn run() -> io::Result<ExitCode> {
    command::run(cli::Cli::read()).map(ExitCode::from)
}

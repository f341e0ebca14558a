//! `lifeboat maintain`: commands for maintainers of the drills. They are hidden in the main help.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{EXIT_CODES, Merge, RuntimeArgs, ServerArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum Maintain {
    /// Merge the runs of any matrices, also of unfinished ones and those of earlier releases
    ///
    /// If two directories have the same run, the later one counts. `lifeboat merge` also checks that no partition is
    /// missing.
    #[command(after_help = EXIT_CODES)]
    Merge(Merge),
    /// Run drills with the opposite expectation; all have to fail
    ///
    /// A drill that passes both ways proves nothing. By default it runs all built-in drills that pass on this server
    /// version.
    #[command(after_help = EXIT_CODES)]
    NegativeControl(NegativeControl),
}

/// Which drills to run with the opposite expectation.
#[derive(Debug, Args)]
pub(crate) struct NegativeControl {
    /// Built-in drills by name, group, guarantee or pattern, or scenario files
    pub scenarios: Vec<String>,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub runtime: RuntimeArgs,
    /// Number of drills to run in parallel [default: depends on idle CPU time and free memory]
    #[arg(long, short, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: Option<u8>,
    /// Accept that drills with matching names are skipped, such as '*'; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = super::shared::pattern)]
    pub allow_skipped: Vec<glob::Pattern>,
    /// Directory for the artifacts
    #[arg(long, value_name = "DIR", default_value = "lifeboat-runs")]
    pub artifacts: PathBuf,
    /// Print log lines instead of live progress
    #[arg(long)]
    pub no_progress: bool,
}

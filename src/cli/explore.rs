//! `lifeboat drill explore`: its arguments.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use lifeboat_model::internal::parse_duration;

pub(super) const EXPLORE_HELP: &str = "\
Examples:
  lifeboat drill explore --time-limit 10m --junit exploration.xml
  lifeboat drill explore --server-version 2.12.8,2.15.1 --for 8h --out nightly
  lifeboat drill explore --server-version 2.15.1 --drills 1000 --for 3h

Exit codes:
    0  no defect was found
    1  unexpected error
    2  invalid arguments
   10  at least one defect was found
   11  no defect was found, but work is unfinished; with --time-limit also
       if a failure was too rare to reduce it, or no drill had a result
   14  nats-server binary not found
  130  interrupted";

#[derive(Debug, Args)]
pub(crate) struct DrillExplore {
    /// Server versions, separated by commas; each drill runs on one of them, in turn
    #[arg(
        long,
        value_name = "VERSIONS",
        value_delimiter = ',',
        default_value = "2.15.1"
    )]
    pub server_version: Vec<String>,
    /// Never download a server
    #[arg(long)]
    pub offline: bool,
    /// How long to draw new drills [default: 30m, or two thirds of --time-limit]
    ///
    /// Afterwards, running reductions are completed, and new defects are measured on all versions. That can take longer
    /// than the drawing; --time-limit ends it.
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    pub time: Option<Duration>,
    /// End the whole command after this time, and report what it has found
    ///
    /// Running drills are cancelled, which takes a few seconds. The result names the unfinished work, and the command
    /// that continues it.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub time_limit: Option<Duration>,
    /// Number of random drills to run before failures are reduced
    ///
    /// Without a number, random drills run as long as there is time, beside the reductions. To compare server versions,
    /// run the same number with the same seed on each.
    #[arg(long, value_name = "NUMBER")]
    pub drills: Option<usize>,
    /// Also reduce failures that built-in drills explain
    ///
    /// By default they are only counted: on their server version, the drill is known to fail in the same way, and they have
    /// its faults and settings.
    #[arg(long)]
    pub reduce_known: bool,
    /// What may happen to the disks
    ///
    /// With `strict`, a majority of the replicas keeps its disks, so that every lost message is a defect. With
    /// `beyond-quorum`, any disk can be lost: the remaining replicas still have to agree at the end. With `no-faults`,
    /// the drills only publish, filter, delete, scale, restore and upgrade. `raft-files` is like `strict`, and each drill
    /// damages a Raft log or snapshot of the stream or its consumers.
    #[arg(long, default_value = "strict", value_parser = ["strict", "beyond-quorum", "no-faults", "raft-files"])]
    pub mode: String,
    /// Seed of all random drills [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Number of drills to run in parallel [default: depends on idle CPU time and free memory]
    #[arg(long, short, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: Option<u8>,
    /// Add what explorations in other directories have found, for example those of other machines
    #[arg(long, value_name = "DIR")]
    pub merge: Vec<PathBuf>,
    /// Directory for the state, the scenarios and the drafts
    #[arg(long, value_name = "DIR", default_value = "lifeboat-exploration")]
    pub out: PathBuf,
    /// Print the result as a JSON object
    #[arg(long)]
    pub json: bool,
    /// Write a JUnit report
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Append a Markdown summary, for example to "$GITHUB_STEP_SUMMARY"
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
    /// Print log lines instead of live progress
    #[arg(long)]
    pub no_progress: bool,
}

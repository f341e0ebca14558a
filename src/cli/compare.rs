//! Arguments of `servers compare`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use lifeboat_model::internal::parse_duration;

#[derive(Debug, Args)]
#[command(after_help = "Conditions, after a comma:
  memory, r3     streams in memory, or with three replicas
  restart, kill  the servers stop at a random place, and start again
  restore, convert, repository, salvage
                 Lifeboat saves the streams in this way, and restores them

Examples:
  lifeboat servers compare 2.14.1 2.14.6 --bisect --out differences
  lifeboat servers compare ./nats-server ./nats-server,restart
  lifeboat servers compare --replay differences/1.json")]
pub(crate) struct Compare {
    /// Two versions or binaries, each with optional conditions, such as 2.15.1,memory
    #[arg(value_name = "SIDE", num_args = 2, action = clap::ArgAction::Set, required_unless_present = "replay")]
    pub sides: Vec<String>,
    /// Start no sequence after this time
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = time_limit)]
    pub time_limit: Duration,
    /// Stop after this many sequences, or at the time limit
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    pub sequences: Option<u64>,
    /// Seed of the sequences [default: a new one]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Find the release that changed each answer
    #[arg(long)]
    pub bisect: bool,
    /// New directory for the differences: a file to replay, and a text for a bug report
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Run a saved difference, on its own sides unless you name others
    #[arg(long, value_name = "FILE", conflicts_with_all = ["sequences", "seed", "time_limit"])]
    pub replay: Option<PathBuf>,
    /// Number of sequences that run in parallel, each on its own servers [default: 6 for each core, up to 32]
    #[arg(long, short, value_parser = clap::value_parser!(u8).range(1..))]
    pub jobs: Option<u8>,
    /// Never download a server
    #[arg(long)]
    pub offline: bool,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

pub(super) fn time_limit(text: &str) -> Result<Duration, String> {
    const YEAR: Duration = Duration::from_secs(365 * 86_400);
    let limit = parse_duration(text).map_err(|error| error.to_string())?;
    (limit <= YEAR)
        .then_some(limit)
        .ok_or_else(|| String::from("the limit is one year"))
}

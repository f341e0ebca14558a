//! Arguments of `lifeboat audit`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, Args};
use lifeboat_model::internal::parse_duration;

use super::shared::{dismissal, pattern};
use super::{Allow, AnyLogins, Names, Output, with_examples};

const EXAMPLES: &[&str] = &[
    "lifeboat audit --context prod --backups /backups --max-age 26h",
    "lifeboat audit --all-accounts --sys-context sys --context shop --repo /backups/repo",
];

#[derive(Debug, Args)]
#[command(after_help = with_examples(EXAMPLES), group = ArgGroup::new("sources").args(["backups", "repo"]).multiple(true))]
pub(crate) struct Audit {
    /// Audit all accounts and the meta group, through the system account
    ///
    /// This is the default with a login of the system account and none or several of other accounts. Patterns can then begin with
    /// an account, as in shop/ORDERS.
    #[arg(long)]
    pub all_accounts: bool,
    /// Directory with backups of this account; can be repeated
    ///
    /// The directory is the backup of a stream or an account, or contains several backups. The audit uses the
    /// newest undamaged backup of each stream that has a manifest.
    #[arg(long, value_name = "DIR")]
    pub backups: Vec<PathBuf>,
    /// Repository with backups of this account; can be repeated
    ///
    /// The audit uses the newest point, and checks that its objects exist. `repo verify` reads them.
    #[arg(long, value_name = "LOCATION")]
    pub repo: Vec<String>,
    /// File with private keys of an encrypted repository, to show who has caused an incident; can be repeated
    #[arg(long, value_name = "FILE")]
    pub identity: Vec<PathBuf>,
    /// Maximum age of a fresh backup, such as 26h [default: a week, if the stream has newer messages]
    #[arg(
        long,
        value_name = "TIME",
        requires = "sources",
        value_parser = parse_duration
    )]
    pub max_age: Option<Duration>,
    /// Accept in this run only what these streams or consumers lack; can be repeated
    ///
    /// `lifeboat accept` records that for good, but has to write beside the backups. STREAM@TIME ignores only the backups of the
    /// stream up to that time, so later losses are still reported.
    #[arg(long = "accept", value_name = "PATTERN", requires = "sources", value_parser = dismissal)]
    pub dismiss: Vec<glob::Pattern>,
    /// Report the single replica of these streams only as a note, unless their backup is missing or too old; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub allow_single_replica: Vec<glob::Pattern>,
    /// Do not report the messages and consumers that clients delete from these streams; can be repeated
    ///
    /// That includes a purge of all messages. A stream that is gone, wiped or rolled back is still reported.
    #[arg(long, value_name = "PATTERN", value_parser = pattern, requires = "sources")]
    pub allow_deletions: Vec<glob::Pattern>,
    /// Print every line, even if nothing is wrong
    #[arg(long)]
    pub details: bool,
    /// Maximum number of operations that a replica may be behind its leader
    #[arg(long, value_name = "OPERATIONS", default_value_t = 0)]
    pub max_lag: u64,
    /// Maximum time since the leader heard from a replica, such as 10s
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub max_last_seen: Option<Duration>,
    /// Write the findings as OpenMetrics text, for a textfile collector
    #[arg(long, value_name = "FILE")]
    pub metrics: Option<PathBuf>,
    /// Minimum severity for exit code 10
    ///
    /// Every certain loss is critical. A loss that can have a harmless explanation gives exit code 11, unless this is `never`.
    #[arg(
        long,
        value_name = "SEVERITY",
        default_value = "critical",
        value_parser = PossibleValuesParser::new(["critical", "warning", "note", "never"])
    )]
    pub fail_on: String,
    #[command(flatten)]
    pub allow: Allow,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub logins: AnyLogins,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("sources").args(["backups", "repo"]).multiple(true).required(true))]
pub(crate) struct Accept {
    /// Stream or consumer, as a finding names it, such as shop/ORDERS or shop/ORDERS/worker; it can be a pattern
    #[arg(required = true, value_name = "NAME", value_parser = pattern)]
    pub names: Vec<glob::Pattern>,
    /// Directory with backups, as for the audit; can be repeated
    #[arg(long, value_name = "DIR")]
    pub backups: Vec<PathBuf>,
    /// Repository of the system or of an account; can be repeated
    #[arg(long, value_name = "LOCATION")]
    pub repo: Vec<String>,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub logins: AnyLogins,
}

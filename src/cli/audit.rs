//! Arguments of `lifeboat audit`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, Args};

use super::shared::{dismissal, pattern};
use super::{Connect, EXIT_CODES, Names, Output};

#[derive(Debug, Args)]
#[command(after_help = EXIT_CODES, group = ArgGroup::new("sources").args(["backups", "repo"]).multiple(true))]
pub(crate) struct Audit {
    /// Audit all accounts and the meta group, through the system account alone
    ///
    /// This is the default with a login of the system account and none of another account. Patterns can then begin with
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
    /// Maximum age of a fresh backup, such as 26h [default: any age]
    #[arg(
        long,
        value_name = "TIME",
        requires = "sources",
        value_parser = humantime::parse_duration
    )]
    pub max_age: Option<Duration>,
    /// Do not report what the backups have and the account lacks of these streams; can be repeated
    ///
    /// STREAM/CONSUMER dismisses a consumer. Both parts can be patterns. STREAM@TIME ignores only the backups of the stream
    /// up to that time, so later losses are still reported.
    #[arg(long, value_name = "PATTERN", requires = "sources", value_parser = dismissal)]
    pub dismiss: Vec<glob::Pattern>,
    /// Record that what these streams lack now was deleted on purpose; can be repeated
    ///
    /// This closes their incidents in each --repo, and writes .lifeboat-confirmed.json to each --backups. Later audits and
    /// triages need no option, and still report later losses. In a queue or a bucket, a second loss before the next backup can
    /// stay unreported.
    #[arg(long, value_name = "PATTERN", requires = "sources", value_parser = pattern)]
    pub confirm: Vec<glob::Pattern>,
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
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub max_last_seen: Option<Duration>,
    /// Write the findings as OpenMetrics text, for a textfile collector
    #[arg(long, value_name = "FILE")]
    pub metrics: Option<PathBuf>,
    /// Minimum severity for exit code 10
    #[arg(
        long,
        value_name = "SEVERITY",
        default_value = "critical",
        value_parser = PossibleValuesParser::new(["critical", "warning", "note", "never"])
    )]
    pub fail_on: String,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub system: SystemLogin,
    #[command(flatten)]
    pub connect: Connect,
    #[command(flatten)]
    pub output: Output,
}

/// A user of the system account. With it, the audit reads the state of each replica from its own server. Without
/// it, the audit relies on the reports of the leaders.
#[derive(Debug, Args)]
#[command(next_help_heading = "System account")]
pub(crate) struct SystemLogin {
    /// Context of the nats CLI with a user of the system account
    #[arg(long, value_name = "NAME")]
    pub sys_context: Option<String>,
    /// User of the system account
    #[arg(long, value_name = "USER", conflicts_with = "sys_creds")]
    pub sys_user: Option<String>,
    /// Password of --sys-user
    #[arg(
        long,
        value_name = "PASSWORD",
        env = "LIFEBOAT_SYS_PASSWORD",
        hide_env_values = true
    )]
    pub sys_password: Option<String>,
    /// Credentials file of a user of the system account
    #[arg(long, value_name = "FILE")]
    pub sys_creds: Option<PathBuf>,
}

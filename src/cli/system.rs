//! Arguments of `lifeboat triage`, and those that all commands for a system share.

use std::path::PathBuf;
use std::time::Duration;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgGroup, Args};
use lifeboat_model::internal::parse_duration;

use super::logins::SystemLogin;
use super::shared::{dismissal, pattern};

/// The servers and the logins. The `NATS_*` variables and the selected context describe one account, so they do not apply.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Connection")]
#[command(group = ArgGroup::new("system_login").args(["sys_context", "sys_user", "sys_creds"]).multiple(true).required(true))]
pub(crate) struct SystemConnect {
    /// Context of the nats CLI with a user of one account; can be repeated
    #[arg(long, value_name = "NAME")]
    pub context: Vec<String>,
    /// Directory with .creds files of the accounts' users, as nsc keeps them; can be repeated
    ///
    /// They connect to the servers of the system account. Of several users of an account, one with `backup` or
    /// `lifeboat` in its file name is tried first.
    #[arg(long, value_name = "DIR")]
    pub creds_dir: Vec<PathBuf>,
    /// Servers for all logins, separated by commas [default: those of each context]
    #[arg(
        long,
        short = 's',
        value_name = "URL",
        value_delimiter = ',',
        required_unless_present = "sys_context"
    )]
    pub server: Vec<String>,
    /// CA certificates to verify servers with; other TLS settings need contexts
    #[arg(long, value_name = "FILE")]
    pub tlsca: Option<PathBuf>,
    /// Timeout of a request, such as 5s
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub timeout: Option<Duration>,
    #[command(flatten)]
    pub system: SystemLogin,
}

#[derive(Debug, Args)]
pub(crate) struct SystemNames {
    /// Exclude accounts with matching names or public keys; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub exclude_account: Vec<glob::Pattern>,
    /// Include only matching streams, such as ORDERS in all accounts, or 'shop/*'; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub include: Vec<glob::Pattern>,
    /// Exclude matching streams; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub exclude: Vec<glob::Pattern>,
}

#[derive(Debug, Args)]
pub(crate) struct Triage {
    /// Repair the servers and the streams
    ///
    /// It plans the repair of all damaged streams, their mirrors and their sources, shows the result, and asks once. Clients and
    /// backups can keep running. It waits where you have to start a server. It writes to the current directory. After an
    /// interruption, the same command continues.
    #[arg(long)]
    pub apply: bool,
    /// Agree to the plan, and accept what is gone for good; also remove the servers of --lost
    #[arg(long, requires = "apply", conflicts_with = "dry_run")]
    pub yes: bool,
    /// Show the plan and its result, and change nothing
    #[arg(long, requires = "apply")]
    pub dry_run: bool,
    /// Server that will never return with its disk, by name or peer id; can be repeated
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    pub lost: Vec<String>,
    /// Directory with backups of the system, its accounts or its streams; can be repeated
    #[arg(long, value_name = "DIR")]
    pub backups: Vec<PathBuf>,
    /// Repository of the system, or of one of its accounts; can be repeated
    #[arg(long, value_name = "LOCATION")]
    pub repo: Vec<String>,
    /// Accept in this run only that matching streams were deleted, purged or left empty, such as shop/ORDERS; can be repeated
    ///
    /// `lifeboat accept` records that for good. shop/ORDERS@TIME ignores only the backups of the stream up to that time, so later
    /// losses are still reported.
    #[arg(long = "accept", value_name = "PATTERN", value_parser = dismissal)]
    pub dismiss: Vec<glob::Pattern>,
    /// Do not report the messages and consumers that clients delete from these streams; can be repeated
    ///
    /// That includes a purge of all messages. A stream that is gone, wiped or rolled back is still reported.
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub allow_deletions: Vec<glob::Pattern>,
    #[command(flatten)]
    pub allow: super::Allow,
    /// File with private keys of an encrypted repository, for its requests and the restores of the plan; can be repeated
    #[arg(long, value_name = "FILE")]
    pub identity: Vec<PathBuf>,
    /// Print every line, even if nothing is wrong
    #[arg(long)]
    pub details: bool,
    /// Answer within this time, from 10s to 1h; what was not read by then is listed as not checked, and can cause exit code 11
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = triage_limit)]
    pub time_limit: Duration,
    /// Print the result as a JSON object
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub connect: SystemConnect,
}

fn triage_limit(text: &str) -> Result<Duration, String> {
    let limit = parse_duration(text).map_err(|error| error.to_string())?;
    (10..=3600)
        .contains(&limit.as_secs())
        .then_some(limit)
        .ok_or_else(|| String::from("use a time from 10s to 1h"))
}

/// Adds a tip to the error about a missing login of the system account.
pub(super) fn suggest_one_account(mut error: clap::Error) -> clap::Error {
    const TIP: &str = "without a user of the system account, `lifeboat audit --context NAME` checks one account, \
        and `backup account` and `restore account` save and restore it";
    let arguments = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let names_login = arguments.is_some_and(|text| text.contains("--sys-context"));
    if names_login && error.kind() == ErrorKind::MissingRequiredArgument {
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![TIP.into()]),
        );
    }
    error
}

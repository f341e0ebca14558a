//! The logins of the commands that work on one account, or on all accounts through the system account.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgAction, ArgMatches, Args, Command, FromArgMatches};

use super::Connect;

#[derive(Debug, Args)]
#[command(mut_arg("context", |arg| arg.action(ArgAction::Append).help(CONTEXT_HELP).long_help(None)))]
pub(crate) struct AnyLogins {
    /// It has to come first, because the other fields take their values out of the matches.
    #[command(flatten)]
    pub typed: TypedConnect,
    #[command(flatten)]
    pub system: SystemLogin,
    #[command(flatten)]
    pub connect: Connect,
    /// Directory with .creds files of the accounts' users, as nsc keeps them; needs the system account, and can be repeated
    #[arg(long, value_name = "DIR")]
    pub creds_dir: Vec<PathBuf>,
}

const CONTEXT_HELP: &str = "Context of the nats CLI; with the system account, it can be repeated for each account [default: the selected one]";

/// The connection options of the command line. Those of the environment describe only one account.
#[derive(Debug, Default)]
pub(crate) struct TypedConnect {
    pub contexts: Vec<String>,
    pub servers: Vec<String>,
    pub tlsca: Option<PathBuf>,
}

fn typed_values<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, id: &str) -> Vec<T> {
    let values = matches.get_many::<T>(id).into_iter().flatten();
    match matches.value_source(id) {
        Some(ValueSource::CommandLine) => values.cloned().collect(),
        Some(_) | None => Vec::new(),
    }
}

impl FromArgMatches for TypedConnect {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self {
            contexts: typed_values(matches, "context"),
            servers: typed_values(matches, "server"),
            tlsca: typed_values(matches, "tlsca").pop(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// It adds no arguments, and only reads those of [`Connect`].
impl Args for TypedConnect {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// A user of the system account. With it, the audit reads the state of each replica from its own server. Without
/// it, the audit relies on the reports of the leaders.
#[derive(Debug, Clone, Args)]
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

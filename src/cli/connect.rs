//! Connection arguments, with the names of the `nats` CLI.

use std::path::PathBuf;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use lifeboat_model::internal::parse_duration;

/// Returns a command with only the options that all commands with a connection share.
pub fn connection_options() -> Command {
    Connect::augment_args(Command::new("connection"))
}

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Connection")]
pub(crate) struct Connect {
    /// It has to come first, because the other fields take their values out of the matches.
    #[command(flatten)]
    pub server_origin: ServerOrigin,
    /// Servers to connect to, separated by commas [default: those of the context, else 127.0.0.1]
    ///
    /// The schemes are nats, tls, ws and wss. An address can contain a login, as in
    /// nats://user:password@host or nats://token@host. Write special characters with a percent sign.
    #[arg(
        long,
        short = 's',
        value_name = "URL",
        env = "NATS_URL",
        hide_env_values = true,
        value_delimiter = ','
    )]
    pub server: Vec<String>,
    /// Context of the nats CLI [default: the selected one]
    ///
    /// Other connection options take precedence over the context, but NATS_URL must not name other servers.
    /// The value can also be the path of a context file.
    #[arg(long, value_name = "NAME", env = "NATS_CONTEXT")]
    pub context: Option<String>,
    /// Ignore the selected context and NATS_CONTEXT
    #[arg(long)]
    pub no_context: bool,
    /// User name, or a token if --password is not set
    ///
    /// A login in the server's address takes precedence, as with the nats CLI.
    #[arg(long, env = "NATS_USER", hide_env_values = true)]
    pub user: Option<String>,
    /// Password of --user, or of the user in the context
    #[arg(long, env = "NATS_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// Token; it can be combined with --creds, --jwt or --nkey, for auth callout
    #[arg(long, env = "NATS_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// File with the seed of an nkey
    #[arg(long, value_name = "FILE", env = "NATS_NKEY")]
    pub nkey: Option<String>,
    /// Credentials file
    #[arg(long, value_name = "FILE", env = "NATS_CREDS")]
    pub creds: Option<String>,
    /// User JWT, or its location: env://NAME or file://PATH
    #[arg(long, value_name = "JWT", env = "NATS_JWT", hide_env_values = true)]
    pub jwt: Option<String>,
    /// Seed of the JWT, or its location
    #[arg(long, value_name = "SEED", env = "NATS_SEED", hide_env_values = true)]
    pub seed: Option<String>,
    /// Client certificate
    #[arg(
        long,
        value_name = "FILE",
        env = "NATS_CERT",
        alias = "tls-cert",
        requires = "tlskey"
    )]
    pub tlscert: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(
        long,
        value_name = "FILE",
        env = "NATS_KEY",
        alias = "tls-key",
        requires = "tlscert"
    )]
    pub tlskey: Option<PathBuf>,
    /// CA certificates to verify servers with
    #[arg(long, value_name = "FILE", env = "NATS_CA", alias = "tls-ca")]
    pub tlsca: Option<PathBuf>,
    /// Start the TLS handshake before the server sends its greeting
    #[arg(long, alias = "tls-first")]
    pub tlsfirst: bool,
    /// JetStream domain
    #[arg(long, value_name = "DOMAIN")]
    pub js_domain: Option<String>,
    /// Prefix of the JetStream API, if the account imports it under another subject
    #[arg(long, value_name = "PREFIX", conflicts_with = "js_domain")]
    pub js_api_prefix: Option<String>,
    /// Prefix of reply subjects
    #[arg(long, value_name = "PREFIX")]
    pub inbox_prefix: Option<String>,
    /// Timeout of a request, such as 5s; restore requests have at least 10s
    #[arg(
        long,
        value_name = "TIME",
        env = "NATS_TIMEOUT",
        value_parser = parse_duration
    )]
    pub timeout: Option<Duration>,
}

/// Where the value of `--server` comes from.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerOrigin {
    #[default]
    CommandLine,
    Variable,
}

impl FromArgMatches for ServerOrigin {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(match matches.value_source("server") {
            Some(ValueSource::EnvVariable) => Self::Variable,
            Some(_) | None => Self::CommandLine,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// It adds no arguments, and only reads one of [`Connect`].
impl Args for ServerOrigin {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl Connect {
    /// Whether the servers are those of `NATS_URL`.
    pub(crate) fn has_inherited_servers(&self) -> bool {
        self.server_origin == ServerOrigin::Variable
    }
}

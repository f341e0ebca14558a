//! Arguments of `qualify`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::error::{ContextKind, ContextValue};
use lifeboat_compare::{Feature, Features};
use lifeboat_model::internal::did_you_mean;

use super::connect::Connect;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  lifeboat qualify --to 2.14.6 --context prod
  lifeboat qualify --from 2.12.8 --to ./nats-server --definitions streams/
  lifeboat qualify --from nats:2.12.8-alpine --to nats:2.14.6-alpine")]
pub(crate) struct Qualify {
    /// The version, binary or image that you run [default: the version of the live system]
    #[arg(long, value_name = "SERVER")]
    pub from: Option<String>,
    /// The version, binary or image to upgrade to; `latest` is the newest release that Lifeboat knows
    #[arg(long, value_name = "SERVER")]
    pub to: String,
    /// Your streams and consumers; can be repeated [default: those of --context or --server, or else a standard account]
    #[arg(long, value_name = "PATH")]
    pub definitions: Vec<PathBuf>,
    /// Features that your clients use, such as purge,nak; `all` counts every regression
    #[arg(long, value_name = "FEATURES", value_delimiter = ',', value_parser = feature, long_help = describe_uses())]
    pub uses: Vec<Features>,
    /// Artifacts of your services' drills, tests or labs, whose requests show further features [default: lifeboat-runs]
    #[arg(long, value_name = "DIR")]
    pub runs: Vec<PathBuf>,
    /// Reject an upgrade from which you can't go back
    #[arg(long)]
    pub require_way_back: bool,
    /// Take limits and timing from this nats-server configuration
    #[arg(long, value_name = "FILE")]
    pub server_config: Option<PathBuf>,
    /// Account of that configuration whose limits apply [default: APP, or the only one with JetStream]
    #[arg(long, value_name = "NAME", requires = "server_config")]
    pub server_account: Option<String>,
    /// New directory for the drills, their runs and the reports
    #[arg(long, value_name = "DIR", default_value = "qualify")]
    pub out: PathBuf,
    /// How long to compare the answers of both versions to random requests, after the drills; 0s skips that
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = super::compare::time_limit)]
    pub compare_for: Duration,
    /// Number of drills to run in parallel [default: what this machine can take]
    #[arg(long, short, value_parser = clap::value_parser!(u8).range(1..))]
    pub jobs: Option<u8>,
    /// Never download a server
    #[arg(long)]
    pub offline: bool,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
    /// Print log lines instead of live progress
    #[arg(long)]
    pub no_progress: bool,
    #[command(flatten)]
    pub connect: Connect,
}

fn feature_names() -> Vec<&'static str> {
    Feature::all()
        .iter()
        .map(|feature| feature.name.as_str())
        .collect()
}

fn describe_uses() -> String {
    format!(
        "Features that your clients use, beside those that your definitions, messages and runs show; `all` counts every regression\n\n\
         The features are {}.",
        feature_names().join(", ")
    )
}

fn feature(name: &str) -> Result<Features, String> {
    let name = name.trim();
    match Feature::named(name) {
        Some(feature) => Ok(Features::from_iter([feature])),
        None if name == "all" => Ok(Feature::all().iter().collect()),
        None => Err(format!(
            "--help lists the features{}",
            did_you_mean(name, &feature_names())
        )),
    }
}

/// Adds a tip to the error about a command `upgrade`.
pub(super) fn suggest_qualify(mut error: clap::Error) -> clap::Error {
    const TIP: &str =
        "to try an upgrade of nats-server, run `lifeboat qualify --to VERSION --context NAME`";
    let command = error.get(ContextKind::InvalidSubcommand);
    if command.is_some_and(|name| name.to_string() == "upgrade") {
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![TIP.into()]),
        );
    }
    error
}

//! Arguments of `drill service`.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::error::{ContextKind, ContextValue};
use clap::{ArgGroup, Args, ValueEnum};
use lifeboat_model::internal::parse_duration;

use super::{Reports, ServerArgs};
use lifeboat_lab::internal::service::ServiceDrill;
use lifeboat_spec::internal::{Dependency, OrderTemplate};

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("orders").required(true).args(["send", "drive"])))]
#[command(after_help = r#"Example:
  lifeboat drill service --run 'node worker.js' --send 'orders.new={"order": "{id}"}'
  lifeboat drill service --run ./shop --drive ./order.sh --work 'cat bills.log' --dependency DB=127.0.0.1:5432"#)]
pub(crate) struct DrillService {
    /// Shell command that starts your service; it has to connect to $NATS_URL
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    pub run: String,
    /// Publish such orders, with {id}, {uuid} or {number} in place of a new ID; can be repeated
    #[arg(long, value_name = "SUBJECT=PAYLOAD", value_parser = template)]
    pub send: Vec<OrderTemplate>,
    /// Shell command that places $LIFEBOAT_ORDERS orders through your service, and prints the accepted IDs
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    pub drive: Option<String>,
    /// Shell command that prints a line with the ID for each piece of work that is done
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    pub work: Option<String>,
    /// Put a proxy before a database or an HTTP service, and pass its address in the variable NAME; can be repeated
    #[arg(long, value_name = "NAME=HOST:PORT", value_parser = DependencyParser)]
    pub dependency: Vec<Dependency>,
    /// How often the work of each order has to be done
    #[arg(long, value_enum, default_value = "at-least-once")]
    pub delivery: Delivery,
    /// Require the work on each subject in the order of its stream
    #[arg(long, requires = "work")]
    pub ordered: bool,
    /// Streams and consumers that your service does not create itself; can be repeated
    #[arg(long, value_name = "PATH")]
    pub definitions: Vec<PathBuf>,
    /// Try only these faults, separated by commas [default: all but outage and deleted-consumer]
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', value_parser = faults())]
    pub fault: Vec<ServiceDrill>,
    /// Length of the fault outage
    #[arg(long, value_name = "DURATION", default_value = "3m", value_parser = duration)]
    pub outage: Duration,
    /// Let the cluster listen on this port of 127.0.0.1, such as 4222
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..), conflicts_with = "jobs")]
    pub port: Option<u16>,
    /// Shell command that removes the container of your service, such as 'docker rm --force $LIFEBOAT_INSTANCE'
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    pub kill: Option<String>,
    /// Start your service again if it exits, as its supervisor does
    #[arg(long)]
    pub restart: bool,
    /// Accept the service's own login from every user of this machine, as for a container that does not run as root
    #[arg(long)]
    pub allow_other_users: bool,
    /// Time without progress after which your service has stalled [default: 35s, or as long as its traffic needs]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub idle: Option<Duration>,
    /// Number of servers
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=5))]
    pub nodes: u8,
    #[command(flatten)]
    pub server: ServerArgs,
    /// Number of drills to run in parallel [default: 1 with --port or if --drive calls an API, or else what this machine can take]
    #[arg(long, short, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: Option<u8>,
    /// New or empty directory for the drills, their runs and the reports [default: a new one in lifeboat-runs]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
    /// Do not list the drills that are still running
    #[arg(long)]
    pub no_progress: bool,
    #[command(flatten)]
    pub reports: Reports,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[expect(
    clippy::enum_variant_names,
    reason = "they are the names of the guarantees"
)]
pub(crate) enum Delivery {
    AtLeastOnce,
    AtMostOnce,
    ExactlyOnce,
}

fn command(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() {
        return Err("expected a shell command");
    }
    Ok(text.to_owned())
}

fn template(text: &str) -> Result<OrderTemplate, String> {
    let (subject, payload) = text
        .split_once('=')
        .ok_or(r#"expected SUBJECT=PAYLOAD, such as 'orders.new={"order": "{id}"}'"#)?;
    OrderTemplate::new(subject, payload).map_err(|error| error.to_string())
}

/// Unlike a function, it words the whole error. That of clap would repeat the password of a URL.
#[derive(Clone)]
struct DependencyParser;

impl TypedValueParser for DependencyParser {
    type Value = Dependency;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Dependency, clap::Error> {
        dependency
            .parse_ref(command, argument, value)
            .map_err(|mut error| {
                let shown = ContextValue::String(without_login(&value.to_string_lossy()));
                error.insert(ContextKind::InvalidValue, shown);
                error
            })
    }
}

/// A connection string can have its password anywhere, so only the name of the variable stays.
fn without_login(text: &str) -> String {
    match text.split_once('=') {
        Some((name, address)) if !name.contains(':') && address.contains(['@', '=']) => {
            format!("{name}=***")
        }
        Some(_) | None if text.contains(['@', '?']) => String::from("***"),
        Some(_) | None => text.to_owned(),
    }
}

fn dependency(text: &str) -> Result<Dependency, String> {
    let (name, address) = text
        .split_once('=')
        .ok_or("expected NAME=HOST:PORT, such as DATABASE=127.0.0.1:5432")?;
    Dependency::new(name, address).map_err(|error| error.to_string())
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let allowed = Duration::from_secs(1)..=Duration::from_hours(1);
    let duration = parse_duration(text)
        .ok()
        .filter(|duration| allowed.contains(duration));
    duration.ok_or("expected a duration from 1s to 1h, such as 30s or 3m")
}

fn faults() -> impl TypedValueParser<Value = ServiceDrill> {
    let names = ServiceDrill::ALL.map(ServiceDrill::name);
    PossibleValuesParser::new(names).try_map(|name| {
        let mut drills = ServiceDrill::ALL.into_iter();
        drills
            .find(|drill| drill.name() == name)
            .ok_or("unknown fault")
    })
}

//! Arguments that several commands share.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PathBufValueParser, PossibleValuesParser, TypedValueParser};
use lifeboat_model::internal::finding::{Allowance, Allowances};

#[derive(Debug, Args)]
pub(crate) struct Allow {
    /// Accept a finding by the name that the output shows, for all streams or as NAME:STREAM; can be repeated
    #[arg(long, value_name = "NAME")]
    allow: Vec<Allowance>,
}

impl Allow {
    pub(crate) fn allowances(&self) -> Allowances {
        Allowances(self.allow.clone())
    }
}

#[derive(Debug, Args)]
pub struct Names {
    /// Include only streams with matching names, such as 'ORDERS*'; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub include: Vec<glob::Pattern>,
    /// Exclude streams with matching names; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub exclude: Vec<glob::Pattern>,
}

/// Parses a directory to write. The address of a bucket would become a local path.
pub(super) fn directory() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| {
        match lifeboat_repository::internal::is_bucket(&path.to_string_lossy()) {
            true => Err("expected a local directory; for a bucket, use --repo"),
            false => Ok(path),
        }
    })
}

pub(super) fn pattern(text: &str) -> Result<glob::Pattern, String> {
    glob::Pattern::new(text).map_err(|error| error.msg.to_owned())
}

/// A name can contain `@`, so only what begins like a date is taken for a time.
pub(super) fn dismissal(text: &str) -> Result<glob::Pattern, String> {
    let time = text.rsplit_once('@').map_or("", |(_, time)| time);
    let is_date = time
        .split_once('-')
        .is_some_and(|(year, _)| year.len() == 4 && year.parse::<u16>().is_ok());
    // The machine that took the backup can have another time.
    let latest = time::OffsetDateTime::now_utc() + time::Duration::hours(1);
    match lifeboat_model::internal::parse_time_ns(time) {
        None if is_date => {
            return Err(String::from(
                "the time after @ needs a date, a time and a zone, such as ORDERS@2026-03-01T02:00:00Z",
            ));
        }
        Some(time_ns) if i128::from(time_ns) > latest.unix_timestamp_nanos() => {
            return Err(String::from(
                "the time after @ is in the future, and would hide later losses; use that of the last backup before the loss",
            ));
        }
        Some(_) | None => {}
    }
    pattern(text)
}

#[derive(Debug, Args)]
pub(crate) struct Output {
    /// Print the result as a JSON object, and events as JSON lines on standard error
    #[arg(long)]
    pub json: bool,
    /// Print log lines instead of a progress bar
    #[arg(long)]
    pub no_progress: bool,
}

#[derive(Debug, Args, Default)]
#[command(next_help_heading = "Reports")]
pub(crate) struct Reports {
    /// Write a JUnit report
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Append a Markdown summary, for example to "$GITHUB_STEP_SUMMARY"
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
    /// Write OpenMetrics text, for a collector that reads files
    ///
    /// The file is replaced atomically, and all users can read it.
    #[arg(long, value_name = "FILE")]
    pub metrics: Option<PathBuf>,
}

/// Changes of restored streams, and how they are compared.
#[derive(Debug, Args)]
pub(crate) struct OverrideArgs {
    /// Number of replicas [default: as in the backup]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=5))]
    pub replicas: Option<u8>,
    /// Change a field of the stream configuration, such as max_age=24h or storage=file; can be repeated
    #[arg(long, value_name = "FIELD=VALUE")]
    pub set: Vec<String>,
    /// Compare only the replica of the leader
    #[arg(long)]
    pub compare_leader: bool,
}

#[derive(Debug, Args, Clone)]
pub(crate) struct RuntimeArgs {
    /// Run nodes as local processes, or as containers on a private network
    ///
    /// Containers need a container engine: the one in DOCKER_HOST, or a local one. Their image is built from the server
    /// binary unless --image is set.
    #[arg(
        long,
        value_name = "RUNTIME",
        env = "LIFEBOAT_RUNTIME",
        default_value = "process",
        value_parser = PossibleValuesParser::new(["process", "container"])
    )]
    pub runtime: String,
    /// Run this container image, such as nats:2.12-alpine
    #[arg(long, value_name = "IMAGE", env = "LIFEBOAT_IMAGE")]
    pub image: Option<String>,
}

#[derive(Debug, Args, Clone)]
pub(crate) struct ServerArgs {
    /// Run this nats-server binary
    #[arg(long, value_name = "PATH", env = "LIFEBOAT_SERVER")]
    pub server_binary: Option<PathBuf>,
    /// Run this nats-server version [default: the newest known one]
    #[arg(long, value_name = "VERSION", env = "LIFEBOAT_SERVER_VERSION")]
    pub server_version: Option<String>,
    /// Never download a server
    #[arg(long)]
    pub offline: bool,
}

impl ServerArgs {
    /// Takes an argument that is a version or the path of a binary.
    pub(crate) fn named(name: &str, offline: bool) -> std::io::Result<Self> {
        let is_path = name.contains('/') || std::path::Path::new(name).is_file();
        Ok(Self {
            server_binary: is_path.then(|| std::path::absolute(name)).transpose()?,
            server_version: (!is_path).then(|| name.to_owned()),
            offline,
        })
    }
}

/// How the table of a matrix is reported.
#[derive(Debug, Args)]
pub(crate) struct TableArgs {
    /// Mark changes since an earlier matrix
    #[arg(long, value_name = "FILE")]
    pub against: Option<PathBuf>,
    /// Write the last run of each cell as OpenMetrics text, for a collector that reads files
    #[arg(long, value_name = "FILE")]
    pub metrics: Option<PathBuf>,
    /// Count known failures as failures, in the exit code and in all reports
    #[arg(long)]
    pub fail_on_known: bool,
    /// Accept that drills with matching names are skipped, such as '*'; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub allow_skipped: Vec<glob::Pattern>,
    /// Print the table as JSON
    #[arg(long)]
    pub json: bool,
}

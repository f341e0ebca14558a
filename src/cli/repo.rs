//! Arguments of `lifeboat repo`, and those of backups and restores with a repository.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use lifeboat_model::internal::parse_duration;
use lifeboat_repository::internal::Moment;
use time::OffsetDateTime;

use super::period::Period;
use super::shared::{directory, pattern};
use super::{Allow, EXIT_CODES, Names, Output};

const MIN_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Subcommand)]
pub(crate) enum Repo {
    /// List the restore points, the streams of one point, and the incidents
    ///
    /// An incident is a stream that was deleted, wiped, created again or restored, or that has lost messages or
    /// consumers that its limits do not remove.
    List(RepoList),
    /// Read every object that a point needs, and compare it with its checksum
    ///
    /// A missing or damaged object is named with the points that need it. No private key is needed. `restore test
    /// --repo` shows whether a point can be restored and used.
    #[command(after_help = EXIT_CODES)]
    Verify(RepoVerify),
    /// Write a point as an ordinary backup, in the layout of the nats CLI
    #[command(after_help = EXIT_CODES)]
    Export(RepoExport),
    /// Remove old points, and the objects that only they need
    ///
    /// The newest point is always kept, and so is the point before each incident. Backups can run meanwhile.
    #[command(after_help = EXIT_CODES)]
    Prune(RepoPrune),
}

#[derive(Debug, Args)]
pub(crate) struct Location {
    /// Repository: a directory, or s3://, gs:// or az:// with a bucket and a prefix
    #[arg(long, value_name = "LOCATION")]
    pub repo: String,
}

#[derive(Debug, Args)]
pub(crate) struct RepoList {
    #[command(flatten)]
    pub location: Location,
    /// End the list at this time or point, and show its streams [default: latest]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub at: Option<Moment>,
    /// Show the number of messages that this stream has at each point; in the repository of a system, name it as shop/ORDERS
    #[arg(long, value_name = "NAME")]
    pub stream: Option<String>,
    /// Number of points to show
    #[arg(long, value_name = "NUMBER", default_value_t = RepoList::DEFAULT_LIMIT, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub limit: u32,
    /// File with private keys of an encrypted repository, to show the requests of clients; can be repeated
    #[arg(long, value_name = "FILE")]
    pub identity: Vec<PathBuf>,
    /// Print the result as a JSON object
    #[arg(long)]
    pub json: bool,
}

impl RepoList {
    pub(crate) const DEFAULT_LIMIT: u32 = 20;
}

#[derive(Debug, Args)]
pub(crate) struct RepoVerify {
    #[command(flatten)]
    pub location: Location,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
#[command(mut_arg("repo", |repo| repo.required(true)))]
pub(crate) struct RepoExport {
    /// New directory; it may exist if it is empty
    #[arg(value_parser = directory())]
    pub directory: PathBuf,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub allow: Allow,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("removal").args(["keep", "keep_from", "forget", "drop", "drop_history"]).multiple(true).required(true))]
pub(crate) struct RepoPrune {
    #[command(flatten)]
    pub location: Location,
    /// Keep every moment of this time restorable, such as 30d
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub keep: Option<Duration>,
    /// Keep the points from this number on, for a repository whose times are wrong
    #[arg(long, value_name = "NUMBER", conflicts_with = "keep")]
    pub keep_from: Option<u64>,
    /// Remove a stream from all points; can be repeated
    ///
    /// The stream has to be deleted, or excluded from the backups. This can't be undone.
    #[arg(long, value_name = "STREAM")]
    pub drop: Vec<String>,
    /// Remove a stream from the points before its last full backup; can be repeated
    ///
    /// After `backup stream --full`, that removes the messages that the stream has erased. This can't be undone.
    #[arg(long, value_name = "STREAM")]
    pub drop_history: Vec<String>,
    /// Check only that the parts of the newest point exist, instead of reading them
    #[arg(long)]
    pub quick: bool,
    /// Close the incidents of streams with matching names; can be repeated
    ///
    /// Restores then use the newest point again, and --keep removes the point before the incident like any other. The points
    /// that are kept because a removal in these streams is unexplained are released too.
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    pub forget: Vec<glob::Pattern>,
    #[command(flatten)]
    pub allow: Allow,
    /// Print what would be removed
    #[arg(long)]
    pub dry_run: bool,
    /// Print the result as a JSON object
    #[arg(long)]
    pub json: bool,
}

/// The repository that a backup adds to.
#[derive(Debug, Args)]
#[command(next_help_heading = "Repository")]
pub(crate) struct ToRepo {
    /// Add a restore point to this repository: a directory, or s3://, gs:// or az:// with a bucket and a prefix
    ///
    /// Only what is new is saved. An empty location gets a new repository. Credentials come from the environment,
    /// such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL.
    #[arg(long, value_name = "LOCATION", conflicts_with = "directory")]
    pub repo: Option<String>,
    /// Keep running, and add a point this often if something has changed, such as 10s
    #[arg(long, value_name = "TIME", requires = "repo", conflicts_with = "directory", value_parser = interval)]
    pub every: Option<Duration>,
    /// With --every, serve /metrics and /health over HTTP: on a port of 127.0.0.1, or at an address such as 0.0.0.0:9464
    #[arg(long, value_name = "ADDRESS", requires = "every", conflicts_with = "directory", value_parser = listen_address)]
    pub listen: Option<SocketAddr>,
    /// With --every, exit with 14 when rounds still fail this long after the last one that succeeded, such as 10m
    #[arg(long, value_name = "TIME", requires = "every", conflicts_with = "directory", value_parser = parse_duration)]
    pub give_up_after: Option<Duration>,
    /// With --every, remove old points like `repo prune --keep`, such as 30d
    #[arg(long, value_name = "TIME", requires = "every", conflicts_with = "directory", value_parser = parse_duration)]
    pub keep: Option<Duration>,
    /// Encrypt a new repository to this public key of age; can be repeated
    #[arg(
        long,
        value_name = "KEY",
        requires = "repo",
        conflicts_with = "directory"
    )]
    pub recipient: Vec<String>,
    /// Replace the recipients of the repository by those of --recipient, and save the streams in full for them
    #[arg(long, requires = "recipient", conflicts_with = "directory")]
    pub change_recipients: bool,
    /// Continue a repository of another account, domain or cluster, as after a rebuild
    #[arg(long, requires = "repo", conflicts_with = "directory")]
    pub adopt_account: bool,
    /// Save the streams in full for the next point
    #[arg(long, requires = "repo", conflicts_with = "directory")]
    pub full: bool,
    /// Record no incident if clients delete messages or consumers of these streams; can be repeated
    #[arg(long, value_name = "PATTERN", requires = "repo", conflicts_with = "directory", value_parser = pattern)]
    pub allow_deletions: Vec<glob::Pattern>,
    /// Write OpenMetrics text with the age of the newest point, for a collector that reads files
    #[arg(
        long,
        value_name = "FILE",
        requires = "repo",
        conflicts_with = "directory"
    )]
    pub metrics: Option<PathBuf>,
    /// Directory for unencrypted temporary files [default: TMPDIR, or /tmp]
    #[arg(
        long,
        value_name = "DIR",
        requires = "repo",
        conflicts_with = "directory"
    )]
    pub work_dir: Option<PathBuf>,
}

/// The point that a restore uses.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Repository")]
pub(crate) struct FromRepo {
    /// Use a point of this repository: a directory, or s3://, gs:// or az:// with a bucket and a prefix
    #[arg(long, value_name = "LOCATION")]
    pub repo: Option<String>,
    /// Use the last point before this time: 2026-12-24T14:05Z, `10m ago`, the number of a point, `latest` or `last-good`
    ///
    /// By default it is the newest point. While a stream has an open incident, a restore requires --at, and --keep-newer and
    /// `republish` use `last-good`. That gives each stream its state before its incident, and is refused if a stream has several.
    /// A time without a zone is in UTC.
    #[arg(long, value_name = "TIME", requires = "repo", value_parser = moment)]
    pub at: Option<Moment>,
    /// File with private keys of age, or `-` for standard input; can be repeated
    #[arg(long, value_name = "FILE", requires = "repo")]
    pub identity: Vec<PathBuf>,
    /// Directory for unencrypted temporary files [default: TMPDIR, or /tmp]
    #[arg(long, value_name = "DIR", requires = "repo")]
    pub work_dir: Option<PathBuf>,
}

/// Parses `latest`, `last-good`, the number of a point, a time, or a duration such as `10m ago`.
pub(crate) fn moment(text: &str) -> Result<Moment, &'static str> {
    let text = text.trim();
    match &*text.to_ascii_lowercase() {
        "latest" | "now" => return Ok(Moment::Latest),
        "last-good" => return Ok(Moment::LastGood),
        _ => {}
    }
    if let Ok(number) = text.parse() {
        return Ok(Moment::Point(number));
    }
    if let Some(period) = Period::parse(text) {
        return Ok(Moment::Time(period.start));
    }
    let age = parse_duration(text.strip_suffix("ago").unwrap_or(text).trim()).ok();
    let time = age.and_then(|age| OffsetDateTime::now_utc().checked_sub(age.try_into().ok()?));
    time.map(Moment::Time).ok_or(
        "expected a time with its zone, such as 2026-12-24T14:05:00Z or 2026-12-24T15:05+01:00; a duration, such \
         as 10m; the number of a point; `latest`; or `last-good`",
    )
}

fn listen_address(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim();
    let port = text
        .strip_prefix("localhost:")
        .or(text.strip_prefix(':'))
        .unwrap_or(text);
    let on_loopback = port
        .parse()
        .map(|port: u16| (Ipv4Addr::LOCALHOST, port).into());
    on_loopback.or_else(|_| text.parse()).map_err(|_| {
        String::from("expected a port such as 9464, or an IP address with a port, such as 0.0.0.0:9464 or [::]:9464")
    })
}

fn interval(text: &str) -> Result<Duration, String> {
    let interval = parse_duration(text).map_err(|error| error.to_string())?;
    match interval < MIN_INTERVAL {
        true => Err(format!("the shortest interval is {MIN_INTERVAL:?}")),
        false => Ok(interval),
    }
}

#[cfg(test)]
mod tests {
    use time::macros::datetime;

    use super::*;

    #[test]
    fn a_moment_is_a_time_a_number_or_an_age() {
        let time = Ok(Moment::Time(datetime!(2026-12-24 14:05 UTC)));
        for text in [
            "2026-12-24T14:05:00Z",
            "2026-12-24 15:05:00+01:00",
            "2026-12-24T14:05Z",
            "2026-12-24T15:05+01:00",
            "2026-12-24 14:05",
        ] {
            assert_eq!(moment(text), time, "{text}");
        }
        assert_eq!(moment("42"), Ok(Moment::Point(42)));
        assert!(
            matches!(moment("10m ago"), Ok(Moment::Time(time)) if time < OffsetDateTime::now_utc())
        );
        for text in ["", "14:05", "99999999years", "ääääääääääääääää"] {
            assert!(moment(text).is_err(), "{text}");
        }
    }
}

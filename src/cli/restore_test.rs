//! `lifeboat restore test`: its arguments.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use lifeboat_model::internal::parse_duration;

use super::{Connect, FromRepo, Names, Output, OverrideArgs, Reports, RuntimeArgs};

pub(super) const CHECKS: &str = "\
Example:
  lifeboat restore test /backups/monday --max-age 26h

Checks:
  sound      all files and checksums are correct
  complete   the backup has everything that the stream had
  restored   a server accepts it
  equal      every replica has exactly the messages of the backup
  consumers  every durable consumer exists and kept its position
  usable     a message can be published and consumed; mirrors receive it
  fresh      the backup is not older than --max-age
  in-time    the restore took no longer than --max-recovery-time

Exit codes:
    0  all checks passed
    2  invalid arguments, or no such backup
   10  a check failed: do not rely on this backup
   11  a check was inconclusive
   13  not a backup
   14  server unreachable, or nats-server binary not found
   15  not enough disk space, or a file exists
   16  the backup was written by a later version of Lifeboat
  130  interrupted";

#[derive(Debug, Args)]
pub(crate) struct RestoreTest {
    /// Directory of a stream or account backup, or an archive
    #[arg(required_unless_present_any = ["live", "repo"], conflicts_with_all = ["live", "repo"])]
    pub backup: Option<PathBuf>,
    /// Back up the live system first: one stream, or the whole account
    ///
    /// The live system is only read. The backup is removed if all checks pass, unless --keep is set. The result
    /// includes the number of messages that were published since: the smallest loss that backups can reach.
    #[arg(long, value_name = "STREAM", num_args = 0..=1, conflicts_with = "repo")]
    pub live: Option<Option<String>>,
    #[command(flatten)]
    pub names: Names,
    /// Keep the backup of the live system in a new directory
    #[arg(long, value_name = "DIR", requires = "live")]
    pub keep: Option<PathBuf>,
    #[command(flatten)]
    pub test: RestoreTestArgs,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: Connect,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreTestArgs {
    /// Restore only some streams: a number, such as 5, or a share, such as 10%
    ///
    /// They are chosen at random, and the others are listed.
    #[arg(long, value_name = "N|PERCENT")]
    pub sample: Option<String>,
    /// Seed of the sample, to repeat an earlier choice
    #[arg(long, value_name = "NUMBER", requires = "sample")]
    pub sample_seed: Option<u64>,
    /// Fail if the backup is older, such as 26h
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub max_age: Option<Duration>,
    /// Fail if the restore takes longer, such as 15m
    ///
    /// Measured from reading the first stream until all streams are restored and compared.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub max_recovery_time: Option<Duration>,
    /// Number of streams to restore in parallel
    #[arg(long, short, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: u8,
    #[command(flatten)]
    pub overrides: OverrideArgs,
    /// Run this nats-server binary
    #[arg(long, value_name = "PATH", env = "LIFEBOAT_SERVER")]
    pub server_binary: Option<PathBuf>,
    /// Run this nats-server version [default: the one that made the backup]
    #[arg(long, value_name = "VERSION", env = "LIFEBOAT_SERVER_VERSION")]
    pub server_version: Option<String>,
    /// Use the limits and timing of this nats-server configuration
    ///
    /// Its addresses, paths and logins are replaced.
    #[arg(long, value_name = "FILE")]
    pub server_config: Option<PathBuf>,
    /// Account in --server-config whose limits apply [default: the only one with JetStream, or APP]
    #[arg(long, value_name = "NAME", requires = "server_config")]
    pub server_account: Option<String>,
    /// Never download a server
    #[arg(long)]
    pub offline: bool,
    #[command(flatten)]
    pub runtime: RuntimeArgs,
    /// Directory for the artifacts
    #[arg(long, value_name = "DIR", default_value = "lifeboat-runs")]
    pub artifacts: PathBuf,
    #[command(flatten)]
    pub reports: Reports,
}

//! Arguments of `lifeboat backup` and `lifeboat restore`.

use std::path::PathBuf;

use bytesize::ByteSize;
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use lifeboat_model::internal::{SizeUnits, parse_size};

use super::repair::{DrillBackupArgs, RestoreConsumer, RestoreValues, TallyArgs};
use super::restore_test::CHECKS;
use super::shared::directory;
use super::{
    Allow, Connect, FromRepo, Names, Output, OverrideArgs, RestoreTest, SystemConnect, SystemNames,
    ToRepo, with_examples,
};

#[derive(Debug, Subcommand)]
pub(crate) enum Backup {
    /// Back up a stream to a directory in the layout of the nats CLI, or to a repository
    ///
    /// The directory is created when the backup is complete: verified, compared with the stream, and synced to
    /// disk. Clients can publish and consume during the backup: keys, objects and jobs that they replace are
    /// read after the snapshot.
    #[command(after_help = with_examples(&["lifeboat backup stream ORDERS /backups/orders --context prod"]))]
    Stream(Box<BackupStream>),
    /// Back up all streams of an account, each to its own directory, or to a repository
    ///
    /// If streams or durable consumers could not be saved, they are listed and the exit code is 12. --resume
    /// continues an interrupted or incomplete backup.
    #[command(after_help = with_examples(&["lifeboat backup account /backups/monday --context prod", "lifeboat backup account --repo /backups/repo --context prod"]))]
    Account(Box<BackupAccount>),
    /// Back up all accounts of a cluster and their JWTs, to a directory or a repository
    ///
    /// The system account lists the streams, and each account needs a login to read them. An account with streams and
    /// without a login is named, and the exit code is 12. No private key is saved.
    #[command(after_help = with_examples(&["lifeboat backup system /backups/monday --sys-context sys --context shop --context billing", "lifeboat backup system --repo /backups/repo --every 10s --sys-context sys --context shop"]))]
    System(Box<BackupSystem>),
}

#[derive(Debug, Args)]
pub(crate) struct BackupSystem {
    /// New directory; it may exist if it is empty
    #[arg(required_unless_present = "repo", value_parser = directory())]
    pub directory: Option<PathBuf>,
    #[command(flatten)]
    pub names: SystemNames,
    /// Number of streams to back up in parallel, in all accounts together
    #[arg(long, short, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: u8,
    #[command(flatten)]
    pub backup: BackupArgs,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub to: ToRepo,
    #[command(flatten)]
    pub connect: SystemConnect,
}

#[derive(Debug, Args)]
pub(crate) struct BackupStream {
    /// Name of the stream
    pub stream: String,
    /// New directory; it may exist if it is empty
    #[arg(required_unless_present = "repo", value_parser = directory())]
    pub directory: Option<PathBuf>,
    #[command(flatten)]
    pub backup: BackupArgs,
    #[command(flatten)]
    pub to: ToRepo,
    #[command(flatten)]
    pub connect: Connect,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub(crate) struct BackupAccount {
    /// New directory; it may exist if it is empty
    #[arg(required_unless_present = "repo", value_parser = directory())]
    pub directory: Option<PathBuf>,
    #[command(flatten)]
    pub names: Names,
    /// Number of streams to back up in parallel; several small ones count as one
    #[arg(long, short, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: u8,
    /// Continue an interrupted or incomplete backup
    #[arg(long, conflicts_with = "repo")]
    pub resume: bool,
    #[command(flatten)]
    pub backup: BackupArgs,
    #[command(flatten)]
    pub to: ToRepo,
    #[command(flatten)]
    pub connect: Connect,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// Exclude consumers
    #[arg(long, overrides_with = "_consumers")]
    pub no_consumers: bool,
    /// Include consumers, which is the default
    #[arg(long = "consumers", hide = true)]
    pub _consumers: bool,
    /// Chunk size, such as 64KiB [default: 512 KiB, or half of the server's limit]
    #[arg(long, value_name = "SIZE", value_parser = chunk_size)]
    pub chunk_size: Option<usize>,
    /// Maximum data in flight, such as 1MiB [default: 4 to 16 MiB, by the round trip; servers before 2.12.5 ignore it]
    #[arg(long, value_name = "SIZE", value_parser = window_size)]
    pub window_size: Option<usize>,
    /// Maximum number of retries of a failed snapshot
    ///
    /// Clusters of 2.15 can't save a consumer without a leader. After the last retry, or after 30 seconds, the
    /// stream is saved without that consumer.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(0..=100))]
    pub retries: u8,
    #[command(flatten)]
    pub allow: Allow,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Restore {
    /// Restore a stream, and compare every message with the backup
    ///
    /// The restore succeeds if every replica has every message and every durable consumer has its position. If
    /// it fails, the new stream is deleted. A restore that would harm other data is refused. --dry-run prints the plan.
    /// After an interruption, repeat the command with --if-exists skip.
    #[command(after_help = with_examples(&["lifeboat restore stream /backups/monday/ORDERS --context prod --dry-run", "lifeboat restore stream ORDERS --repo /backups/repo --at last-good --if-exists replace --keep-newer --context prod"]))]
    Stream(Box<RestoreStream>),
    /// Restore the streams of an account backup, upstreams before their mirrors
    ///
    /// All streams are planned before the first one is restored. If some can't be restored, they are listed with
    /// the reason, the others are restored, and the exit code is 12. Repeat the command with --if-exists skip to
    /// continue.
    #[command(after_help = with_examples(&["lifeboat restore account /backups/monday --context prod --dry-run", "lifeboat restore account /backups/monday --context prod --replace-empty"]))]
    Account(Box<RestoreAccount>),
    /// Restore all accounts of a system backup: missing JWTs, then upstreams before their copies
    ///
    /// Each account is restored only through a login that the servers confirm as its own. A newer JWT is never
    /// replaced. What can't be restored is listed with the reason, the rest is restored, and the exit code is 12.
    #[command(after_help = with_examples(&["lifeboat restore system /backups/monday --sys-context sys --context shop --dry-run"]))]
    System(Box<RestoreSystem>),
    /// Restore the definition and the position of a consumer, and leave its stream alone
    ///
    /// It refuses if the consumer would skip messages, or a queue could drop jobs. With --repo, the default is the point from
    /// before the consumer was deleted.
    #[command(after_help = with_examples(&["lifeboat restore consumer /backups/monday/ORDERS worker --context prod"]))]
    Consumer(Box<RestoreConsumer>),
    /// Bring deleted or overwritten keys back, while the bucket runs
    ///
    /// Each value is written again, so watchers see it. Keys that clients have written since are counted and stay as they are, unless
    /// you pass --overwrite. No key is ever deleted.
    #[command(after_help = with_examples(&["lifeboat restore keys /backups/monday/KV_shop 'carts.*' --context prod --dry-run", "lifeboat restore keys KV_shop 'carts.*' --repo /backups/repo --since '2h ago' --context prod"]))]
    Keys(Box<RestoreValues>),
    /// Bring deleted or overwritten objects back, while the object store runs
    ///
    /// An object comes back whole or not at all. Objects that clients have written since are counted and stay as they are, unless you
    /// pass --overwrite.
    #[command(after_help = with_examples(&["lifeboat restore objects /backups/monday/OBJ_files invoice.pdf --context prod"]))]
    Objects(Box<RestoreValues>),
    /// Test a backup: restore it on a temporary cluster, compare it, and use it
    ///
    /// The cluster runs the server version that made the backup, with as many nodes as the streams have
    /// replicas. Every stream is restored and compared with the backup on every replica. A message is published
    /// to each stream and consumed from it. The cluster is deleted afterwards.
    ///
    /// --live backs up a live system first, and only reads from it.
    #[command(after_help = CHECKS)]
    Test(Box<RestoreTest>),
}

#[derive(Debug, Args)]
pub(crate) struct RestoreStream {
    /// Directory of the backup, or its archive file; with --repo, the name of the stream, such as ORDERS or shop/ORDERS
    pub directory: PathBuf,
    /// New name of the stream; its subjects stay the same, and its sources are removed
    #[arg(long, value_name = "NAME")]
    pub rename: Option<String>,
    /// File with the stream configuration as JSON [default: the one in the backup]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub restore: RestoreArgs,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: Connect,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreAccount {
    /// Directory of the backup
    #[arg(required_unless_present = "repo", conflicts_with = "repo")]
    pub directory: Option<PathBuf>,
    #[command(flatten)]
    pub names: Names,
    /// Number of streams to restore in parallel; several small ones count as one
    #[arg(long, short, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: u8,
    /// Restore nothing if any stream can't be restored
    #[arg(long)]
    pub all_or_nothing: bool,
    /// Restore the streams that are missing or have returned empty, and keep the others
    #[arg(long, conflicts_with = "if_exists")]
    pub replace_empty: bool,
    /// Also replace the mirrors and sources of those streams, even if they have newer messages
    ///
    /// Such a copy would skip new messages of its restored upstream. It is saved first. A stream with subjects of its own is kept.
    #[arg(long, requires = "replace_empty")]
    pub with_copies: bool,
    #[command(flatten)]
    pub restore: RestoreArgs,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: Connect,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreSystem {
    /// Directory of the backup
    #[arg(required_unless_present = "repo", conflicts_with = "repo")]
    pub directory: Option<PathBuf>,
    #[command(flatten)]
    pub names: SystemNames,
    /// Continue a restore: skip the streams that exist and have what their backups have
    #[arg(long, conflicts_with = "if_exists")]
    pub resume: bool,
    /// Push the JWTs that the servers lack, and restore no streams
    #[arg(long)]
    pub only_jwts: bool,
    /// Number of streams to restore in parallel; several small ones count as one
    #[arg(long, short, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: u8,
    /// Restore no stream if any account or stream can't be restored
    #[arg(long)]
    pub all_or_nothing: bool,
    #[command(flatten)]
    pub restore: RestoreArgs,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: SystemConnect,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Print the plan without restoring anything
    ///
    /// On a cluster, an empty stream `lifeboat-placement-…` is created and deleted, to see whether the servers have a
    /// place for the restored one.
    #[arg(long)]
    pub dry_run: bool,
    /// What to do if a stream exists
    ///
    /// `replace` first saves the existing stream to a directory, and restores it if the backup can't be
    /// restored. The server rejects messages that clients publish in the meantime.
    #[arg(
        long,
        value_name = "ACTION",
        default_value = "fail",
        value_parser = PossibleValuesParser::new(["fail", "skip", "replace"])
    )]
    pub if_exists: String,
    /// With --if-exists replace, keep what the existing stream has, and add what it lacks; consumers can get finished messages again
    ///
    /// Its messages keep their subjects, headers, times and order, and their sequences unless the stream had started again from sequence 1. Its
    /// consumers receive every restored message that they had not acknowledged at the backup, so they can repeat work. What does not fit is left out, with exit code 12.
    #[arg(long)]
    pub keep_newer: bool,
    #[command(flatten)]
    pub tally: TallyArgs,
    #[command(flatten)]
    pub drill_backup: DrillBackupArgs,
    #[command(flatten)]
    pub allow: Allow,
    /// Directory for the replaced stream [default: a new one next to the backup; with --repo, in the current directory]
    #[arg(long, value_name = "DIR")]
    pub keep_old: Option<PathBuf>,
    #[command(flatten)]
    pub overrides: OverrideArgs,
    /// Place streams in this cluster
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
    /// Place streams on servers with this tag; can be repeated
    #[arg(long, value_name = "TAG")]
    pub tag: Vec<String>,
    /// Chunk size, such as 64KiB [default: 512 KiB, or half of the server's limit]
    #[arg(long, value_name = "SIZE", value_parser = chunk_size)]
    pub chunk_size: Option<usize>,
}

impl RestoreArgs {
    pub(crate) fn ends_with_tally(&self) -> bool {
        self.keep_newer && !self.tally.no_tally
    }
}

/// Parses a chunk size within the limits of servers (`jetstream_api.go`).
fn chunk_size(text: &str) -> Result<usize, String> {
    size_between(text, ByteSize::kib(1), ByteSize::mib(1))
}

fn window_size(text: &str) -> Result<usize, String> {
    size_between(text, ByteSize::kib(1), ByteSize::mib(32))
}

fn size_between(text: &str, min: ByteSize, max: ByteSize) -> Result<usize, String> {
    let parse = |units| parse_size(text, units).map(ByteSize);
    // 1000 bytes are less than servers accept, so `1KB` can only mean 1024.
    let size = parse(SizeUnits::Decimal).filter(|size| *size >= min);
    let size = size.or_else(|| parse(SizeUnits::Binary));
    let size = size.ok_or("expected a size such as 64KiB")?;
    if (min..=max).contains(&size) {
        usize::try_from(size.as_u64()).map_err(|error| error.to_string())
    } else {
        Err(format!("servers accept {min} to {max}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units_and_limits() {
        assert_eq!(chunk_size("64KiB"), Ok(64 << 10));
        assert_eq!(chunk_size("64KB"), Ok(64_000));
        assert_eq!(chunk_size("1KB"), Ok(1024));
        assert_eq!(window_size("1.5 Mi"), Ok(3 << 19));
        assert_eq!(window_size("2048"), Ok(2048));
        for invalid in ["", "KiB", "12", "2MiB", "1 furlong", "99999999999999999999"] {
            assert!(chunk_size(invalid).is_err(), "{invalid}");
        }
    }
}

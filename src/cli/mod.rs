//! The command line: arguments and help texts. No logic.

mod audit;

mod compare;
mod config_files;
mod connect;
mod drill;
mod explore;
mod help;
mod lab;
mod lab_help;
mod logins;
mod maintain;
mod merge;
mod notes;
mod offline;
mod online;
mod period;
mod qualify;
mod repair;
mod repo;
mod report;
mod restore_test;
mod service;
mod shared;
mod system;

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, Resettable};
use clap::{CommandFactory, FromArgMatches as _, Parser, Subcommand};

pub(crate) use audit::{Accept, Audit};
pub(crate) use compare::Compare;
pub(crate) use config_files::{Config, ConfigApply, ConfigSave};
pub(crate) use connect::Connect;
pub use connect::connection_options;
pub(crate) use drill::{Drill, DrillInit, DrillMatrix, DrillRun};
pub(crate) use explore::DrillExplore;
pub(crate) use lab::{Lab, LabDown, LabName, LabServe, LabStep, LabUp, StepArgs};
pub(crate) use logins::{AnyLogins, SystemLogin};
pub(crate) use maintain::{Maintain, NegativeControl};
pub(crate) use merge::Merge;
pub(crate) use offline::{Cat, Convert, Extract, Info, Keys, MessageSelection, Salvage, Verify};
pub(crate) use online::{
    Backup, BackupAccount, BackupArgs, BackupStream, BackupSystem, Restore, RestoreAccount,
    RestoreArgs, RestoreStream, RestoreSystem,
};
pub(crate) use period::Period;
pub(crate) use qualify::Qualify;
pub(crate) use repair::{DrillBackupArgs, Republish, RestoreConsumer, RestoreValues};
pub(crate) use repo::{
    FromRepo, Location, Repo, RepoExport, RepoList, RepoPrune, RepoVerify, ToRepo, moment,
};
pub(crate) use report::Report;
pub(crate) use restore_test::{RestoreTest, RestoreTestArgs};
pub(crate) use service::{Delivery, DrillService};
pub(crate) use shared::{
    Allow, Names, Output, OverrideArgs, Reports, RuntimeArgs, ServerArgs, TableArgs,
};
pub(crate) use system::{SystemConnect, SystemNames, Triage};

const EXIT_CODES: &str = "\
Exit codes:
    0  success: every result is as expected
    1  unexpected error
    2  invalid arguments, or an invalid scenario file
   10  a drill had an unexpected result, a restored stream differs from
       the backup, or an audit or a triage found problems
   11  inconclusive: a check or a drill could not run
   12  a backup is incomplete, only some streams were restored, or a
       mirror or source can skip or repeat messages after a restore
   13  a backup is damaged, or was interrupted while it was written
   14  server unreachable, or nats-server binary not found
   15  a precondition is not met, such as a stream that exists
   16  unsupported format, such as that of a newer release
  130  interrupted";

const QUESTIONS: &str = "\
Lifeboat tests on real servers whether you can recover NATS JetStream after a
failure, and carries out the recovery. It answers four questions:

Is my service safe?
    lifeboat drill service --run 'node worker.js' --definitions streams.json \\
        --send 'orders.new={\"order\": \"{id}\"}' --work ./list-done-orders.sh

Does our runbook work?
    lifeboat drill init drills --context prod
    lifeboat drill run drills/lost-cluster.toml

May we upgrade?
    lifeboat qualify --to 2.15.1 --context prod

How do we recover?
    lifeboat backup account /backups/monday --context prod
    lifeboat triage --apply --sys-context sys --context prod --backups /backups";

const WITHOUT_SERVERS: &str = "\
To try it without servers of your own, kill one with its disk, and restore the stream:
    lifeboat drill run r1-restored-from-backup

`lifeboat --help` lists all commands.";

/// What the program prints without a command.
pub(crate) fn first_steps() -> String {
    format!("{QUESTIONS}\n\n{WITHOUT_SERVERS}")
}

/// Ends the help of a command with examples and the exit codes.
fn with_examples(examples: &[&str]) -> String {
    format!("Examples:\n  {}\n\n{EXIT_CODES}", examples.join("\n  "))
}

/// Test the recovery of NATS JetStream on real servers.
#[derive(Debug, Parser)]
#[command(name = "lifeboat", version = env!("BUILT_VERSION"), long_about = QUESTIONS, after_help = EXIT_CODES)]
pub struct Cli {
    /// The command. Without one, the program shows what to try first.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// Print routine notes, and log requests and retries, without secrets and payloads
    #[arg(long, global = true, help_heading = "Diagnosis")]
    pub(crate) verbose: bool,
}

impl Cli {
    /// Parses the command line. Exits if it is invalid, or asks for help.
    pub fn read() -> Self {
        // Scripts and compose files often set empty variables.
        let is_empty = |name: &OsStr| std::env::var_os(name).is_some_and(|value| value.is_empty());
        let command = ignore_variables(<Self as CommandFactory>::command(), &is_empty);
        let matches = help::shorten(command)
            .try_get_matches()
            .unwrap_or_else(|error| {
                qualify::suggest_qualify(system::suggest_one_account(error)).exit()
            });
        notes::print(&matches);
        Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

/// Treats environment variables as unset.
fn ignore_variables(command: clap::Command, is_ignored: &dyn Fn(&OsStr) -> bool) -> clap::Command {
    command
        .mut_args(|arg| match arg.get_env().is_some_and(is_ignored) {
            true => arg.env(Resettable::Reset),
            false => arg,
        })
        .mut_subcommands(|command| ignore_variables(command, is_ignored))
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run drills: break real clusters, recover them, and check what was lost
    #[command(subcommand)]
    Drill(Drill),
    /// Try an upgrade of nats-server with your streams, and report what it breaks and fixes
    ///
    /// Six drills run on temporary clusters, and both versions answer random requests. The exit code is 0 if the upgrade breaks
    /// nothing that you use, 10 if it does, and 11 if that is unknown.
    Qualify(Box<Qualify>),
    /// Start a cluster to break and repair step by step
    ///
    /// The steps of scenarios are commands too, such as `lifeboat lab kill n1`.
    #[command(subcommand)]
    Lab(Box<Lab>),
    /// Back up streams, accounts or whole systems
    #[command(subcommand)]
    Backup(Backup),
    /// Restore backups, or test whether they can be restored
    #[command(subcommand)]
    Restore(Restore),
    /// List, verify, export and prune the restore points of a repository
    ///
    /// `backup account --repo LOCATION` adds points, and `restore account --repo LOCATION` restores one.
    #[command(subcommand)]
    Repo(Box<Repo>),
    /// Report what an account, or all of them, would lose if a node failed now
    ///
    /// Findings are streams with one replica, replicas that are behind, and missing or old backups. Nothing on a server
    /// is changed. Each finding is critical (data would be lost, and no fresh backup has it; or a stream is unreachable
    /// already), a warning or a note.
    Audit(Box<Audit>),
    /// Say what to do after a failure, or do it with --apply
    ///
    /// Without --apply, it only reads, answers within 15 seconds, and needs no meta leader. While a server is silent and
    /// --lost does not name it, no step deletes anything. The exit code is 0 if the system is healthy, 10 if there is
    /// something to do, and 11 if it needs time or your decision.
    #[command(after_help = "Examples:
  lifeboat triage --sys-context sys --context shop --backups /backups
  lifeboat triage --apply --sys-context sys --context shop --repo /backups/repo")]
    Triage(Box<Triage>),
    /// Record that lost messages, streams or consumers were deleted on purpose
    ///
    /// Pass the logins and the backups of your audit or triage. Later ones then report only later losses. It closes the incidents
    /// in each --repo, writes .lifeboat-confirmed.json to each --backups, and deletes nothing.
    #[command(after_help = "Example:
  lifeboat accept shop/OLD --sys-context sys --context shop --backups /backups")]
    Accept(Box<Accept>),
    /// Publish the messages of a backup that a running stream lacks
    ///
    /// They keep their subjects, headers and order, and get new sequences and times. A repeated run adds nothing twice, unless the
    /// stream has removed a message again. It removes no message that the stream has, and a key that has a newer value keeps it. A counter
    /// gets its saved total as one increment.
    ///
    /// Use it if consumers shall get the messages again, or writes must not pause. To undo a loss, `triage --apply` is the usual way.
    #[command(after_help = with_examples(&["lifeboat republish /backups/monday/ORDERS --subject 'orders.eu.>' --context prod --dry-run"]))]
    Republish(Box<Republish>),
    /// Save and apply the configurations of streams and consumers as files
    #[command(subcommand)]
    Config(Box<Config>),
    /// Show the content of a backup: messages, subjects, times, consumers
    Info(Info),
    /// Verify every byte of a backup, without a server
    ///
    /// The result is `sound` (intact), `incomplete` (the stream had more), `unsupported` (a later server wrote a part) or
    /// `damaged`. An intact backup can still be the wrong one: `restore test` shows whether it can be restored and used.
    Verify(Verify),
    /// Print the messages of a backup or a restore point as JSON lines
    Cat(Cat),
    /// Convert a backup to the other archive format
    ///
    /// Servers up to 2.14 restore only the `block` format. The result is read back and compared message by message.
    Convert(Convert),
    /// Extract a backup into the data directory of a stopped standalone server
    ///
    /// The server finds the stream and its consumers when it starts. Existing files are never overwritten, and after an
    /// error the directory is unchanged.
    Extract(Extract),
    /// Save every intact message of damaged disks and backups
    ///
    /// It combines the sources of each stream, writes ordinary backups, and lists the sequences that are lost. It needs no
    /// server and changes no source. Do not start a server on a damaged disk before: it can delete the rest.
    Salvage(Box<Salvage>),
    /// Create an HTML report of a drill, a restore test, a matrix or an exploration
    ///
    /// The report is one file that loads nothing, so it can be mailed or attached. Of a run without a result, for example
    /// one that was interrupted, it shows the history so far.
    Report(Report),
    /// Merge the partitions of a matrix, and check that none is missing
    ///
    /// Name the directory of each `drill matrix --partition I/N`. If a partition is missing, unfinished, repeated, damaged
    /// or from another matrix, nothing is written. Otherwise the table and the exit code are those of the whole matrix.
    #[command(after_help = merge::MERGE_HELP)]
    Merge(Merge),
    /// Download nats-server binaries, and compare their answers
    #[command(subcommand)]
    Servers(Servers),
    /// Print the JSON schema of scenario files or of JSON output
    ///
    /// `scenario` describes scenario files, for completion and checks in editors. `runs` is the output of `drill run`,
    /// `matrix` that of `drill matrix`, `restore-test` that of `restore test`. Keys are only ever added.
    Schema {
        /// Document
        #[arg(value_parser = PossibleValuesParser::new(["scenario", "runs", "matrix", "restore-test"]))]
        name: String,
    },
    /// Print shell completions
    ///
    /// For bash: lifeboat completions bash > ~/.local/share/bash-completion/completions/lifeboat
    Completions {
        /// Shell
        shell: clap_complete::Shell,
    },
    /// Write man pages for all commands
    Man {
        /// Directory, created if it is missing
        directory: PathBuf,
    },
    /// Maintain the catalog of drills
    #[command(subcommand, hide = true)]
    Maintain(Maintain),
}

#[derive(Debug, Subcommand)]
pub(crate) enum Servers {
    /// List available and cached versions
    List {
        /// Print an array of objects
        #[arg(long)]
        json: bool,
    },
    /// Download versions into the cache
    Fetch {
        /// Versions, such as 2.12.8, or 2.12 for the newest one of that series
        #[arg(required = true)]
        versions: Vec<String>,
    },
    /// Send the same random requests to two servers, and list where their answers differ
    ///
    /// Each difference is repeated and shrunk. The exit code is 0 without differences, and 10 with some. A difference does
    /// not say which side is wrong.
    Compare(Box<Compare>),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_is_consistent() {
        super::help::shorten(super::Cli::command()).debug_assert();
    }
}

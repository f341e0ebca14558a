//! Arguments of the commands that need no server.

use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;
use lifeboat_repository::internal::Moment;

use super::EXIT_CODES;

/// The accepted forms of a backup, for the help of every command.
const BACKUP: &str = "\
BACKUP is a directory of `backup stream` or of the nats CLI, an archive file (stream.tar.s2, stream.arc.s2,
or a .tgz), or the directory of a stream in a server's store.";

#[derive(Debug, Args)]
pub(crate) struct Keys {
    /// File with the key of a store that is encrypted at rest; can be repeated, and adds to the key in LIFEBOAT_STORE_KEY
    #[arg(long, value_name = "FILE", help_heading = "Encrypted stores")]
    pub key_file: Vec<PathBuf>,
    /// Account of an encrypted stream [default: the one in its path, or $G]
    #[arg(long, value_name = "ACCOUNT", help_heading = "Encrypted stores")]
    pub key_account: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = BACKUP)]
pub(crate) struct Info {
    /// Backup of a stream, an account or a system; a directory of backups; or a repository
    pub backup: PathBuf,
    /// Maximum number of subjects to show, those with the most messages first; 0 shows all
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub subjects: usize,
    #[command(flatten)]
    pub allow: super::Allow,
    #[command(flatten)]
    pub keys: Keys,
    #[command(flatten)]
    pub output: super::Output,
}

#[derive(Debug, Args)]
#[command(after_help = format!("{BACKUP}\n\n{EXIT_CODES}"))]
pub(crate) struct Verify {
    /// Backup of a stream or an account
    pub backup: PathBuf,
    /// How much to verify; each level includes the previous one
    #[arg(
        long,
        value_name = "LEVEL",
        default_value = "content",
        value_parser = PossibleValuesParser::new(["structure", "checksums", "content"])
    )]
    pub level: String,
    #[command(flatten)]
    pub allow: super::Allow,
    #[command(flatten)]
    pub keys: Keys,
    #[command(flatten)]
    pub output: super::Output,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Selection")]
pub(crate) struct MessageSelection {
    /// Select only messages with this subject, which can have wildcards; can be repeated
    #[arg(long, value_name = "SUBJECT")]
    pub subject: Vec<String>,
    /// First sequence
    #[arg(long, value_name = "SEQUENCE")]
    pub from: Option<u64>,
    /// Last sequence
    #[arg(long, value_name = "SEQUENCE")]
    pub to: Option<u64>,
    /// Earliest time, such as 2026-11-25, '2026-11-25 08:00' or 2026-11-25T08:00:00+01:00; UTC by default
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Latest time; a date includes the whole day
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Maximum number of messages
    #[arg(long, short = 'n', value_name = "N")]
    pub limit: Option<u64>,
}

#[derive(Debug, Args)]
#[command(after_help = format!("{BACKUP}

Each line is an object with sequence, subject, time, headers (a list of values for each name) and payload, or
payload_base64 if it is not UTF-8. The output ends at the first damaged message, with exit code 13."))]
pub(crate) struct Cat {
    /// Backup of a stream; with --repo, the name of the stream, such as ORDERS or shop/ORDERS
    pub backup: PathBuf,
    /// Print log lines instead of a progress bar
    #[arg(long)]
    pub no_progress: bool,
    #[command(flatten)]
    pub allow: super::Allow,
    #[command(flatten)]
    pub source: super::FromRepo,
    #[command(flatten)]
    pub selection: MessageSelection,

    #[command(flatten)]
    pub keys: Keys,
}

#[derive(Debug, Args)]
#[command(after_help = format!("{BACKUP}

The formats store different information: a message archive has no creation times. A block archive stores delivery
times in seconds, and no messages above 32 MiB.

{EXIT_CODES}"))]
pub(crate) struct Convert {
    /// Backup of a stream, or of an account
    pub backup: PathBuf,
    /// New directory
    pub target: PathBuf,
    /// Archive format: `block`, which all servers restore, or `message`, for servers from 2.15 on
    #[arg(long, value_name = "FORMAT", value_parser = PossibleValuesParser::new(["block", "message"]))]
    pub to: String,
    /// New name of the stream; its subjects stay the same
    #[arg(long, value_name = "NAME")]
    pub rename: Option<String>,
    /// New storage type of a stream with memory storage
    #[arg(long, value_name = "STORAGE", value_parser = PossibleValuesParser::new(["file"]))]
    pub storage: Option<String>,
    /// Stream configuration as JSON, for a message archive without backup.json
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub allow: super::Allow,
    #[command(flatten)]
    pub keys: Keys,
    #[command(flatten)]
    pub output: super::Output,
}

#[derive(Debug, Args)]
#[command(after_help = format!("{BACKUP}

The stream gets one replica. Data directories of cluster nodes are rejected: the cluster would delete the stream,
because it is not in the meta group. Use `restore stream` for clusters.

{EXIT_CODES}"))]
pub(crate) struct Extract {
    /// Backup
    pub backup: PathBuf,
    /// Data directory of a stopped standalone server (`store_dir` in its configuration)
    pub data_dir: PathBuf,
    /// Account of the stream
    #[arg(long, value_name = "ACCOUNT", default_value = "$G")]
    pub account: String,
    /// New storage type of a stream with memory storage
    #[arg(long, value_name = "STORAGE", value_parser = PossibleValuesParser::new(["file"]))]
    pub storage: Option<String>,
    /// Stream configuration as JSON, for a message archive without backup.json
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Create the account, even if the directory has streams of other accounts only
    #[arg(long)]
    pub new_account: bool,
    /// Confirm that the server is stopped
    ///
    /// Required if that can't be detected, because the configuration of a running server includes other files,
    /// uses variables, or can't be read.
    #[arg(long)]
    pub stopped: bool,
    /// Extract the backup of a drill or lab
    #[arg(long)]
    pub allow_drill_backup: bool,
    #[command(flatten)]
    pub allow: super::Allow,
    #[command(flatten)]
    pub keys: Keys,
    #[command(flatten)]
    pub output: super::Output,
}

#[derive(Debug, Args)]
#[command(after_help = format!("\
The result is DIR/ACCOUNT/STREAM. A source that does not name its account joins the one with which it shares a message,
and otherwise the account `default`. The exit code is 12 if anything is missing, and 11 if purged messages may have returned.

Example:
  lifeboat salvage disk-n1 disk-n2 /backups/monday --out saved

{EXIT_CODES}"))]
pub(crate) struct Salvage {
    /// Data directories of stopped servers, directories of streams, backups, and repositories
    #[arg(required = true, value_name = "SOURCE")]
    pub sources: Vec<PathBuf>,
    /// New directory for the backups, on another disk
    #[arg(long, value_name = "DIR", required_unless_present = "dry_run")]
    pub out: Option<PathBuf>,
    /// Show what each source has and what is lost, and write nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Source whose history counts where sources have different messages at the same sequences; can be repeated
    #[arg(long, value_name = "SOURCE")]
    pub prefer: Vec<PathBuf>,
    /// Stream configuration as JSON, in place of that in the sources; can be repeated
    #[arg(long, value_name = "FILE")]
    pub config: Vec<PathBuf>,
    /// Salvage only this account, to which the backups belong
    #[arg(long, value_name = "ACCOUNT")]
    pub account: Option<String>,
    /// Use this point of a repository, as in `restore test`: a time, a number, `latest` or `last-good`
    #[arg(long, value_name = "TIME", value_parser = super::moment, help_heading = "Repository")]
    pub at: Option<Moment>,
    /// File with private keys of age, or `-` for standard input; can be repeated
    #[arg(long, value_name = "FILE", help_heading = "Repository")]
    pub identity: Vec<PathBuf>,
    /// Directory for unencrypted temporary files [default: TMPDIR, or /tmp]
    #[arg(long, value_name = "DIR", help_heading = "Repository")]
    pub work_dir: Option<PathBuf>,
    #[command(flatten)]
    pub names: super::Names,
    #[command(flatten)]
    pub allow: super::Allow,
    #[command(flatten)]
    pub keys: Keys,
    #[command(flatten)]
    pub output: super::Output,
}

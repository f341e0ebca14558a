//! Arguments of the commands that repair a stream while it runs.

use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;
use lifeboat_repository::internal::Moment;
use time::OffsetDateTime;

use super::offline::MessageSelection;
use super::repo::moment;
use super::{Allow, Connect, FromRepo, Output};

#[derive(Debug, Args)]
pub(crate) struct RestoreConsumer {
    /// Directory with the backup of the stream; with --repo, the name of the stream, such as ORDERS or shop/ORDERS
    pub stream: PathBuf,
    /// Name of the consumer
    pub name: String,
    /// Print the plan without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// What to do if the consumer exists
    ///
    /// `replace` moves it. Before nats-server 2.14, or if its definition differs, it is deleted and created again.
    #[arg(
        long,
        value_name = "ACTION",
        default_value = "fail",
        value_parser = PossibleValuesParser::new(["fail", "skip", "replace"])
    )]
    pub if_exists: String,
    /// First sequence to deliver [default: the first one that it had not acknowledged]
    #[arg(long, value_name = "SEQUENCE", value_parser = clap::value_parser!(u64).range(1..))]
    pub sequence: Option<u64>,
    /// If the server can't move the consumer, restore the running stream with it, so that it keeps its definition
    ///
    /// That is needed before nats-server 2.14, and for the deliver policies new, last and last_per_subject. The stream keeps its
    /// settings, messages and other consumers, but publishers get errors meanwhile.
    #[arg(long)]
    pub reload_stream: bool,
    #[command(flatten)]
    pub drill_backup: DrillBackupArgs,
    #[command(flatten)]
    pub allow: Allow,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: Connect,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreValues {
    /// Directory with the backup of the bucket; with --repo, the name of its stream, such as KV_carts or shop/OBJ_files
    pub bucket: PathBuf,
    /// Keys such as 'carts.*' or '>', or objects such as invoice.pdf or '2026/*'
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
    /// Undo what has happened since this time, such as 2026-12-24T14:05Z or '2h ago' [default: since the backup]
    ///
    /// With --repo, it also selects the restore point. A time without a zone is in UTC.
    #[arg(long, value_name = "TIME", value_parser = time_of)]
    pub since: Option<OffsetDateTime>,
    /// Also set back what clients have written since; the bucket is saved first
    #[arg(long)]
    pub overwrite: bool,
    /// Directory in which --overwrite saves the bucket [default: a new one next to the backup; with --repo, in the current directory]
    #[arg(long, value_name = "DIR", requires = "overwrite")]
    pub keep_old: Option<PathBuf>,
    /// Count without changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub drill_backup: DrillBackupArgs,
    #[command(flatten)]
    pub allow: Allow,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: Connect,
}

fn time_of(text: &str) -> Result<OffsetDateTime, &'static str> {
    match moment(text) {
        Ok(Moment::Time(time)) => Ok(time),
        Ok(_) | Err(_) => {
            Err("expected a time such as 2026-12-24T14:05Z, '2026-12-24 14:05' or '2h ago'")
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Republish {
    /// Directory with the backup of a stream; with --repo, the name of the stream, such as ORDERS or shop/ORDERS
    pub backup: PathBuf,
    /// Stream to publish to [default: that of the backup]
    #[arg(long, value_name = "NAME")]
    pub stream: Option<String>,
    /// Count the messages without publishing any
    #[arg(long)]
    pub dry_run: bool,
    /// Also publish outdated values, expired messages and unknown headers, and let limits remove current messages
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub tally: TallyArgs,
    #[command(flatten)]
    pub drill_backup: DrillBackupArgs,
    #[command(flatten)]
    pub allow: Allow,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub selection: MessageSelection,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: Connect,
}

const NO_TALLY_VARIABLE: &str = "LIFEBOAT_NO_TALLY";

#[derive(Debug, Args)]
pub(crate) struct TallyArgs {
    /// Do not end a repair by counting what is still missing, which takes a snapshot of the stream
    #[arg(long, env = NO_TALLY_VARIABLE, value_parser = clap::builder::FalseyValueParser::new())]
    pub no_tally: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DrillBackupArgs {
    /// Use the backup of a drill or lab on other servers
    #[arg(long)]
    pub allow_drill_backup: bool,
}

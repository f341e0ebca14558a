//! Arguments of the commands that repair a stream while it runs.

use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;

use super::offline::MessageSelection;
use super::{Connect, FromRepo, Output};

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
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: Connect,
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
    /// Also publish values whose keys have newer ones and messages beyond max_age, and let limits evict other messages
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub selection: MessageSelection,
    #[command(flatten)]
    pub source: FromRepo,
    #[command(flatten)]
    pub connect: Connect,
}

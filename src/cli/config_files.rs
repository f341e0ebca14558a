//! Arguments of `lifeboat config`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{Allow, Connect, EXIT_CODES, Names, Output};

#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Save the configurations of all streams and durable consumers, one file each
    ///
    /// The files are also valid for `nats stream add --config` and `nats consumer add --config`. To back up messages, use
    /// `backup account`. If configurations could not be saved, they are listed and the exit code is 12.
    #[command(after_help = EXIT_CODES)]
    Save(ConfigSave),
    /// Create the streams and consumers of saved configurations
    ///
    /// All files are compared with the server before anything changes. Streams that match are not updated, so
    /// the command can be repeated. Nothing is deleted, and no messages are restored.
    #[command(after_help = EXIT_CODES)]
    Apply(ConfigApply),
}

#[derive(Debug, Args)]
pub(crate) struct ConfigSave {
    /// New directory
    pub directory: PathBuf,
    /// Also save the messages of streams with file storage, as stream_NAME.tgz
    #[arg(long)]
    pub data: bool,
    /// Also save the positions of consumers, for `config apply --positions`
    #[arg(long)]
    pub positions: bool,
    #[command(flatten)]
    pub allow: Allow,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub connect: Connect,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigApply {
    /// Directory or file with configurations: of `config save`, the nats CLI or NACK, or a backup
    pub directory: PathBuf,
    /// Update existing streams and consumers that differ, unless that would remove messages
    #[arg(long)]
    pub update_streams: bool,
    /// Create only the consumers, at their saved positions
    ///
    /// For streams that already have their messages, such as a promoted mirror, which lacks the consumers of its upstream.
    /// A consumer receives all messages after its saved position, so that it can receive some of them again.
    /// Streams and existing consumers stay unchanged. It needs a directory of `config save --positions`.
    #[arg(long, conflicts_with = "update_streams")]
    pub positions: bool,
    /// Create the consumers of a stream in the mirror that replaces it; can be repeated
    #[arg(long = "mirror", value_name = "STREAM=MIRROR", value_parser = stream_and_mirror, requires = "positions")]
    pub mirrors: Vec<(String, String)>,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub allow: Allow,
    #[command(flatten)]
    pub connect: Connect,
    #[command(flatten)]
    pub output: Output,
}

fn stream_and_mirror(text: &str) -> Result<(String, String), String> {
    let names = text.split_once('=');
    let (stream, mirror) = names.ok_or("expected two names, such as ORDERS=ORDERS_DR")?;
    Ok((stream.to_owned(), mirror.to_owned()))
}

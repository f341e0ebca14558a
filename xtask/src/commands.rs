//! The page of all commands, from their help texts.

use clap::builder::{Resettable, StyledStr};
use clap::{Arg, Command, CommandFactory as _};
use lifeboat::internal::cli::{Cli, connection_options};
use lifeboat_lab::internal::scenario::describe_steps;

/// The page of all commands, with the exit codes and the connection options only once.
pub(crate) fn page() -> String {
    let connection = connection_options();
    let commands = documented_commands();
    let exit_codes = after_help(&commands);
    let commands = without_repeats(commands, &connection, &exit_codes);
    let commands = clap_markdown::help_markdown_command(&commands);
    let options = clap_markdown::help_markdown_command(&connection);
    // clap-markdown puts a title before each list, and a footer after it.
    let list = |text: &str| {
        let begin = text.find("\n* ").unwrap_or(0);
        let end = text.find("<hr/>").unwrap_or(text.len());
        text[begin..end].trim().to_owned()
    };
    let (_, options) = options.split_once("**Options:**").unwrap_or_default();
    format!(
        "# Commands\n\nThis page is generated from `--help`. All commands have the same [exit codes](exit-codes.md).\n\n\
         {}\n\n## Connection options\n\nSee also [connections and permissions](connections.md).\n\n{}\n",
        list(&commands),
        list(options)
    )
}

/// Replaces the options of `connection` by a link, and removes the exit codes, in a command and all below it.
fn without_repeats(command: Command, connection: &Command, exit_codes: &str) -> Command {
    // Commands for all accounts have only a few of them, which they list themselves.
    let has_all = (connection.get_arguments())
        .all(|shared| (command.get_arguments()).any(|own| own.get_id() == shared.get_id()));
    let is_shared = |argument: &Arg| {
        has_all
            && argument.get_help_heading() == Some("Connection")
            && (connection.get_arguments()).any(|shared| shared.get_id() == argument.get_id())
    };
    let mut help = after_help(&command).replace(exit_codes, "");
    if command.get_arguments().any(is_shared) {
        help += "\n\nIt also takes the [connection options](#connection-options).";
    }
    let help = Some(help.trim().to_owned()).filter(|help| !help.is_empty());
    command
        .after_help(Resettable::from(help.map(StyledStr::from)))
        .mut_args(|argument| {
            if is_shared(&argument) {
                argument.hide(true)
            } else {
                argument
            }
        })
        .mut_subcommands(|below| without_repeats(below, connection, exit_codes))
}

fn after_help(command: &Command) -> String {
    let help = command.get_after_help().map(ToString::to_string);
    help.unwrap_or_default()
}

/// All commands except the steps of labs, which the scenario reference describes.
fn documented_commands() -> Command {
    Cli::command().mut_subcommand("lab", |lab| {
        lab.mut_subcommands(|command| {
            let is_step = describe_steps()
                .iter()
                .any(|step| step.kind.name.replace('_', "-") == command.get_name());
            if is_step { command.hide(true) } else { command }
        })
    })
}

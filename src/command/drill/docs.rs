//! `maintain docs`: writes the generated parts of the documentation, the schemas, and the methods for steps.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use clap::builder::{Resettable, StyledStr};
use clap::{Arg, Args as _, Command, CommandFactory as _};

use super::matrix_files::read_table;
use crate::cli::{Cli, Connect, Docs};
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{
    SCHEMAS, audit_reference, catalogue, findings_reference, guarantees_reference,
    scenario_reference, schema, step_bindings,
};
use crate::scenario::{Catalog, describe_steps};
use crate::ui;

pub(crate) fn run(options: &Docs) -> Outcome {
    let record = options.root.join("scenarios/track-record.json");
    let catalog = catalogue(Catalog::built_in()?.all(), &read_table(&record)?);
    let sections = [
        ("scenarios/README.md", "catalog", catalog),
        (
            "docs/understand/concepts.md",
            "guarantees",
            guarantees_reference(),
        ),
        (
            "docs/reference/findings.md",
            "findings",
            findings_reference(),
        ),
        (
            "docs/reference/findings.md",
            "audit findings",
            audit_reference(),
        ),
        (
            "docs/reference/scenarios.md",
            "reference",
            scenario_reference(),
        ),
    ];
    let mut files = BTreeMap::from([(
        options.root.join("docs/reference/commands.md"),
        commands_reference(),
    )]);
    for (file, name, text) in sections {
        let path = options.root.join(file);
        let current = match files.remove(&path) {
            Some(current) => current,
            None => {
                fs::read_to_string(&path).map_err(|error| failure(&path, &error.to_string()))?
            }
        };
        let text = replace_section(&path, &current, name, &text)?;
        files.insert(path, text);
    }
    for name in SCHEMAS {
        let path = options.root.join(format!("schemas/{name}.json"));
        files.insert(path, serde_json::to_string_pretty(&schema(name))? + "\n");
    }
    files.extend(step_bindings().map(|(path, text)| (options.root.join(path), text)));
    let mut exit = Exit::Done;
    for (path, text) in files {
        if fs::read_to_string(&path).is_ok_and(|current| current == text) {
            continue;
        }
        if options.check {
            ui::status(&format!("outdated: {}", path.display()));
            exit = Exit::Failed;
        } else {
            fs::write(&path, text).map_err(|error| failure(&path, &error.to_string()))?;
            ui::status(&format!("written: {}", path.display()));
        }
    }
    Ok(exit)
}

/// The page of all commands, with the exit codes and the connection options only once.
fn commands_reference() -> String {
    let connection = Connect::augment_args(Command::new("connection"));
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
    let is_shared = |argument: &Arg| {
        argument.get_help_heading() == Some("Connection")
            && (connection.get_arguments()).any(|shared| shared.get_id() == argument.get_id())
    };
    let mut help = after_help(&command).replace(exit_codes, "");
    if command.get_arguments().any(is_shared) {
        help += "\n\nIt also takes the [connection options](#connection-options).";
    }
    let help = Some(help.trim().to_owned()).filter(|help| !help.is_empty());
    command
        .after_help(Resettable::from(help.map(StyledStr::from)))
        .mut_args(|argument| match is_shared(&argument) {
            true => argument.hide(true),
            false => argument,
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

/// The text of a file with another text between the markers of a section.
fn replace_section(path: &Path, current: &str, name: &str, text: &str) -> Result<String, Failure> {
    let (begin, end) = (
        format!("<!-- {name} -->"),
        format!("<!-- end of {name} -->"),
    );
    let parts = current
        .split_once(&begin)
        .and_then(|(before, rest)| Some((before, rest.split_once(&end)?.1)));
    let (before, after) = parts.ok_or_else(|| {
        failure(
            path,
            &format!("the markers `{begin}` and `{end}` are missing"),
        )
    })?;
    Ok(format!(
        "{before}{begin}\n\n{}\n\n{end}{after}",
        text.trim()
    ))
}

fn failure(path: &Path, reason: &str) -> Failure {
    Failure::new(Exit::Usage, format!("{}: {reason}", path.display()))
}

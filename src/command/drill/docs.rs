//! `maintain docs`: writes the generated parts of the documentation.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use clap::{Command, CommandFactory as _};

use super::matrix_files::read_table;
use crate::cli::{Cli, Docs};
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{
    SCHEMAS, audit_reference, catalogue, findings_reference, guarantees_reference,
    scenario_reference, schema,
};
use crate::scenario::{Catalog, describe_steps};
use crate::ui;

pub(crate) fn run(options: &Docs) -> Outcome {
    let record = read_table(&options.root.join("scenarios/track-record.json"))?;
    let catalog = catalogue(Catalog::built_in()?.all(), &record);
    let sections = [
        ("scenarios/README.md", "catalog", catalog),
        ("docs/concepts.md", "guarantees", guarantees_reference()),
        ("docs/results.md", "findings", findings_reference()),
        ("docs/results.md", "audit findings", audit_reference()),
        ("docs/scenarios.md", "reference", scenario_reference()),
    ];
    let mut files = BTreeMap::from([(
        options.root.join("docs/commands.md"),
        clap_markdown::help_markdown_command(&documented_commands()),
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

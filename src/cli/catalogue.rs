//! `drill catalogue`, which prints the catalog of drills or writes it into any page.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{ArgMatches, Args, Command, FromArgMatches as _};

use crate::compat::drill_data::documents::MATRIX;
use crate::exit::Exit;
use crate::matrix::Table;
use crate::report::catalogue;
use crate::scenario::Catalog;
use crate::ui;
use lifeboat_check::format::check_format;

const NAME: &str = "catalogue";
const BEGIN: &str = "<!-- catalogue -->";
const END: &str = "<!-- end of catalogue -->";

/// Print the catalog of drills in Markdown
#[derive(Debug, Args)]
struct Options {
    /// Show the results of this matrix: matrix.json, or its directory
    #[arg(long, value_name = "FILE")]
    matrix: Option<PathBuf>,
    /// Replace the catalog between its two markers in this file
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

/// Adds the hidden command.
pub(crate) fn add_catalogue(root: Command) -> Command {
    let command = Options::augment_args(Command::new(NAME)).hide(true);
    root.mut_subcommands(|one| match one.get_name() {
        "drill" => one.subcommand(command.clone()),
        _ => one,
    })
}

/// Runs the command, if it is the one that was typed.
pub(crate) fn run_catalogue(matches: &ArgMatches) -> Option<Exit> {
    let matches = matches
        .subcommand_matches("drill")?
        .subcommand_matches(NAME)?;
    let options = Options::from_arg_matches(matches).ok()?;
    let Err((exit, error)) = run(&options) else {
        return Some(Exit::Done);
    };
    ui::report_error(&*error, exit);
    Some(exit)
}

type Failure = (Exit, Box<dyn Error>);

fn run(options: &Options) -> Result<(), Failure> {
    let catalog = Catalog::built_in().map_err(|error| (Exit::Unexpected, error.into()))?;
    let table = options.matrix.as_deref().map(read_table).transpose()?;
    let text = catalogue(catalog.all(), &table.unwrap_or_default());
    match &options.write {
        Some(page) => write_into(page, &text).map_err(|error| invalid(page, &*error)),
        None => ui::print(&text).map_err(|error| (Exit::Unexpected, error.into())),
    }
}

fn read_table(path: &Path) -> Result<Table, Failure> {
    let file = match path.is_dir() {
        true => path.join("matrix.json"),
        false => path.to_owned(),
    };
    let text = fs::read(&file).map_err(|error| invalid(&file, &error))?;
    check_format(&text).map_err(|newer| {
        (
            Exit::Unsupported,
            format!("{}: {newer}", file.display()).into(),
        )
    })?;
    MATRIX.parse(&text).map_err(|error| invalid(&file, &error))
}

fn write_into(page: &Path, text: &str) -> Result<(), Box<dyn Error>> {
    let current = fs::read_to_string(page)?;
    let (before, after) = (current.split_once(BEGIN))
        .and_then(|(before, rest)| Some((before, rest.split_once(END)?.1)))
        .ok_or_else(|| format!("the markers `{BEGIN}` and `{END}` are missing"))?;
    let updated = format!("{before}{BEGIN}\n\n{text}\n\n{END}{after}");
    if updated != current {
        fs::write(page, updated)?;
    }
    Ok(())
}

fn invalid(path: &Path, error: &dyn Error) -> Failure {
    (Exit::Usage, format!("{}: {error}", path.display()).into())
}

//! Reads the artifacts of a drill run, a restore test, an exploration or a matrix.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::de::DeserializeOwned;

use super::error::HtmlReportError;
use super::logs::NodeLog;
use crate::checker::{LoadedHistory, Run};
use crate::restore_test::RestoreTest;
use lifeboat_archive::internal::files;
use lifeboat_check::format::check_format_up_to;
use lifeboat_drill::internal::compat::words::stored_name;
use lifeboat_drill::internal::scenario::{Scenario, load_unfinished};
use lifeboat_lab::internal::compat::{EXPLORATION, Layout, MATRIX, RESTORE_TEST, RUN_RECORD};
use lifeboat_lab::internal::explore::{Exploration, FILE as EXPLORATION_FILE};
use lifeboat_lab::internal::matrix::{Results, SkipList, SkippedDrill, Table, read_skipped};

const HISTORY: &str = "history.jsonl";

/// Artifacts that have a report.
#[derive(Debug)]
pub(super) enum Artifacts {
    Drill(Box<RunArtifacts>),
    RestoreTest(Box<RestoreTest>),
    Exploration(Box<Exploration>),
    Matrix {
        table: Table,
        skipped: Vec<SkippedDrill>,
    },
}

/// The artifacts of a drill run.
#[derive(Debug)]
pub(super) struct RunArtifacts {
    pub(super) directory: PathBuf,
    /// `None` if the run was interrupted.
    pub(super) record: Option<Run>,
    pub(super) history: LoadedHistory,
    pub(super) scenario_text: String,
    /// `None` if the scenario is missing or invalid.
    pub(super) scenario: Option<Scenario>,
    pub(super) logs: Vec<NodeLog>,
    /// Missing, truncated or invalid files.
    pub(super) problems: Vec<String>,
}

impl Artifacts {
    pub(super) fn read(path: &Path) -> Result<Self, HtmlReportError> {
        if !path.is_dir() {
            return Self::read_matrix(path);
        }
        let has = |name: &str| stored_name(path, name).is_some();
        if has(HISTORY) || has(Run::FILE) {
            return Ok(Self::Drill(Box::new(RunArtifacts::read(path)?)));
        }
        if let Some(name) = stored_name(path, "restore-test.json") {
            let record = read_json(&path.join(name), "restore test", &RESTORE_TEST)?;
            return Ok(Self::RestoreTest(Box::new(record)));
        }
        if has(EXPLORATION_FILE) {
            let found = read_json(&path.join(EXPLORATION_FILE), "exploration", &EXPLORATION)?;
            return Ok(Self::Exploration(Box::new(found)));
        }
        if has("matrix.json") {
            return Self::read_matrix(&path.join("matrix.json"));
        }
        // An interrupted matrix has results, but no matrix.json yet.
        if has("results.jsonl") {
            let results = Results::merge(&[path.to_owned()])?;
            let skipped = read_skipped(path).map_err(HtmlReportError::io(path))?;
            return Ok(Self::Matrix {
                table: Table::from_runs(results.runs()),
                skipped: results.lacking(skipped),
            });
        }
        Err(HtmlReportError::NoArtifacts {
            path: path.to_owned(),
            hint: latest_run_hint(path),
        })
    }

    fn read_matrix(file: &Path) -> Result<Self, HtmlReportError> {
        let table = read_json(file, "matrix", &MATRIX)?;
        let SkipList { skipped } = read_json(file, "matrix", &MATRIX)?;
        Ok(Self::Matrix { table, skipped })
    }
}

impl RunArtifacts {
    fn read(directory: &Path) -> Result<Self, HtmlReportError> {
        let mut problems = Vec::new();
        let record = stored_name(directory, Run::FILE)
            .map(|name| read_json(&resolve(directory, name)?, "run result", &RUN_RECORD))
            .transpose()?;
        let file = directory.join("scenario.toml");
        let read = || {
            io::read_to_string(lifeboat_files::open(&files::resolve_inside(
                directory,
                "scenario.toml",
            )?)?)
        };
        let scenario_text = read().unwrap_or_else(|error| {
            problems.push(format!("cannot read {}: {error}", file.display()));
            String::new()
        });
        // The scenario of a lab lacks what other programs did.
        let scenario = load_unfinished(&file, &scenario_text).map_err(|error| {
            problems.push(format!(
                "lost messages are not listed, because the scenario is invalid: {error}"
            ));
        });
        let path = resolve(
            directory,
            stored_name(directory, HISTORY).unwrap_or(HISTORY),
        )?;
        let rules = scenario.as_ref().ok().map(crate::drill::rules);
        let (history, truncated) = LoadedHistory::read(rules.as_ref(), &path)?;
        if let Some(error) = truncated {
            problems.insert(
                0,
                format!("the last line of the history is truncated: {error}"),
            );
        }
        let logs = NodeLog::read_all(directory, &mut problems);
        Ok(Self {
            directory: directory.to_owned(),
            record,
            history,
            scenario_text,
            scenario: scenario.ok(),
            logs,
            problems,
        })
    }
}

/// Resolves a file of a run. Rejects links out of its directory, which may come from another person.
fn resolve(directory: &Path, name: &str) -> Result<PathBuf, HtmlReportError> {
    files::resolve_inside(directory, name).map_err(HtmlReportError::io(&directory.join(name)))
}

fn read_json<T: DeserializeOwned>(
    path: &Path,
    what: &'static str,
    layout: &Layout,
) -> Result<T, HtmlReportError> {
    let text = lifeboat_files::read(path).map_err(HtmlReportError::io(path))?;
    check_format_up_to(&text, layout.newest_format).map_err(HtmlReportError::io(path))?;
    layout
        .parse(&text)
        .map_err(|source| HtmlReportError::Malformed {
            path: path.to_owned(),
            what,
            source,
        })
}

/// Names the latest run if `path` is a directory of runs, which is easily given instead of one of them.
fn latest_run_hint(path: &Path) -> String {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let runs = entries.map(|entry| entry.path()).filter(|path| {
        [HISTORY, "restore-test.json", "matrix.json"]
            .iter()
            .any(|name| stored_name(path, name).is_some())
    });
    let latest = runs.max();
    latest.map_or_else(String::new, |latest| {
        format!(
            "; did you mean its latest run, {}? `drill run --html` writes a report of each run",
            latest.display()
        )
    })
}

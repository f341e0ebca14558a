//! Files with tables: earlier matrices, and the track record.

use std::fs;
use std::path::{Path, PathBuf};

use crate::command::Failure;
use crate::command::report_files::{temp_file_next_to, write_atomically};
use lifeboat_lab::internal::compat::MATRIX;

use crate::exit::Exit;
use lifeboat_check::format::{NEWEST, check_format};
use lifeboat_lab::internal::matrix::{Results, RunKey, Table};

pub(crate) const TABLE: &str = "matrix.json";

/// Reads a table from a file, or from the directory of a matrix.
pub(crate) fn read_table(path: &Path) -> Result<Table, Failure> {
    let file = if path.is_dir() {
        path.join(TABLE)
    } else {
        path.to_owned()
    };
    let wrong = |error: String| {
        let text = format!("{}: not a matrix: {error}", file.display());
        Failure::new(Exit::Usage, text)
    };
    let text = fs::read(&file).map_err(|error| wrong(error.to_string()))?;
    check_format(&text)
        .map_err(|newer| Failure::new(Exit::Unsupported, format!("{}: {newer}", file.display())))?;
    MATRIX
        .parse(&text)
        .map_err(|error| wrong(error.to_string()))
}

/// A file with a table to which runs are added.
pub(crate) struct TrackRecord {
    path: PathBuf,
    so_far: Option<Table>,
}

impl TrackRecord {
    /// Reads the file, if it exists, and checks that it can be written.
    pub(crate) fn open(path: Option<&Path>) -> Result<Option<Self>, Failure> {
        let Some(path) = path else {
            return Ok(None);
        };
        temp_file_next_to(path)?;
        let path = path.to_owned();
        let so_far = Self::read(&path)?;
        Ok(Some(Self { path, so_far }))
    }

    fn read(path: &Path) -> Result<Option<Table>, Failure> {
        path.exists().then(|| read_table(path)).transpose()
    }

    /// The number of recorded runs of the same drill on the same binary.
    pub(crate) fn run_count(&self, one: &RunKey) -> usize {
        self.so_far.as_ref().map_or(0, |table| table.run_count(one))
    }

    /// Adds runs. The file is read again, because another process may have added runs, and replaced atomically. Each drill
    /// has its own line, so that version control shows readable changes.
    pub(crate) fn add(&self, results: &Results) -> Result<(), Failure> {
        let new = Table::from_runs(results.runs());
        let kept = match Self::read(&self.path)? {
            Some(earlier) => earlier.merge(new),
            None => new,
        };
        let mut kept = kept.without_artifacts();
        for (run, release) in results.runs_with_releases() {
            kept.add_details(run, release);
        }
        let rows = kept.rows.iter().map(serde_json::to_string);
        let rows = rows.collect::<Result<Vec<_>, _>>()?.join(",\n");
        let servers = serde_json::to_string(&kept.servers)?;
        let text = format!(
            "{{\n\"format\": {NEWEST},\n\"servers\": {servers},\n\"rows\": [\n{rows}\n]\n}}\n"
        );
        write_atomically(&self.path, &text)
    }
}

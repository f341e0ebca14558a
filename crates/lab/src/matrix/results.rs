//! The results file of a matrix, with one line for each run. Runs are appended when they finish, so that an
//! interrupted matrix can be resumed, and the files of several machines can be merged.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use semver::Version;
use serde::{Deserialize, Serialize};

use super::skipped::SkippedDrill;
use crate::compat::{RUN_RECORD, complete_line_of_matrix};
use lifeboat_check::checker::Run;
use lifeboat_check::format::{NEWEST_RESULT, as_result, check_format_up_to};
use lifeboat_drill::internal::scenario::Source;
use lifeboat_model::internal::count;

/// Name of the file in the directory of a matrix.
const FILE: &str = "results.jsonl";

/// Name of the directory with the artifacts of the runs.
pub const RUNS: &str = "runs";

/// The key of a run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RunKey {
    /// Name of the scenario.
    pub scenario: String,
    /// Digest of the scenario.
    pub scenario_digest: String,
    /// Version of the server.
    pub server: String,
    /// SHA-256 of the server binary.
    pub server_sha256: String,
    /// Where the nodes ran: `process` or `container`.
    pub runtime: String,
    /// Number of the repetition, from 1.
    pub round: u16,
}

/// A line of the results file.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Line {
    #[serde(flatten)]
    key: RunKey,
    /// Description of the scenario.
    about: String,
    run: Run,
    /// The release that has judged the run. It is written with the format of the line.
    #[serde(default, skip_serializing)]
    lifeboat: Option<String>,
}

/// A results file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ResultsError {
    /// An input or output error.
    #[error("{}: {source}", path.display())]
    Io {
        /// Path of the file.
        path: PathBuf,
        /// Error of the operating system.
        #[source]
        source: io::Error,
    },
    /// A line is not a valid run.
    #[error("{}:{line}: not a run of a matrix: {source}", path.display())]
    InvalidRun {
        /// Path of the file.
        path: PathBuf,
        /// Number of the line, from 1.
        line: usize,
        /// Error of the JSON parser.
        #[source]
        source: serde_json::Error,
    },
    /// The directory already contains results, which were not to be resumed.
    #[error(
        "{} already contains {}; use --resume to continue, or choose another directory (--out)",
        path.display(), count(*runs as u64, "run")
    )]
    NotEmpty {
        /// Path of the file.
        path: PathBuf,
        /// Number of runs.
        runs: usize,
    },
}

/// The finished runs of a matrix.
#[derive(Debug)]
pub struct Results {
    path: PathBuf,
    lines: Vec<Line>,
}

impl Results {
    /// Opens the results in a directory, which is created if it does not exist.
    ///
    /// # Errors
    /// [`ResultsError::NotEmpty`] if there are runs and `resume` is not set.
    pub fn open(directory: &Path, resume: bool) -> Result<Self, ResultsError> {
        std::fs::create_dir_all(directory).map_err(io_error(directory))?;
        let path = directory.join(FILE);
        if !path.exists() {
            return Ok(Self {
                path,
                lines: Vec::new(),
            });
        }
        let (lines, complete_bytes) = read(&path)?;
        if !resume && !lines.is_empty() {
            return Err(ResultsError::NotEmpty {
                path,
                runs: lines.len(),
            });
        }
        // A killed program can leave a partial line. It is removed, and its run is repeated.
        let file = OpenOptions::new().write(true).open(&path);
        file.and_then(|file| file.set_len(complete_bytes))
            .map_err(io_error(&path))?;
        Ok(Self { path, lines })
    }

    /// Merges the results of several directories. If two of them contain the same run, the later directory wins.
    ///
    /// # Errors
    /// [`ResultsError`] if one of the files cannot be read.
    pub fn merge(directories: &[PathBuf]) -> Result<Self, ResultsError> {
        let mut merged: Vec<Line> = Vec::new();
        for directory in directories {
            let (lines, _) = read(&directory.join(FILE))?;
            merged.retain(|known| lines.iter().all(|line| line.key != known.key));
            merged.extend(lines);
        }
        // If a scenario was changed, only the runs of its latest version are kept.
        let cell = |key: &RunKey| (key.scenario.clone(), key.server.clone());
        let digest = |key: &RunKey| key.scenario_digest.clone();
        let lines = merged.iter();
        let latest: BTreeMap<_, _> = lines
            .map(|line| (cell(&line.key), digest(&line.key)))
            .collect();
        merged.retain(|line| latest.get(&cell(&line.key)) == Some(&digest(&line.key)));
        Ok(Self {
            path: PathBuf::new(),
            lines: merged,
        })
    }

    /// Returns the keys of all runs.
    pub fn done(&self) -> BTreeSet<RunKey> {
        self.lines.iter().map(|line| line.key.clone()).collect()
    }

    /// Returns all runs, each with the description of its scenario.
    pub fn runs(&self) -> impl Iterator<Item = (&str, &Run)> {
        self.lines
            .iter()
            .map(|line| (line.about.as_str(), &line.run))
    }

    /// Returns the drills that lack runs in these results, each once.
    pub fn lacking(&self, mut drills: Vec<SkippedDrill>) -> Vec<SkippedDrill> {
        drills.retain(|drill| drill.lacks_runs(self.lines.iter().map(|line| &line.run)));
        drills.sort();
        drills.dedup();
        drills
    }

    /// Returns each run with the release that has judged it.
    pub fn runs_with_releases(&self) -> impl Iterator<Item = (&Run, Option<&str>)> {
        let lines = self.lines.iter();
        lines.map(|line| (&line.run, line.lifeboat.as_deref()))
    }

    /// Keeps only the runs that match. The file is not changed.
    pub fn retain(&mut self, matches: impl Fn(&RunKey) -> bool) {
        self.lines.retain(|line| matches(&line.key));
    }

    /// Updates the expected results to the known failures in the current scenarios.
    pub fn update_expected_results(&mut self, sources: &[Source]) {
        for line in &mut self.lines {
            let run = &mut line.run;
            let source = sources.iter().find(|source| {
                source.scenario.name == run.scenario && source.drill_digest() == run.drill_digest
            });
            let version = Version::parse(&run.server);
            if let (Some(source), Ok(version)) = (source, version) {
                // A table would have two rows for a drill whose guarantee was renamed.
                run.guarantee.clone_from(&source.scenario.guarantee);
                run.expected = source.scenario.expected_result(&version, &run.report);
            }
        }
    }

    /// Appends a run to the file and syncs it to disk.
    ///
    /// # Errors
    /// [`ResultsError::Io`] if the file cannot be written.
    pub fn add(&mut self, key: RunKey, about: &str, run: Run) -> Result<(), ResultsError> {
        let about = about.to_owned();
        let line = Line {
            key,
            about,
            run,
            lifeboat: Some(lifeboat_model::internal::release::version()),
        };
        let write = || {
            let mut text = serde_json::to_string(&as_result(&line))?;
            text.push('\n');
            let mut file = OpenOptions::new()
                .create(true)
                .append(true)
                .open(&self.path)?;
            file.write_all(text.as_bytes())?;
            file.sync_data()
        };
        write().map_err(io_error(&self.path))?;
        self.lines.push(line);
        Ok(())
    }
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> ResultsError {
    let path = path.to_owned();
    move |source| ResultsError::Io { path, source }
}

/// Reads the complete lines of a file, and returns them with their total length in bytes.
fn read(path: &Path) -> Result<(Vec<Line>, u64), ResultsError> {
    let text = File::open(path)
        .and_then(io::read_to_string)
        .map_err(io_error(path))?;
    let complete_bytes = text.rfind('\n').map_or(0, |end| end + 1);
    let mut lines = Vec::new();
    for (index, line) in text[..complete_bytes].lines().enumerate() {
        // A later release may have resumed the matrix, so each line has its own format.
        check_format_up_to(line.as_bytes(), NEWEST_RESULT).map_err(io_error(path))?;
        let line = RUN_RECORD.parse_inside("run", line.as_bytes());
        let mut line: Line = line.map_err(|source| ResultsError::InvalidRun {
            path: path.to_owned(),
            line: index + 1,
            source,
        })?;
        complete_line_of_matrix(&mut line.run);
        lines.push(line);
    }
    Ok((lines, complete_bytes as u64))
}

#[cfg(test)]
mod tests {
    use super::super::sample::run;
    use super::*;
    use lifeboat_check::model::TestResult;

    fn key(digest: &str, round: u16) -> RunKey {
        RunKey {
            scenario: String::from("drill"),
            scenario_digest: digest.to_owned(),
            server: String::from("2.15.1"),
            server_sha256: String::new(),
            runtime: String::from("process"),
            round,
        }
    }

    #[test]
    fn a_line_of_an_earlier_release_gets_the_details_of_its_artifacts() {
        let directory = tempfile::tempdir().unwrap();
        let result =
            include_str!("../../../../tests/compat/samples/result-4/drill/runbook/result.json");
        std::fs::write(directory.path().join(Run::FILE), result).unwrap();
        let earlier = Run {
            artifacts: directory.path().to_owned(),
            recovery: None,
            coverage: Vec::new(),
            ..serde_json::from_str(result).unwrap()
        };
        let mut results = Results::open(directory.path(), false).unwrap();
        results.add(key("a", 1), "description", earlier).unwrap();

        let merged = Results::merge(&[directory.path().to_owned()]).unwrap();
        let (_, run) = merged.runs().next().unwrap();
        assert!(
            run.recovery.is_some() && !run.coverage.is_empty(),
            "{run:?}"
        );
    }

    #[test]
    fn a_line_has_the_whole_run_without_its_artifacts() {
        let directory = tempfile::tempdir().unwrap();
        let result =
            include_str!("../../../../tests/compat/samples/result-4/drill/runbook/result.json");
        let run: Run = serde_json::from_str(result).unwrap();
        let mut results = Results::open(directory.path(), false).unwrap();
        results
            .add(key("a", 1), "description", run.clone())
            .unwrap();

        let merged = Results::merge(&[directory.path().to_owned()]).unwrap();
        let (_, stored) = merged.runs().next().unwrap();
        assert!(stored.cause.is_some() && stored.recovery.is_some());
        assert_eq!(stored.cause, run.cause);
        assert_eq!(stored.coverage, run.coverage);
    }

    #[test]
    fn only_runs_of_the_latest_scenario_are_merged() {
        let directory = tempfile::tempdir().unwrap();
        let mut results = Results::open(directory.path(), false).unwrap();
        for (digest, round) in [("old", 1), ("old", 2), ("new", 1)] {
            let run = run("2.15.1", TestResult::Pass, 1.0);
            results.add(key(digest, round), "description", run).unwrap();
        }
        let merged = Results::merge(&[directory.path().to_owned()]).unwrap();
        assert_eq!(merged.done(), BTreeSet::from([key("new", 1)]));
        assert!(matches!(
            Results::open(directory.path(), false),
            Err(ResultsError::NotEmpty { runs: 3, .. })
        ));
    }
}

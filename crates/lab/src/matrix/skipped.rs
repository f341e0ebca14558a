//! Drills that were selected, but did not run.
//!
//! A command lists all its drills before the first run, and removes those that have their runs afterwards. So a drill
//! can't drop out of the reports, however the command ends.

use std::io::{self, ErrorKind};
use std::path::Path;

use lifeboat_check::format::check_format;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use lifeboat_check::checker::Run;

/// The [`SkipList`] of a matrix before its first run. It is removed after the last run.
pub const UNFINISHED: &str = "unfinished.json";
/// The file that replaces [`UNFINISHED`].
pub const PARTITION: &str = "partition.json";

/// A selected drill that lacks runs on a server version.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct SkippedDrill {
    /// Name of the scenario.
    pub scenario: String,
    /// Version of the server, if it is known.
    pub server: Option<String>,
    /// Why the runs are missing.
    pub cause: SkipCause,
    /// The cause in words.
    pub reason: String,
    /// Number of requested runs.
    pub planned_runs: usize,
    /// Whether the exit code can be 0 without these runs.
    pub allowed: bool,
}

/// Why a drill did not run.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum SkipCause {
    /// The machine or the runtime can't run the drill.
    Machine,
    /// The drill does not apply to the server version.
    Version,
    /// The command was interrupted, or ended with an error.
    Unfinished,
    /// An earlier release has not recorded the cause.
    Unknown,
}

impl SkippedDrill {
    /// Applies `--allow-skipped`, which excuses no interruption.
    pub fn allow(&mut self, patterns: &[glob::Pattern]) {
        let is_match = patterns
            .iter()
            .any(|pattern| pattern.matches(&self.scenario));
        self.allowed |= is_match && self.cause != SkipCause::Unfinished;
    }

    /// Whether fewer runs than planned are among these.
    pub fn lacks_runs<'a>(&self, runs: impl IntoIterator<Item = &'a Run>) -> bool {
        let is_own = |run: &&Run| {
            run.scenario == self.scenario && self.server.iter().all(|server| *server == run.server)
        };
        runs.into_iter().filter(is_own).count() < self.planned_runs
    }
}

/// The key `skipped` of a document. Those of earlier releases lack it.
#[derive(Debug, Serialize, Deserialize)]
pub struct SkipList {
    #[serde(default)]
    pub skipped: Vec<SkippedDrill>,
}

/// Reads the drills that may lack runs in the directory of a matrix, whether it has finished or not.
pub fn read_skipped(directory: &Path) -> io::Result<Vec<SkippedDrill>> {
    #[derive(Deserialize)]
    struct Finished {
        partition: SkipList,
    }
    let read = |name| match lifeboat_files::read(&directory.join(name)) {
        Ok(text) => check_format(&text).map(|()| Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    };
    Ok(if let Some(text) = read(UNFINISHED)? {
        serde_json::from_slice::<SkipList>(&text)?.skipped
    } else if let Some(text) = read(PARTITION)? {
        serde_json::from_slice::<Finished>(&text)?.partition.skipped
    } else {
        Vec::new()
    })
}

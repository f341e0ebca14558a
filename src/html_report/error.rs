//! Why a report cannot be rendered.

use std::io;
use std::path::{Path, PathBuf};

use lifeboat_check::history::HistoryError;
use lifeboat_lab::internal::matrix::ResultsError;

/// A failure to read artifacts.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HtmlReportError {
    /// The directory contains no artifacts.
    #[error(
        "{}: not a drill run (history.jsonl), a restore test (restore-test.json), an exploration (exploration.json) or a matrix (matrix.json){hint}",
        path.display()
    )]
    NoArtifacts {
        /// The directory.
        path: PathBuf,
        /// A run with a similar name, or empty.
        hint: String,
    },
    /// A file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// A file has invalid content.
    #[error("{}: not a valid {what}: {source}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The expected content.
        what: &'static str,
        /// The parse error, with its line and field.
        #[source]
        source: serde_json::Error,
    },
    /// The history of a run cannot be read.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// The runs of a matrix cannot be read.
    #[error(transparent)]
    Results(#[from] ResultsError),
}

impl HtmlReportError {
    pub(super) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}

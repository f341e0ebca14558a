//! Errors that prevent a restore test. Later errors are part of its result.

use std::io;
use std::path::{Path, PathBuf};

use lifeboat_harness::Error as HarnessError;

use lifeboat_archive::internal::offline::OfflineError;

#[derive(Debug, thiserror::Error)]
pub enum RestoreTestError {
    #[error(transparent)]
    Offline(#[from] OfflineError),
    #[error("no stream in {} is selected; check --include and --exclude", path.display())]
    NoMatchingStream { path: PathBuf },
    #[error(
        "the restore test needs {needed} bytes in {}, but only {free} are free; test fewer streams (--sample, \
         --include) or replicas (--replicas), or set TMPDIR to a directory on another disk",
        path.display()
    )]
    InsufficientSpace {
        path: PathBuf,
        needed: u64,
        free: u64,
    },
    #[error("the temporary cluster did not start: {0}")]
    Cluster(#[from] HarnessError),
    #[error("cannot connect to the temporary cluster: {0}")]
    Connection(String),
    #[error("cannot write artifacts to {}: {source}", path.display())]
    Artifacts { path: PathBuf, source: io::Error },
}

impl From<(PathBuf, io::Error)> for RestoreTestError {
    /// Converts the error of [`create_run_directory`](crate::artifacts::create_run_directory).
    fn from((path, source): (PathBuf, io::Error)) -> Self {
        Self::Artifacts { path, source }
    }
}

impl RestoreTestError {
    pub(super) fn artifacts(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Artifacts { path, source }
    }
}

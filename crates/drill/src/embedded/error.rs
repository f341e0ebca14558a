//! The error of embedded drills and restore tests.

use std::fmt;
use std::panic::AssertUnwindSafe;

use crate::model::TestResult;

/// The result of a function of [`Drill`](crate::Drill) or [`RestoreTest`](crate::RestoreTest).
pub type Result<T = ()> = std::result::Result<T, Error>;

type Source = Box<dyn std::error::Error + Send + Sync>;

/// A drill or restore test could not run, or did not pass. `Debug` is the same as `Display`, so that a test that
/// returns it prints the findings.
pub struct Error {
    kind: ErrorKind,
    message: String,
    source: AssertUnwindSafe<Option<Source>>,
}

/// What went wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A scenario, a step, an option or a backup is invalid.
    Invalid,
    /// The drill needs another Cargo feature, runtime or server version.
    Unsupported,
    /// The nats-server binary was not found, and could not be downloaded.
    ServerNotFound,
    /// The cluster, a stream or an application did not start.
    NotStarted,
    /// A step could not run.
    StepNotRun,
    /// A step ran, and the cluster did not behave as the step expects.
    StepFailed,
    /// The checks found a violation, or the scenario expects another result.
    Failed,
    /// The checks could not decide.
    Inconclusive,
    /// Something else, such as artifacts that could not be written.
    Other,
}

impl ErrorKind {
    pub(super) fn of_unexpected(result: TestResult) -> Self {
        match result {
            TestResult::Inconclusive => Self::Inconclusive,
            TestResult::Pass | TestResult::Fail => Self::Failed,
        }
    }

    pub(super) fn error(self, message: impl Into<String>) -> Error {
        Error {
            kind: self,
            message: message.into(),
            source: AssertUnwindSafe(None),
        }
    }

    /// Returns a function for `map_err`.
    pub(super) fn wrap<E: Into<Source>>(self) -> impl Fn(E) -> Error {
        move |source| {
            let source = source.into();
            Error {
                kind: self,
                message: source.to_string(),
                source: AssertUnwindSafe(Some(source)),
            }
        }
    }
}

impl Error {
    /// What went wrong.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(self.source.as_deref()?)
    }
}

//! The errors of this crate.

use std::fmt;
use std::io;

use crate::cause::Cause;

/// The result of most functions in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a release can't be installed, changed or read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A program is not installed.
    #[error("`{0}` was not found in PATH; drills on Kubernetes need `helm` and `kubectl`")]
    MissingTool(&'static str),
    /// A chart, a file of values or the name of a context is invalid.
    #[error("{0}")]
    Input(String),
    /// The release could reach beyond its namespace, or a drill can't run on it.
    #[error("{}", describe(.0))]
    Refused(Vec<Refusal>),
    /// A request to the cluster, or an operation on this machine, failed.
    #[error("{0}")]
    Failed(String),
    /// The release did not do what it should: Helm rejected it, or its pods did not become ready in time.
    #[error("{0}")]
    Release(String),
}

/// A reason not to install a release.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refusal {
    /// The rendered object and its field.
    pub place: String,
    /// What could happen.
    pub reason: String,
    /// The path of the value that causes it, unless that is a default of the chart.
    pub value: Option<String>,
    pub(crate) cause: Box<Cause>,
    /// What to do. The refusals of a release share it, because one file overrides them all.
    pub(crate) advice: Option<String>,
}

impl Refusal {
    pub(crate) fn new(place: impl Into<String>, reason: impl Into<String>) -> Self {
        Self {
            place: place.into(),
            reason: reason.into(),
            value: None,
            cause: Box::new(Cause::Other),
            advice: None,
        }
    }

    pub(crate) fn caused_by(self, cause: Cause) -> Self {
        Self {
            cause: Box::new(cause),
            ..self
        }
    }
}

impl Error {
    pub(crate) fn refused(mut refusals: Vec<Refusal>, advice: &str) -> Self {
        for refusal in &mut refusals {
            refusal.advice = Some(advice.to_owned());
        }
        Self::Refused(refusals)
    }
}

fn describe(refusals: &[Refusal]) -> String {
    let mut lines = vec![String::from("this release is refused:")];
    lines.extend(refusals.iter().map(|refusal| format!("  {refusal}")));
    lines.extend(refusals.iter().find_map(|refusal| refusal.advice.clone()));
    lines.join("\n")
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(value) = &self.value {
            write!(f, "value {value}: ")?;
        }
        write!(f, "{} {}", self.place, self.reason)
    }
}

pub(crate) fn io_error(what: impl fmt::Display) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::Failed(format!("{what}: {error}"))
}

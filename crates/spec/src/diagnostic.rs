//! Errors in scenario files with line and column.

use std::fmt;
use std::path::{Path, PathBuf};

use super::at::SpecError;

/// The most errors of a file that are shown.
const MAX_ERRORS: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    pub path: PathBuf,
    /// Line and column, both from 1. Unset if the file could not be read.
    pub position: Option<(usize, usize)>,
    pub message: String,
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())?;
        if let Some((line, column)) = self.position {
            write!(f, ":{line}:{column}")?;
        }
        write!(f, ": {}", self.message)
    }
}

impl std::error::Error for Diagnostic {}

impl Diagnostic {
    /// An error that concerns no line.
    pub fn new(path: impl Into<PathBuf>, message: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            position: None,
            message: message.into(),
        }
    }

    /// Adds the file and the position to an error.
    pub fn of(path: &Path, text: &str, error: SpecError) -> Self {
        let before = text.get(..error.span.start).unwrap_or(text);
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        Self {
            path: path.to_owned(),
            position: Some((line, column)),
            message: error.message,
        }
    }

    /// Adds a line for each further error of the same file.
    pub fn followed_by(
        self,
        text: &str,
        mut errors: impl ExactSizeIterator<Item = SpecError>,
    ) -> Self {
        let mut lines = vec![self.message];
        for error in errors.by_ref().take(MAX_ERRORS - 1) {
            lines.push(Self::of(&self.path, text, error).to_string());
        }
        if let more @ 1.. = errors.len() {
            lines.push(format!("and at least {more} more"));
        }
        Self {
            message: lines.join("\n"),
            ..self
        }
    }
}

//! Errors in scenario files with line and column.

use std::fmt;
use std::path::{Path, PathBuf};

use super::at::SpecError;
use lifeboat_archive::model::did_you_mean;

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
    /// Adds the file and the position to an error.
    pub(crate) fn of(path: &Path, text: &str, error: SpecError) -> Self {
        let before = text.get(..error.span.start).unwrap_or(text);
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        Self {
            path: path.to_owned(),
            position: Some((line, column)),
            message: error.message,
        }
    }

    /// Converts an error of the TOML parser, with a suggestion for unknown names.
    pub(crate) fn of_toml(path: &Path, text: &str, error: &toml::de::Error) -> Self {
        let mut message = error.message().trim_end().to_owned();
        let unknown = in_backticks(&message, "unknown").into_iter().next();
        let expected = in_backticks(&message, "expected");
        if let Some(unknown) = unknown {
            message.push_str(&did_you_mean(&unknown, &expected));
        }
        let span = error.span().unwrap_or(0..0);
        Self::of(path, text, SpecError { span, message })
    }
}

/// The words in backticks after a keyword.
fn in_backticks(message: &str, keyword: &str) -> Vec<String> {
    let rest = message.split_once(keyword).map_or("", |(_, rest)| rest);
    let words = rest.split('`').skip(1).step_by(2);
    words.map(str::to_owned).collect()
}

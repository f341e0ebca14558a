//! The error of a configuration file.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// A line of a configuration file, or of a file that it includes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) file: Arc<Path>,
    pub(crate) line: usize,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file.display(), self.line)
    }
}

impl Origin {
    pub(crate) fn error(&self, reason: impl fmt::Display) -> ConfigError {
        ConfigError::new(format!("{self}: {reason}"))
    }
}

/// A configuration file is unreadable or invalid. The message names the file and the line, and contains no login or
/// key.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct ConfigError {
    pub(crate) message: String,
    /// After a syntax error: a text with the same error on the same line, but without the names and values of the file.
    pub(crate) outline: Option<String>,
}

impl ConfigError {
    /// Creates an error without a position in a file.
    pub fn new(message: String) -> Self {
        Self {
            message,
            outline: None,
        }
    }
}

//! Errors of reading and writing archives.

use std::io;

use super::defect::{Defect, Defects};

/// The result of reading or writing an archive.
pub type Result<T, E = ArchiveError> = std::result::Result<T, E>;

/// An archive, or a stream's directory in a store, can't be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// An operation of the operating system failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation and its path.
        what: String,
        /// The system's error.
        #[source]
        source: io::Error,
    },

    /// The archive is damaged. Contains the first damage found.
    #[error("damaged: {0}")]
    Damaged(Defect),

    /// A part has a format that this release does not know, such as that of a later server.
    #[error("unsupported: {0}")]
    LaterFormat(Defect),

    /// The content may be sound, but this version can't read or write it.
    #[error("{what} is not supported: {detail}")]
    Unsupported {
        /// The unsupported part or operation.
        what: String,
        /// The reason.
        detail: String,
    },
}

impl ArchiveError {
    /// Whether the archive may still be sound: it could not be read, but no damage was found.
    pub fn is_inconclusive(&self) -> bool {
        !matches!(self, Self::Damaged(_))
    }

    /// Wraps a system error. `what` names the operation and its path.
    pub fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }

    pub(crate) fn unsupported(what: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::Unsupported {
            what: what.into(),
            detail: detail.into(),
        }
    }
}

impl Defects {
    /// Rejects damage, and parts that can't be read.
    ///
    /// # Errors
    /// Returns the first damage, or else the first unsupported part.
    pub fn check(&self) -> Result<()> {
        match self.first_damage().or_else(|| self.unsupported().next()) {
            Some(defect) => Err(defect.clone().into()),
            None => Ok(()),
        }
    }
}

impl From<Defect> for ArchiveError {
    fn from(defect: Defect) -> Self {
        if defect.is_unsupported() {
            Self::LaterFormat(defect)
        } else {
            Self::Damaged(defect)
        }
    }
}

//! The whole result of a drill. Every report is made from it.

use std::fs;
use std::io;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::record::RunRecord;
use super::verdict::Details;

/// The results of a matrix can come from another machine, or from another user.
const OUT_OF_REACH: [io::ErrorKind; 3] = [
    io::ErrorKind::NotFound,
    io::ErrorKind::NotADirectory,
    io::ErrorKind::PermissionDenied,
];

/// One run of a drill, as `result.json` stores it. The released [`RunRecord`] can get no more fields.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Run {
    #[serde(flatten)]
    pub record: RunRecord,
    #[serde(flatten)]
    pub details: Details,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot read {}: {reason}; remove that file to report the run without its details", path.display())]
#[doc(hidden)]
pub struct DamagedResult {
    path: PathBuf,
    reason: io::Error,
}

impl Run {
    pub const FILE: &str = "result.json";

    /// Adds the details in its artifacts to a record. It has none if the artifacts are out of reach.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn load(record: RunRecord) -> Result<Self, DamagedResult> {
        let path = record.artifacts.join(Self::FILE);
        let details = match fs::read(&path) {
            Ok(text) => serde_json::from_slice(&text).map_err(io::Error::from),
            Err(error) if OUT_OF_REACH.contains(&error.kind()) => Ok(Details::default()),
            Err(error) => Err(error),
        };
        let details = details.map_err(|reason| DamagedResult { path, reason })?;
        Ok(Self { record, details })
    }

    /// Names the versions that the nodes ran, such as `2.12.4, 2.12.5`.
    pub fn versions(&self) -> String {
        if self.details.servers.is_empty() {
            self.record.server.clone()
        } else {
            self.details.servers.join(", ")
        }
    }
}

impl Deref for Run {
    type Target = RunRecord;

    fn deref(&self) -> &RunRecord {
        &self.record
    }
}

impl DerefMut for Run {
    fn deref_mut(&mut self) -> &mut RunRecord {
        &mut self.record
    }
}

//! The file that marks the backup of a stream as a part of an account's backup (`lifeboat-part.json`).
//!
//! The account record is in the directory of one stream, and is lost with it. Each stream therefore names that
//! directory and the number of streams. A copy of the record for each stream would need quadratic space.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::disk::staging::replace_json;
use super::document::read_document;
use super::error::Result;

pub(super) const PART_FILE: &str = "lifeboat-part.json";
/// The version of the file that we write.
const VERSION: u32 = 1;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AccountPart {
    version: u32,
    /// Number of streams that were saved.
    pub(super) streams: usize,
    /// The stream whose directory has the account record.
    pub(super) record_in: String,
}

impl AccountPart {
    pub(super) fn new(streams: usize, record_in: &str) -> Self {
        Self {
            version: VERSION,
            streams,
            record_in: record_in.to_owned(),
        }
    }

    /// Reads the file in the directory of a stream, if it exists.
    pub(super) fn read(directory: &Path) -> Result<Option<Self>> {
        let path = directory.join(PART_FILE);
        match read_document(&path, VERSION, |_| {}) {
            Ok((part, _)) => Ok(Some(part)),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error.into_error(&path)),
        }
    }

    /// Writes the file into the directory of a stream, unless it is up to date.
    pub(super) fn write(&self, directory: &Path) -> Result<()> {
        if !Self::read(directory).is_ok_and(|part| part.as_ref() == Some(self)) {
            replace_json(&directory.join(PART_FILE), self)?;
        }
        Ok(())
    }
}

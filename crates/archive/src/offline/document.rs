//! Reads the JSON files that Lifeboat adds to a backup, in the layout of any release.

use std::io;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::OfflineError;

/// Why a file can't be read.
pub(super) enum DocumentError {
    /// A later release wrote the file, so it is not known to be damaged.
    Newer(OfflineError),
    /// The file is missing or can't be opened.
    Io(io::Error),
    /// The content is damaged.
    Invalid(serde_json::Error),
}

/// Reads a file up to format version `supported`. `upgrade` converts earlier layouts. Also returns the text, for
/// digests.
pub(super) fn read_document<T: DeserializeOwned>(
    path: &Path,
    supported: u32,
    upgrade: fn(&mut Value),
) -> Result<(T, Vec<u8>), DocumentError> {
    let text = lifeboat_files::read(path).map_err(DocumentError::Io)?;
    let mut document: Value = serde_json::from_slice(&text).map_err(DocumentError::Invalid)?;
    upgrade(&mut document);
    // The version comes first, because a newer format may have none of the known fields.
    if let Some(version) = document["version"].as_u64()
        && version > u64::from(supported)
    {
        let error = OfflineError::newer_version(path, version, supported);
        return Err(DocumentError::Newer(error));
    }
    let content = serde_json::from_value(document).map_err(DocumentError::Invalid)?;
    Ok((content, text))
}

impl DocumentError {
    pub(super) fn is_not_found(&self) -> bool {
        matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::NotFound)
    }

    /// Describes the damage. Fails if the file has a newer format.
    pub(super) fn into_damage(self) -> Result<String, OfflineError> {
        match self {
            Self::Newer(error) => Err(error),
            Self::Io(error) => Ok(error.to_string()),
            Self::Invalid(error) => Ok(error.to_string()),
        }
    }

    pub(super) fn into_error(self, path: &Path) -> OfflineError {
        match self {
            Self::Newer(error) => error,
            Self::Io(error) => OfflineError::io("reading", path)(error),
            Self::Invalid(error) => OfflineError::not_a_backup(path, error),
        }
    }
}

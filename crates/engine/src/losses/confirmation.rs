//! The deletions that users have confirmed as intended. A file in a directory of backups keeps them for later audits.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::remainder::Remainder;
use lifeboat_archive::internal::offline::OfflineError;
use lifeboat_model::internal::{Origin, decode_text};

/// Other tools skip hidden files.
const FILE: &str = ".lifeboat-confirmed.json";
const VERSION: u64 = 2;

/// How much of a stream or a consumer is gone. A confirmation covers no larger extent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Extent {
    Part,
    Most,
    Whole,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmation {
    pub origin: Origin,
    pub stream: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consumer: Option<String>,
    pub extent: Extent,
    /// The most messages that a later count of the same loss can have. A larger loss is reported again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
    /// What a queue or a bucket still had. Audits then compare that, instead of the number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remainder: Option<Remainder>,
    /// The position that a consumer has lost. Only repositories store it, because their later points keep that position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ack_floor: Option<u64>,
    /// Set if this is no loss, but a restore of the earlier backups. It has the creation time of the restored stream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) restored_ns: Option<i64>,
    /// The time of the last backup from before the deletion.
    #[serde(with = "time::serde::rfc3339")]
    pub until: OffsetDateTime,
}

impl Extent {
    /// Returns the extent of a loss of messages.
    pub(crate) fn of_messages(is_most: bool) -> Self {
        if is_most { Self::Most } else { Self::Part }
    }
}

impl Confirmation {
    /// Records that the stream with this creation time continues the backups that were taken until now.
    pub fn of_restore(origin: Origin, stream: &str, created_ns: i64) -> Self {
        Self {
            origin,
            stream: stream.to_owned(),
            consumer: None,
            extent: Extent::Part,
            messages: None,
            remainder: None,
            ack_floor: None,
            restored_ns: Some(created_ns),
            until: OffsetDateTime::now_utc(),
        }
    }

    pub fn stream(&self) -> &str {
        &self.stream
    }

    pub fn consumer(&self) -> Option<&str> {
        self.consumer.as_deref()
    }

    pub fn is_of_position(&self) -> bool {
        self.ack_floor.is_some()
    }

    /// Whether a loss is no larger than the confirmed one. `messages` is not set if they were not counted.
    pub fn covers(&self, extent: Extent, messages: Option<u64>) -> bool {
        self.restored_ns.is_none()
            && extent <= self.extent
            && self
                .messages
                .is_none_or(|confirmed| messages.is_some_and(|lost| lost <= confirmed))
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ConfirmationFile {
    version: u64,
    pub confirmed: Vec<Confirmation>,
}

impl ConfirmationFile {
    pub fn path(directory: &Path) -> PathBuf {
        directory.join(FILE)
    }

    /// Returns an empty list if the directory has no such file.
    pub fn read(directory: &Path) -> Result<Self, OfflineError> {
        let path = Self::path(directory);
        let invalid = |reason: String| OfflineError::InvalidArgument {
            what: path.display().to_string(),
            reason: format!(
                "{reason}; correct the file, or delete it to see the confirmed deletions again"
            ),
        };
        let bytes = match lifeboat_files::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Ok(Self {
                    version: VERSION,
                    confirmed: Vec::new(),
                });
            }
            bytes => bytes.map_err(|error| invalid(error.to_string()))?,
        };
        let text = decode_text(&bytes).map_err(|error| invalid(error.to_string()))?;
        let file: Self = serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
        if !(1..=VERSION).contains(&file.version) {
            return Err(invalid(format!(
                "its version {} needs a newer Lifeboat",
                file.version
            )));
        }
        // The file is written again with all its entries, and perhaps with newer keys.
        Ok(Self {
            version: VERSION,
            ..file
        })
    }
}

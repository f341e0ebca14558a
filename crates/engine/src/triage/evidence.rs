//! What a tally needs to know of a stream, beyond the result that a triage prints.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::task::Invocation;

#[derive(Debug, Clone, Default)]
pub struct Evidence {
    pub account_id: String,
    /// Whether a responding server has the stream.
    pub(super) exists: bool,
    pub(super) is_mirror: bool,
    pub(super) has_copy: bool,
    /// The `ACCOUNT/STREAM` of its upstream, if it is a mirror with messages that the upstream has lost.
    pub(super) parted_upstream: Option<String>,
    /// The backup that shows what it lacks, or can show that after a salvage.
    pub(super) backup: Option<BackupPlace>,
    /// The options with which a command reaches its account.
    pub(super) login: Option<Invocation>,
}

/// The backup of one stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPlace {
    /// Its directory, or the repository of its account.
    pub location: PathBuf,
    /// The value of `--at`, for a repository.
    pub at: Option<String>,
    /// The arguments that name it in a command. The first is its directory, or the name of its stream.
    pub(super) words: Vec<String>,
}

impl BackupPlace {
    /// Names it for users.
    pub fn label(&self) -> PathBuf {
        match &self.at {
            Some(at) => format!("{} --at {at}", self.location.display()).into(),
            None => self.location.clone(),
        }
    }
}

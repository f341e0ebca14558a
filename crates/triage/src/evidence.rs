//! What a recovery needs to know of a stream, beyond the result that a triage prints.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default)]
pub struct Evidence {
    pub account_id: String,
    /// Whether a responding server has the stream.
    pub(crate) exists: bool,
    pub(crate) remedy: Remedy,
    /// The last backup before each of its losses, the oldest first.
    pub(crate) backups: Vec<BackupPlace>,
    /// The labels of its upstreams, by their names in the headers of its messages.
    pub upstreams: BTreeMap<String, String>,
    /// Whether it is in memory, and its servers can restore it only with file storage.
    pub(crate) leaves_memory: bool,
    /// Whether it was deleted, wiped or rolled back.
    pub has_lost_history: bool,
    /// The names with which `lifeboat accept` records its losses.
    pub(crate) acceptances: Vec<String>,
    /// The patterns of `--accept` for the losses that no place can record.
    pub(crate) dismissals: Vec<String>,
}

/// What a recovery can do for a stream.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Remedy {
    /// It is healthy, or needs the steps for its servers, or the user.
    #[default]
    None,
    /// Its servers have to settle before anything is known.
    Time,
    /// Its backups have messages that it lacks.
    Backups,
    /// It has no backup, and a mirror has its earlier history.
    Mirror,
    /// It is a copy that does not follow its upstream.
    Realignment,
    /// Its replacement was interrupted.
    Continuation,
    Consumers(Vec<LostPosition>),
    /// Its consumers have repeated their work, which nothing undoes.
    Acceptance,
    /// It is gone, and nothing has its messages.
    Surrender,
}

/// A consumer that is gone, or behind its position in a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostPosition {
    pub consumer: String,
    pub backup: BackupPlace,
    /// Set if the consumer exists.
    pub next_sequence: Option<u64>,
}

/// The backup of one stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPlace {
    /// Its directory, or the repository of its account.
    pub location: PathBuf,
    /// The value of `--at`, for a repository.
    pub at: Option<String>,
    /// RFC 3339. Journals before version 3 lack it.
    #[serde(default)]
    pub(crate) taken_at: String,
}

impl BackupPlace {
    pub(crate) fn of_directory(directory: PathBuf) -> Self {
        Self {
            location: directory,
            at: None,
            taken_at: String::new(),
        }
    }

    /// Names it for users.
    pub fn label(&self) -> PathBuf {
        match &self.at {
            Some(at) => format!("{} --at {at}", self.location.display()).into(),
            None => self.location.clone(),
        }
    }

    /// A repository has several names for one state of a stream.
    pub(crate) fn is_same_backup(&self, other: &Self) -> bool {
        self.location == other.location && self.taken_at == other.taken_at
    }
}

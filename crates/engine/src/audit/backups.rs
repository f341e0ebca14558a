//! The backups that an audit compares with the streams.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::confirmation::Confirmation;
use super::finding::Kind;
use crate::backup::Baseline;
use lifeboat_archive::model::Identity;
use lifeboat_archive::model::continuity::{Sighting, find_other_history};

/// The backups that were found.
#[derive(Debug, Clone, Default)]
pub struct Backups {
    /// The newest sealed backup of each stream, by the stream's name.
    pub newest: BTreeMap<String, Backup>,
    /// Directories that look like backups but are not usable.
    pub rejected: Vec<RejectedBackup>,
}

/// What the newest backup of a stream contains.
#[derive(Debug, Clone)]
pub struct BackupContent {
    pub(crate) baseline: Baseline,
    /// Whether it is of the audited account.
    pub(super) account: Identity,
    /// The newest older backup whose messages the stream had lost before this one, because it began again.
    pub(super) orphan: Option<(Backup, Sighting)>,
    /// The earlier backups with messages, the newest first.
    pub(crate) earlier: Vec<(Backup, Baseline)>,
    /// What the next point of a repository has found to be lost of one of those, by the time of that.
    pub(super) recorded_losses: BTreeMap<OffsetDateTime, String>,
    pub(super) confirmations: Vec<Confirmation>,
    pub(super) allows_deletions: bool,
}

impl BackupContent {
    /// Adds an older backup or point, with those before it. They can be from another place, so their times can interleave.
    pub(super) fn add_earlier(&mut self, backup: Backup, older: Self) {
        let saved = older.baseline.sighting();
        let has_messages = backup.messages > 0;
        let is_orphan =
            has_messages && find_other_history(&saved, &self.baseline.sighting()).is_some();
        let orphans = [
            self.orphan.take(),
            older.orphan,
            is_orphan.then(|| (backup.clone(), saved)),
        ];
        self.orphan = (orphans.into_iter().flatten()).max_by_key(|(one, _)| one.taken_at);
        self.earlier
            .extend(has_messages.then_some((backup, older.baseline)));
        self.earlier.extend(older.earlier);
        self.earlier.sort_by_key(|(one, _)| Reverse(one.taken_at));

        self.recorded_losses.extend(older.recorded_losses);
    }

    pub(crate) fn orphan(&self) -> Option<&Backup> {
        self.orphan.as_ref().map(|(backup, _)| backup)
    }

    /// Describes a backup. `account` is the result of comparing its account with the audited one.
    pub fn new(baseline: Baseline, account: Identity) -> Self {
        Self {
            baseline,
            account,
            orphan: None,
            earlier: Vec::new(),
            confirmations: Vec::new(),
            allows_deletions: false,
            recorded_losses: BTreeMap::new(),
        }
    }
}

/// The backups of one account.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct AccountBackups {
    /// The newest ones, and the rejected ones.
    pub backups: Backups,
    /// What each of the newest ones contains.
    pub contents: BTreeMap<String, BackupContent>,
    /// Descriptions of the other accounts whose backups were ignored.
    pub other_accounts: BTreeSet<String>,
    /// The number of archives that were not read in time.
    pub(crate) unread: usize,
    /// The streams whose backups are all dismissed.
    pub(super) dismissed: Vec<String>,
}

/// A sealed backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    /// The directory.
    pub path: PathBuf,
    /// When the backup was taken.
    pub taken_at: OffsetDateTime,
    /// The number of messages.
    pub messages: u64,
    /// The last sequence of the stream.
    pub last_sequence: u64,
    /// The parts of the stream that the backup does not contain.
    pub missing: Vec<String>,
}

/// A backup that is not usable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedBackup {
    /// The directory.
    pub path: PathBuf,
    /// The stream, if it is known.
    pub stream: Option<String>,
    /// [`Kind::BackupUnsealed`], [`Kind::BackupUnfinished`], [`Kind::BackupUnusable`] or
    /// [`Kind::BackupReplaced`].
    pub kind: Kind,
    /// The reason.
    pub reason: String,
}

impl Backup {
    /// Returns the time when the backup was taken, in RFC 3339.
    pub fn taken_at_text(&self) -> String {
        self.taken_at.format(&Rfc3339).unwrap_or_default()
    }
}

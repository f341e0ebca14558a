//! The backups that an audit compares with the streams.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::confirmation::Confirmation;
use super::recorded::RecordedLoss;
use crate::backup::Baseline;
use lifeboat_model::internal::accident::Accident;
use lifeboat_model::internal::continuity::{Sighting, find_other_history};
use lifeboat_model::internal::finding::Findings;
use lifeboat_model::internal::{Identity, Origin};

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
    pub baseline: Baseline,
    /// Whether it is of the audited account.
    pub account: Identity,
    /// The newest older backup whose messages the stream had lost before this one, because it began again.
    pub orphan: Option<(Backup, Sighting)>,
    /// The earlier backups with messages or before an incident, the newest first.
    pub earlier: Vec<(Backup, Baseline)>,
    /// What the next point of a repository has found to be lost of one of those, by the time of that.
    pub(super) recorded_losses: BTreeMap<OffsetDateTime, RecordedLoss>,
    /// The accidents of the open incidents whose points are not among them.
    pub older_accidents: Vec<Accident>,
    pub(super) confirmations: Vec<Confirmation>,
    pub(super) allows_deletions: bool,
}

impl BackupContent {
    /// Returns the point before each open incident that has cost messages.
    pub fn points_before_losses(&self) -> impl Iterator<Item = &Backup> {
        let points = self.earlier.iter().map(|(point, _)| point);
        points.filter(|point| {
            self.recorded_losses
                .get(&point.taken_at)
                .is_some_and(|loss| loss.messages.is_some())
        })
    }

    /// Adds an older backup or point, with those before it. They can be from another place, so their times can interleave.
    pub fn add_earlier(&mut self, backup: Backup, older: Self) {
        let saved = older.baseline.sighting();
        let has_messages = backup.messages > 0;
        let newest = self.baseline.sighting();
        // A point is dated by its end, so it can have read a stream before a backup that ran at the same time.
        let is_read_later = newest.read_at_ns.is_none() || newest.read_at_ns > saved.end.time_ns;
        let is_orphan =
            has_messages && is_read_later && find_other_history(&saved, &newest).is_some();
        let orphans = [
            self.orphan.take(),
            older.orphan,
            is_orphan.then(|| (backup.clone(), saved)),
        ];
        self.orphan = (orphans.into_iter().flatten()).max_by_key(|(one, _)| one.taken_at);
        let is_evidence = has_messages || older.recorded_losses.contains_key(&backup.taken_at);
        self.earlier
            .extend(is_evidence.then_some((backup, older.baseline)));
        self.earlier.extend(older.earlier);
        self.earlier.sort_by_key(|(one, _)| Reverse(one.taken_at));

        self.recorded_losses.extend(older.recorded_losses);
        self.older_accidents.extend(older.older_accidents);
    }

    /// Adds the open incident that follows this point, whose time is `taken_at`.
    #[must_use]
    pub fn with_incident(mut self, taken_at: OffsetDateTime, loss: RecordedLoss) -> Self {
        self.recorded_losses.insert(taken_at, loss);
        self
    }

    pub fn orphan(&self) -> Option<&Backup> {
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
            older_accidents: Vec::new(),
        }
    }
}

/// The backups of one account.
#[derive(Debug, Clone, Default)]
pub struct AccountBackups {
    /// The newest ones, and the rejected ones.
    pub backups: Backups,
    /// What each of the newest ones contains.
    pub contents: BTreeMap<String, BackupContent>,
    /// Descriptions of the other accounts whose backups were ignored.
    pub other_accounts: BTreeSet<String>,
    /// The last backups of the streams that the account can have lost when its cluster got a new name.
    pub of_earlier_cluster: BTreeMap<String, Backup>,
    /// The number of archives that were not read in time.
    pub unread: usize,
    /// The streams whose backups are all dismissed.
    pub dismissed: Vec<String>,
}

/// A sealed backup whose archive was not read yet.
pub(super) struct Candidate {
    pub(super) stream: String,
    pub(super) backup: Backup,
    pub(super) origin: Origin,
    pub(super) outline: Baseline,
}

/// A sealed backup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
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
    #[cfg_attr(
        feature = "recordings",
        serde(with = "lifeboat_model::internal::finding::stored")
    )]
    pub missing: Findings,
}

/// A backup that is not usable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedBackup {
    /// The directory.
    pub path: PathBuf,
    /// The stream, if it is known.
    pub stream: Option<String>,
    pub flaw: BackupFlaw,
    /// The reason.
    pub reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupFlaw {
    /// It has no manifest that matches its files.
    Unsealed,
    Unfinished,
    Unusable,
    /// It is the stream that a restore has replaced.
    Replaced,
    OfEarlierStream,
}

impl Backup {
    /// Returns the time when the backup was taken, in RFC 3339.
    pub fn taken_at_text(&self) -> String {
        self.taken_at.format(&Rfc3339).unwrap_or_default()
    }

    /// Returns that time to the second, for a sentence that also has the path.
    pub(crate) fn taken_at_second(&self) -> String {
        let second = self.taken_at.replace_nanosecond(0).unwrap_or(self.taken_at);
        second.format(&Rfc3339).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn content(last_sequence: u64, read_at_ns: i64) -> BackupContent {
        let mut stored = json!(Baseline::default());
        stored["last_sequence"] = json!(last_sequence);
        stored["latest_time_ns"] = json!(read_at_ns - 1);
        stored["holdings"]["read_at_ns"] = json!(read_at_ns);
        BackupContent::new(serde_json::from_value(stored).unwrap(), Identity::Same)
    }

    #[test]
    fn shorter_point_shows_a_loss_only_if_it_was_read_later() {
        let backup = Backup {
            path: PathBuf::new(),
            taken_at: OffsetDateTime::UNIX_EPOCH,
            messages: 20,
            last_sequence: 20,
            missing: Findings::default(),
        };
        for (read_at_ns, is_loss) in [(50, false), (150, true)] {
            let mut point = content(10, read_at_ns);
            point.add_earlier(backup.clone(), content(20, 100));
            assert_eq!(point.orphan().is_some(), is_loss);
        }
    }
}

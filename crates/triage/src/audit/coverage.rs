//! How well the newest backup covers a stream.

use std::time::Duration;

use super::facts::{Facts, StreamFacts};
use super::rules::{DEFAULT_MAX_AGE, Rules};
use lifeboat_engine::internal::losses::Backup;

/// How well backups cover a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupCoverage<'a> {
    /// There was no search for backups.
    NotSearched,
    /// There is no sealed backup.
    None,
    /// The newest backup is recent enough.
    Fresh(&'a Backup),
    /// The newest backup is too old.
    Stale(&'a Backup),
    /// The last sequence of the backup is higher than that of the stream. Either the backup belongs to another
    /// stream, or the stream lost messages.
    Ahead(&'a Backup),
    /// The stream was created after the backup, and has none of its messages.
    OfEarlierStream(&'a Backup),
}

impl<'a> BackupCoverage<'a> {
    /// Returns the newest sealed backup.
    pub fn backup(self) -> Option<&'a Backup> {
        match self {
            Self::NotSearched | Self::None => None,
            Self::Fresh(backup)
            | Self::Stale(backup)
            | Self::Ahead(backup)
            | Self::OfEarlierStream(backup) => Some(backup),
        }
    }

    /// Whether the newest backup is recent enough.
    pub fn is_fresh(self) -> bool {
        matches!(self, Self::Fresh(_))
    }
}

/// Returns how well the backups that were found cover a stream.
pub fn coverage<'a>(facts: &'a Facts, stream: &StreamFacts, rules: &Rules) -> BackupCoverage<'a> {
    let Some(backups) = &facts.backups else {
        return BackupCoverage::NotSearched;
    };
    let Some(backup) = backups.newest.get(&stream.name) else {
        return BackupCoverage::None;
    };
    let last_seq = stream.info.as_ref().map(|info| info.state.last_seq);
    if last_seq.is_some_and(|last_seq| last_seq < backup.last_sequence) {
        BackupCoverage::Ahead(backup)
    } else if stream.running().is_successor_of(backup) {
        BackupCoverage::OfEarlierStream(backup)
    } else if is_too_old(backup, last_seq, rules) {
        BackupCoverage::Stale(backup)
    } else {
        BackupCoverage::Fresh(backup)
    }
}

fn is_too_old(backup: &Backup, last_sequence: Option<u64>, rules: &Rules) -> bool {
    let has_newer_messages = last_sequence > Some(backup.last_sequence);
    let max_age = rules
        .max_age
        .or(has_newer_messages.then_some(DEFAULT_MAX_AGE));
    max_age.is_some_and(|max_age| age(backup, rules) > max_age)
}

/// Returns the age of a backup, or zero if its time is in the future.
pub fn age(backup: &Backup, rules: &Rules) -> Duration {
    Duration::try_from(rules.now - backup.taken_at).unwrap_or_default()
}

/// Returns the number of messages since the newest backup, if it is known.
pub fn messages_since(stream: &StreamFacts, coverage: BackupCoverage<'_>) -> Option<u64> {
    match coverage {
        BackupCoverage::NotSearched
        | BackupCoverage::None
        | BackupCoverage::Ahead(_)
        | BackupCoverage::OfEarlierStream(_) => None,
        BackupCoverage::Fresh(backup) | BackupCoverage::Stale(backup) => {
            let last_seq = stream.info.as_ref()?.state.last_seq;
            Some(last_seq - backup.last_sequence)
        }
    }
}

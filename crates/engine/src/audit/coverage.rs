//! How well the newest backup covers a stream.

use std::time::Duration;

use super::backups::Backup;
use super::facts::{Facts, StreamFacts};
use super::rules::{DEFAULT_MAX_AGE, Rules};
use crate::continuity::first_time_ns;
use lifeboat_model::internal::continuity::{LastCopied, Mark, UpstreamStart};
use lifeboat_model::internal::parse_time_ns;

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
    } else if is_of_earlier_stream(backup, stream) {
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

/// Whether the state of a stream alone shows that a backup is not of it.
pub(super) fn contradicts(backup: &Backup, stream: &StreamFacts) -> bool {
    let is_ahead =
        (stream.info.as_ref()).is_some_and(|info| info.state.last_seq < backup.last_sequence);
    is_ahead || is_of_earlier_stream(backup, stream)
}

/// Whether the stream was created after the backup, and not restored from it: then its first message is older.
fn is_of_earlier_stream(backup: &Backup, stream: &StreamFacts) -> bool {
    let Some(info) = &stream.info else {
        return false;
    };
    let start = UpstreamStart {
        created_ns: info.created.as_deref().and_then(parse_time_ns),
        first: first_time_ns(info).map(|time_ns| Mark::new(info.state.first_seq, time_ns)),
    };
    // A backup relates to its stream as a mirror does to its upstream.
    let taken_ns = backup.taken_at.unix_timestamp_nanos().try_into().ok();
    LastCopied::at(backup.last_sequence, taken_ns).predates(start)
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

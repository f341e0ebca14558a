//! Tells the backups of one run from those of different nights. A run makes copies and their upstreams fit together, so only
//! the others have to be compared.

use std::ops::RangeInclusive;

use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::offline::{AccountRecord, SystemRecord};
use lifeboat_model::internal::parse_time_ns;

/// The time in which one run has saved streams. A directory without a record has none.
#[derive(Debug, Clone, Default)]
pub struct BackupSpan(Option<RangeInclusive<i64>>);

impl BackupSpan {
    /// Returns that of an account.
    pub fn of_account(record: &AccountRecord) -> Self {
        Self::between(&record.began_at, &record.ended_at)
    }

    /// Returns that of a system.
    pub fn of_system(record: &SystemRecord) -> Self {
        Self::between(&record.began_at, &record.ended_at)
    }

    fn between(began_at: &str, ended_at: &str) -> Self {
        let times_ns = parse_time_ns(began_at).zip(parse_time_ns(ended_at));
        Self(times_ns.map(|(began_ns, ended_ns)| began_ns..=ended_ns))
    }

    /// Whether one run has saved both. The streams of an earlier point have the same time.
    pub(crate) fn has_both(&self, backups: [&StreamBackup; 2]) -> bool {
        let [Some(one), Some(other)] = backups.map(StreamBackup::taken_at_ns) else {
            return false;
        };
        let span = self.0.as_ref();
        let is_within = span.is_some_and(|span| span.contains(&one) && span.contains(&other));
        // A salvage takes each stream from the sources that have it.
        (is_within || one == other) && !backups.iter().any(|own| own.files.is_salvage())
    }
}

//! The [last values](crate::continuity::last_values) of a baseline.

use super::baseline::Baseline;
use super::value_collector::{STORED_VALUES, ValueCollector};
use crate::continuity::Unreplaced;
use crate::continuity::last_values::LastValues;
use lifeboat_archive::internal::offline::BackupFiles;

impl Baseline {
    /// Not set if the archive was not read, or the stream replaces no values.
    pub(crate) fn last_values(&self) -> Option<&LastValues> {
        self.last_values.as_ref()
    }

    pub(crate) fn without_keys(mut self) -> Self {
        self.last_values = None;
        self
    }

    /// Returns the earlier values that are gone without a newer one.
    pub(crate) fn add_values(&mut self, values: ValueCollector) -> Unreplaced {
        self.holdings.add_markers(&values.markers, &self.live);
        let (values, unreplaced) = values.finish(&self.live);
        self.last_values = Some(values);
        unreplaced
    }

    /// Prepares for the messages of a point.
    pub(crate) fn begin_values(
        backup: &BackupFiles,
        previous: Option<&Self>,
        is_incremental: bool,
    ) -> Option<ValueCollector> {
        let mut values = ValueCollector::new(backup.config()?, STORED_VALUES)?;
        if let Some(previous) = previous {
            let unknown = LastValues::unknown_until(previous.cursor());
            values.follow(
                previous.last_values().cloned().unwrap_or(unknown),
                is_incremental,
            );
        }
        Some(values)
    }
}

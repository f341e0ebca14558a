//! The [last values](super::last_values) of a baseline, and which of them a stream has lost.

use serde_json::{Map, Value};

use super::baseline::Baseline;
use super::holdings::is_set;
use super::last_values::LastValues;
use super::losses::Removal;
use super::unreplaced::Unreplaced;
use super::value_collector::{STORED_VALUES, ValueCollector};
use crate::jetstream::{Connection, StreamInfo};
use lifeboat_archive::Sequences;
use lifeboat_archive::offline::BackupFiles;

impl Baseline {
    /// Not set if the archive was not read, or the stream replaces no values.
    pub(crate) fn last_values(&self) -> Option<&LastValues> {
        self.last_values.as_ref()
    }

    pub(crate) fn without_keys(mut self) -> Self {
        self.last_values = None;
        self
    }

    /// Whether a value can be gone because its successor has expired.
    pub(crate) fn has_used_ttls(&self, config: &Map<String, Value>) -> bool {
        // Clients allow TTLs for every bucket, but use them only with this setting.
        let has_markers = config
            .get("subject_delete_marker_ttl")
            .and_then(Value::as_u64)
            > Some(0);
        is_set(config, "allow_msg_ttl") && (has_markers || self.holdings.has_ttls != Some(false))
    }

    pub(crate) fn has_markers(&self) -> bool {
        !self.holdings.markers.is_empty()
    }

    /// Returns its messages that a stream lacks. With a `history` of one, the markers of deleted keys hide no values, and do not
    /// count.
    pub(crate) fn lacking_in(&self, stored: &Sequences, history: Option<u64>) -> Sequences {
        let lacking = &self.live - stored;
        if history == Some(1) {
            lacking - &self.holdings.markers
        } else {
            lacking
        }
    }

    /// Counts those of its values and chunks that are gone without a successor, and that limits do not explain. Limits remove
    /// only messages before the `first` one.
    pub(crate) async fn count_unevicted(
        &self,
        (connection, info): (&Connection, &StreamInfo),
        mut gone: Sequences,
        first: u64,
    ) -> u64 {
        let later = gone.remove_range(first..);
        let oldest = Removal {
            is_unreplaced: true,
            ..self.removal(gone)
        };
        later + oldest.count_unexplained(connection, info, None).await
    }

    /// Returns the earlier values that are gone without a newer one.
    pub(super) fn add_values(&mut self, values: ValueCollector) -> Unreplaced {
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

    /// Takes the values of a point. Returns those of the previous one that are gone and were not replaced, and its lost chunks.
    pub(crate) fn end_values(
        &mut self,
        backup: &BackupFiles,
        previous: Option<&Self>,
        values: Option<ValueCollector>,
    ) -> Unreplaced {
        let Some((values, config)) = values.zip(backup.config()) else {
            return Unreplaced::default();
        };
        let lost = self.add_values(values);
        let is_comparable = previous.is_some_and(|one| !one.holdings.has_other_limits(config))
            && !self.has_used_ttls(config)
            && backup.missing().is_empty();
        if is_comparable {
            lost
        } else {
            Unreplaced::default()
        }
    }
}

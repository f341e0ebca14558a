//! Counts the messages that a stream has received after its backup, and that no source has.

use std::iter::Sum;

use serde::{Deserialize, Serialize};
use serde_json::Map;

use lifeboat_archive::internal::{Consumer, Expiry};
use lifeboat_engine::internal::backup::{Result, StreamBackup};
use lifeboat_engine::internal::undo::{after, model_of};
use lifeboat_model::internal::effects::Meaning;
use lifeboat_model::internal::{RetentionPolicy, Sequences, filter_patterns};

/// A number of messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Bounds {
    pub at_least: u64,
    pub at_most: u64,
}

impl Sum for Bounds {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, bounds| Self {
            at_least: sum.at_least + bounds.at_least,
            at_most: sum.at_most + bounds.at_most,
        })
    }
}

/// The sequences after a backup that no source has a message for.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Gap {
    sequences: u64,
    removal: Removal,
    /// If the stream has lost its history, nothing shows how far it had got. This is the time of the last known message.
    pub(super) open_since_ns: Option<i64>,
    /// What the accidents before its own have cost.
    earlier: Bounds,
}

/// What can have removed the messages of a gap without the accident.
#[derive(Debug, Clone, Copy, Default)]
enum Removal {
    #[default]
    Nothing,
    /// A limit removes the oldest messages first.
    Eviction,
    /// Workers can have finished this many, because they have had as many deliveries.
    Work(u64),
    /// Later messages replace earlier ones.
    Replacement,
}

impl Gap {
    /// `known` has the messages between the backup and `last_sequence`. A `continuing` stream has the history of the backup.
    pub(super) fn find(
        backup: &StreamBackup,
        known: &Sequences,
        last_sequence: u64,
        continuing: Option<&StreamBackup>,
    ) -> Result<Self> {
        let (config, saved_end) = (backup.config()?, backup.scan.last_sequence);
        let model = model_of(backup.stream(), config).ok();
        let removal = match &model {
            Some(model) if model.meaning == Meaning::Jobs => {
                Removal::Work(continuing.map_or(u64::MAX, |running| {
                    count_deliveries(backup, running, model.retention)
                }))
            }
            Some(model) if model.replaces_messages() => Removal::Replacement,
            Some(model) if model.has_capacity() || Expiry::from_config(config).is_set() => {
                Removal::Eviction
            }
            Some(_) => Removal::Nothing,
            None => Removal::Replacement,
        };

        let stored = continuing
            .map(|running| after(&running.scan.live, saved_end))
            .unwrap_or_default();
        let running_end = continuing.map_or(0, |running| running.scan.last_sequence);
        // Where messages leave one by one, only the sequences before the first stored one are suspect.
        let suspect_end = match (removal, stored.min()) {
            (Removal::Work(_) | Removal::Replacement, Some(first)) => first - 1,
            _ => running_end,
        };
        let mut absent = Sequences::new();
        absent.insert_range(saved_end.saturating_add(1)..=last_sequence.max(suspect_end));
        Ok(Self {
            sequences: (absent - known - stored).len(),
            removal,
            open_since_ns: backup.end_time_ns().filter(|_| continuing.is_none()),
            earlier: Bounds::default(),
        })
    }

    /// Adds the gap of the accident before this one.
    pub(super) fn after(self, earlier: Self) -> Self {
        Self {
            earlier: earlier.lost(0, 0),
            open_since_ns: earlier.open_since_ns.or(self.open_since_ns),
            ..self
        }
    }

    /// Returns how many messages are lost, if `returned` older ones come back and the accidents have removed at least `removed`.
    pub(super) fn lost(self, returned: u64, removed: u64) -> Bounds {
        let at_least = match self.removal {
            Removal::Nothing => self.sequences,
            Removal::Eviction => returned,
            Removal::Work(deliveries) => self.sequences.saturating_sub(deliveries),
            Removal::Replacement => 0,
        };
        let own = Bounds {
            at_least: at_least
                .max(removed.saturating_sub(returned))
                .min(self.sequences),
            at_most: self.sequences,
        };
        [self.earlier, own].into_iter().sum()
    }
}

/// Returns an upper bound of the jobs that a queue has finished since its backup. A job without a delivery is not finished.
fn count_deliveries(
    backup: &StreamBackup,
    running: &StreamBackup,
    retention: RetentionPolicy,
) -> u64 {
    let recreated = running.find_recreated_consumers(backup);
    let since_backup = |consumer: &Consumer| {
        if recreated.contains(&consumer.name) {
            return u64::MAX;
        }
        let saved = backup
            .consumers
            .iter()
            .find(|saved| saved.name == consumer.name);
        let then = saved.map_or(0, |saved| saved.state.delivered.consumer);
        // A reset has lost the count too.
        consumer
            .state
            .delivered
            .consumer
            .checked_sub(then)
            .unwrap_or(u64::MAX)
    };
    let consumers = running.consumers.iter();
    if retention == RetentionPolicy::WorkQueue {
        return consumers.map(since_backup).fold(0, u64::saturating_add);
    }
    // An interest stream drops a message that no consumer selects, and keeps one until all others have finished it.
    let everything = filter_patterns(&Map::new());
    let unfiltered = consumers.filter(|consumer| filter_patterns(&consumer.config) == everything);
    unfiltered.map(since_backup).min().unwrap_or(u64::MAX)
}

//! Measures what a recovery has cost, apart from its time.

use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Rules;
use super::apps::lost_messages;
use super::index::{Fault, HistoryIndex, StreamIndex};
use super::losses::losses;
use crate::history::LossScope;

/// More metrics of a drill. They are stored beside its [`RunRecord`](super::RunRecord), which can get no more fields.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[doc(hidden)]
pub struct RecoveryMetrics {
    /// Recovery point: the time from the acknowledgement of the oldest lost message until the fault. Not set without a
    /// fault, or if a stream could not be read.
    pub recovery_point_seconds: Option<f64>,
    /// Lost messages that were published after the fault: the recovery has destroyed them. They are part of `lost`.
    pub destroyed_in_recovery: u64,
    /// Stored messages that other clients than the workload have published.
    pub foreign_messages: u64,
}

impl RecoveryMetrics {
    /// Reads them from the artifacts of a run. Earlier releases did not store them.
    pub fn read(artifacts: &Path) -> Option<Self> {
        #[derive(Deserialize)]
        struct Stored {
            recovery: RecoveryMetrics,
        }
        let text = std::fs::read(artifacts.join("result.json")).ok()?;
        Some(serde_json::from_slice::<Stored>(&text).ok()?.recovery)
    }

    pub fn measure(rules: &Rules, index: &HistoryIndex<'_>) -> Self {
        let (mut metrics, mut oldest_us) = (Self::default(), 0);
        let own = losses(rules, index).into_iter().flat_map(|losses| {
            let stream = &index.streams[losses.stream.as_str()];
            let messages = (losses.lost.into_iter()).map(|lost| &stream.acknowledged[lost.order]);
            messages.map(|message| (stream.name, message.sent_event, message.acked_at_us))
        });
        for (stream, sent_event, acked_at_us) in own.chain(lost_messages(rules, index)) {
            let power = index.power.first_after(sent_event);
            let power = power.filter(|_| rules.lost != LossScope::AfterBackup);
            let power =
                power.and_then(|start| index.faults.iter().rfind(|one| one.start_event < start));
            let Some(fault) = power.or_else(|| disaster(index, &index.streams[stream])) else {
                continue;
            };
            if fault.end_event.is_some_and(|end| sent_event > end) {
                metrics.destroyed_in_recovery += 1;
            } else {
                oldest_us = oldest_us.max(fault.start_us.saturating_sub(acked_at_us));
            }
        }
        let published = (rules.streams.iter()).filter(|(_, rules)| rules.source.is_published());
        let streams: Vec<_> = published
            .filter_map(|(name, _)| index.streams.get(name.as_str()))
            .collect();
        let is_known = !index.faults.is_empty() && !streams.iter().any(|one| one.is_unread());
        let oldest = std::time::Duration::from_micros(oldest_us);
        metrics.recovery_point_seconds = is_known.then_some(oldest.as_secs_f64());
        metrics.foreign_messages = streams.iter().map(|one| index.count_foreign(one)).sum();
        metrics
    }
}

/// Returns the fault from which a stream had to recover: the first one after the backup that was restored, or else the
/// last one.
fn disaster<'a>(index: &'a HistoryIndex<'_>, stream: &StreamIndex<'_>) -> Option<&'a Fault> {
    let after_backup = stream
        .restored_backup()
        .and_then(|backup| (index.faults.iter()).find(|fault| fault.start_event > backup.event));
    after_backup.or(index.faults.last())
}

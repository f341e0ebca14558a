//! Measures what a recovery has cost, apart from its time.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::checker::index::{AckedMessage, EventNumber, Fault, HistoryIndex, Listing, StreamIndex};
use crate::checker::state::{Fate, Model, StreamCheck};
use crate::history::LossScope;

/// More metrics of a drill.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RecoveryMetrics {
    /// Recovery point: the time from the acknowledgement of the oldest lost message until the fault. Not set without a
    /// fault, if a stream could not be read, or if one has nothing left from before the fault.
    pub recovery_point_seconds: Option<f64>,
    /// Lost messages that were published after the fault, or had survived it until a script replaced their stream. They are part of `lost`.
    pub destroyed_in_recovery: u64,
    /// Stored messages that other clients than the workload have published.
    pub foreign_messages: u64,
}

impl RecoveryMetrics {
    /// Also returns the streams whose messages the recovery has destroyed.
    pub(crate) fn measure<'a>(model: &'a Model<'_>) -> (Self, Vec<&'a str>) {
        let mut harmed = Vec::new();
        let (index, mut metrics, mut oldest_us) = (model.index, Self::default(), 0);
        let mut is_known = !index.faults.is_empty();
        for check in model.streams() {
            let destroyed_before = metrics.destroyed_in_recovery;
            let has_survived = survivors(check);
            let recovery_start = start_of_recovery(check);
            let lost = check
                .messages_with(Fate::is_loss)
                .chain(check.lost_copies());
            for message in lost.filter(|message| !message.is_initial()) {
                let power = index.power.first_after(message.sent_event);
                let power = power.filter(|_| model.rules.lost != LossScope::AfterBackup);
                let power = power
                    .and_then(|start| index.faults.iter().rfind(|one| one.start_event < start));
                let Some(fault) = power.or_else(|| disaster(index, check.stream)) else {
                    continue;
                };
                if fault.end_event.is_some_and(|end| message.sent_event > end) {
                    let is_destroyed =
                        message.sent_event >= recovery_start || has_survived(message);
                    metrics.destroyed_in_recovery += u64::from(is_destroyed);
                } else {
                    metrics.destroyed_in_recovery += u64::from(has_survived(message));
                    oldest_us = oldest_us.max(fault.start_us.saturating_sub(message.acked_at_us));
                }
            }
            harmed.extend(
                (metrics.destroyed_in_recovery > destroyed_before).then_some(check.stream.name),
            );
            is_known &= !has_lost_everything(check);
            if check.stream_rules.source.is_published() {
                is_known &= !check.stream.is_unread();
                metrics.foreign_messages += if check.is_declared() {
                    check.state.foreign
                } else {
                    0
                };
            }
        }
        let oldest = std::time::Duration::from_micros(oldest_us);
        metrics.recovery_point_seconds = is_known.then_some(oldest.as_secs_f64());
        (metrics, harmed)
    }
}

/// Returns the event from which only the recovery can have removed new messages.
///
/// A disaster can have several parts. If n1 and then n2 lose their disks, the second loss takes the messages from in between.
/// A stream that has come back empty is past its disaster, whatever follows. A deletion in the step of the restore belongs
/// to the recovery.
fn start_of_recovery(check: StreamCheck<'_>) -> EventNumber {
    let (index, stream) = (check.index, check.stream);
    let (Some(first), Some(restore)) = (disaster(index, stream), stream.restores.last()) else {
        return 0;
    };
    let faults = index
        .faults
        .iter()
        .filter(|fault| fault.start_event < restore.start);
    // The stream acknowledges messages until the deletion arrives, so the blow lasts to the end of its step.
    let next_step = |event: &EventNumber| index.step_starts.iter().find(|start| *start > event);
    let deletions = stream.delete_events.iter().filter_map(next_step);
    let deletions = deletions.copied().filter(|end| *end < restore.start);
    let last_blow = faults
        .filter_map(|fault| fault.end_event)
        .chain(deletions)
        .max();

    let messages = || {
        stream
            .acknowledged
            .iter()
            .filter(|message| message.has_new_sequence())
    };
    let earlier = messages().filter(|message| message.acked_event < first.start_event);
    let highest = earlier.map(|message| message.sequence).max();
    let renumbered = messages().find(|message| {
        message.sent_event > first.start_event && Some(message.sequence) <= highest
    });
    let restart = renumbered.map_or(EventNumber::MAX, |message| message.sent_event);
    last_blow.unwrap_or(0).min(restart)
}

/// Returns whether the stream still had a message when the command began that replaced it.
fn survivors(check: StreamCheck<'_>) -> impl Fn(&AckedMessage<'_>) -> bool {
    let (stream, starts) = (check.stream, &check.index.step_starts);
    let restore = stream.restores.last().filter(|one| one.outside.is_some());
    let listed = restore.and_then(|restore| {
        let step = starts.iter().rfind(|start| **start < restore.start)?;
        let mut listings = stream.timeline.listings();
        listings.rfind(|listing| *step < listing.received && listing.received < restore.start)
    });
    // A stream that returned empty has assigned the sequences of the lost messages again.
    let earlier = (stream.acknowledged.iter())
        .filter(|message| listed.is_some_and(|listing| message.sent_event < listing.received));
    let owners: BTreeMap<_, _> = earlier.map(|one| (one.sequence, one.acked_event)).collect();
    move |message| {
        listed.is_some_and(|Listing { inventory, .. }| {
            owners.get(&message.sequence) == Some(&message.acked_event)
                && message.sequence <= inventory.last_sequence
                && !inventory.lacks(message.sequence)
        })
    }
}

/// Whether a stream has lost messages from before its fault, and returned to no earlier state. The age of its oldest message
/// would only show how long the drill had run.
fn has_lost_everything(check: StreamCheck<'_>) -> bool {
    let Some(fault) = disaster(check.index, check.stream) else {
        return false;
    };
    let mut earlier =
        (check.stream.acknowledged.iter()).take_while(|one| one.acked_event < fault.start_event);
    // A queue or a bucket can rightly have none of them, if its backup has come back.
    let has_backup =
        check.rules.lost == LossScope::AfterBackup || check.rules.lost == LossScope::AfterCopy;
    let is_total = |fate: Fate| fate.is_violation() || (fate.is_loss() && !has_backup);
    check
        .messages_with(is_total)
        .any(|message| message.acked_event < fault.start_event)
        && !earlier.any(|one| check.is_kept(one.key))
}

/// Returns the fault from which a stream had to recover: the first one after the backup that was restored, or else the
/// last one.
fn disaster<'a>(index: &'a HistoryIndex<'_>, stream: &StreamIndex<'_>) -> Option<&'a Fault> {
    let after_backup = (index.after_restored_backup(stream))
        .and_then(|event| (index.faults.iter()).find(|fault| fault.start_event > event));
    after_backup.or(index.faults.last())
}

//! Counts the absent messages, and lists the lost ones for reports that show them.

use crate::checker::finding::{FindingKind, Metrics};
use crate::checker::state::{Fate, Model, Reason, StreamCheck, loss_kinds};

/// The lost messages of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamLosses {
    /// Name of the stream.
    pub stream: String,
    /// Number of acknowledged messages.
    pub acknowledged: usize,
    /// The lost messages in the order of their acknowledgements. Deleted and evicted messages are not included.
    pub lost: Vec<LostMessage>,
}

/// An acknowledged message that no replica stores.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostMessage {
    /// Message id.
    pub id: String,
    /// Acknowledged sequence.
    pub sequence: u64,
    /// Time of the acknowledgement in microseconds since the drill started.
    pub acknowledged_at_us: u64,
    /// Index in the acknowledged messages of the stream.
    pub order: usize,
    /// Where the message is missing: before all stored messages, after them, or in between.
    pub kind: FindingKind,
    /// Whether the scenario expects or allows the loss.
    pub is_allowed: bool,
}

/// Returns the losses of the workload in all streams to which it publishes and of which a replica was read.
pub fn losses(model: &Model<'_>) -> Vec<StreamLosses> {
    let published =
        (model.streams()).filter(|one| one.is_declared() && one.stream_rules.source.is_published());
    let read = published.filter(|check| !check.stream.is_unread());
    read.map(stream_losses).collect()
}

fn stream_losses(check: StreamCheck<'_>) -> StreamLosses {
    let stream = check.stream;
    let kind_of = loss_kinds(stream, |key| check.is_kept(key));
    let own: Vec<_> = stream.of_workload().map(|one| one.acked_event).collect();
    let lost = check.fates().filter(|(_, fate)| fate.is_loss());
    let lost = lost.filter_map(|(message, fate)| {
        Some(LostMessage {
            order: own.binary_search(&message.acked_event).ok()?,
            id: message.id.to_owned(),
            sequence: message.sequence,
            acknowledged_at_us: message.acked_at_us,
            kind: kind_of(message),
            is_allowed: !fate.is_violation(),
        })
    });
    StreamLosses {
        stream: stream.name.to_owned(),
        acknowledged: own.len(),
        lost: lost.collect(),
    }
}

/// Counts the absent messages of all clients by their fates.
pub(super) fn count_absent(model: &Model<'_>, metrics: &mut Metrics) {
    for check in model.streams() {
        metrics.lost += check.lost_copies().count() as u64;
        for (_, fate) in check.fates() {
            match fate {
                Fate::Lost(_) => metrics.lost += 1,
                Fate::Removed(Reason::Deleted) => metrics.removed += 1,
                Fate::Removed(_) => metrics.evicted += 1,
                Fate::Stored | Fate::Unknown(_) => {}
            }
        }
    }
}

/// Counts the messages that streams have removed because consumers had completed them.
pub fn count_consumed(model: &Model<'_>) -> u64 {
    let is_consumed = |fate| fate == Fate::Removed(Reason::Consumed);
    model
        .streams()
        .map(|check| check.messages_with(is_consumed).count() as u64)
        .sum()
}

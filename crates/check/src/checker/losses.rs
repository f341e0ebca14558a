//! Lists the lost messages individually, for reports that show them.

use super::Rules;
use super::finding::FindingKind;
use super::index::HistoryIndex;
use super::message_loss::{Absence, loss_kinds};
use super::stream_check::StreamCheck;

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

/// Returns the losses of all streams to which clients published and of which a replica was read.
pub fn losses(rules: &Rules, index: &HistoryIndex<'_>) -> Vec<StreamLosses> {
    let streams = rules.streams.iter();
    let published = streams.filter(|(_, stream)| stream.source.is_published());
    let checks = published.filter_map(|(name, _)| StreamCheck::new(rules, index, name));
    let read = checks.filter(|check| !check.stream.is_unread());
    read.map(|check| stream_losses(&check)).collect()
}

fn stream_losses(check: &StreamCheck<'_>) -> StreamLosses {
    let stream = check.stream;
    let stored = check.with_successor(stream.stored_ids());
    let kind_of = loss_kinds(stream, &stored);
    let acknowledged = stream.acknowledged.iter().enumerate();
    let absent = acknowledged.filter(|(_, message)| !stored.contains(message.id));
    let lost = absent.filter_map(|(order, message)| {
        let Absence::Lost { is_allowed } = check.absence_of(message) else {
            return None;
        };
        Some(LostMessage {
            id: message.id.to_owned(),
            sequence: message.sequence,
            acknowledged_at_us: message.acked_at_us,
            order,
            kind: kind_of(message),
            is_allowed,
        })
    });
    StreamLosses {
        stream: stream.name.to_owned(),
        acknowledged: stream.acknowledged.len(),
        lost: lost.collect(),
    }
}

//! Where in its stream a lost message is missing.

use crate::checker::index::{AckedMessage, Key, StreamIndex};
use crate::model::FindingKind;

/// Returns a function that classifies lost messages by where they are missing: before all stored messages, after
/// them, or in between. Each kind of loss has its typical causes.
pub(crate) fn loss_kinds<'a>(
    stream: &StreamIndex<'a>,
    is_stored: impl Fn(Key<'a>) -> bool,
) -> Box<dyn Fn(&AckedMessage<'_>) -> FindingKind> {
    let acknowledged = (stream.acknowledged.iter()).filter(|one| !one.is_initial());
    let mut stored = acknowledged.filter(|message| is_stored(message.key));
    let lowest = stored.clone().map(|message| message.sequence).min();
    let highest = stored.clone().map(|message| message.sequence).max();
    let first = stored.next().map(|message| message.acked_event);
    let last = stored.next_back().map(|message| message.acked_event);
    let last = last.or(first);
    Box::new(move |message| match (first, last) {
        (Some(first), _) if message.acked_event < first => FindingKind::LostPrefix,
        // Acknowledgements of concurrent publishes arrive in any order.
        (Some(first), _) if message.sent_event < first && Some(message.sequence) < lowest => {
            FindingKind::LostPrefix
        }
        (_, Some(last)) if message.acked_event < last => FindingKind::LostMiddle,
        (_, Some(last)) if message.sent_event < last && Some(message.sequence) < highest => {
            FindingKind::LostMiddle
        }
        _ => FindingKind::LostSuffix,
    })
}

//! Decides whether a consumer continues from its saved position.

use super::sighting::Counts;
use crate::model::SequencePair;

/// What a backup has recorded of a consumer.
#[derive(Debug, Clone, Copy, Default)]
pub struct SavedPosition {
    pub ack_floor: SequencePair,
    /// The last stream sequence that was delivered.
    pub delivered: u64,
    /// Whether the consumer is known to have been here. An archive can lack the start of an unused consumer.
    pub is_known: bool,
}

/// A consumer, as its leader reports it.
#[derive(Debug, Clone, Copy, Default)]
pub struct CurrentPosition {
    pub delivered: SequencePair,
    pub pending: u64,
    /// Whether it receives every message from the first sequence on.
    pub receives_all: bool,
    /// Whether it receives every message after its start, so that its count shows a skip.
    pub is_unfiltered: bool,
    pub starts_at_end: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostPosition {
    /// The consumer delivers acknowledged messages again.
    Repeats,
    /// The consumer has started again at the end of its stream.
    Skips,
}

pub fn find_lost_position(
    saved: SavedPosition,
    now: CurrentPosition,
    stream: &Counts,
) -> Option<LostPosition> {
    let deliveries = now.delivered.consumer;
    // The stream sequence alone proves nothing: a restart takes back how far a filter had skipped.
    let has_restarted = deliveries < saved.ack_floor.consumer;
    let passed_since = |sequence: u64| {
        now.delivered
            .stream
            .saturating_sub(sequence.max(stream.before_first()))
    };
    let has_omitted_since =
        |sequence| passed_since(sequence).saturating_sub(stream.gaps()) > deliveries;

    // After a loss or a rollback, it has delivered every message before its position. Only a client moves it past them.
    let is_moved = now.receives_all && has_omitted_since(0);
    let next = now
        .delivered
        .stream
        .saturating_add(1)
        .max(stream.first_sequence);
    if has_restarted && !is_moved && now.pending > 0 && next <= saved.ack_floor.stream {
        return Some(LostPosition::Repeats);
    }
    let has_skipped = if has_restarted {
        passed_since(saved.delivered) > deliveries
    } else {
        saved.is_known && now.is_unfiltered && has_omitted_since(saved.delivered)
    };
    (now.starts_at_end && has_skipped).then_some(LostPosition::Skips)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The backup has the consumer at sequence 50, and the stream now has 100 messages.
    fn judge(deliveries: u64, sequence: u64, starts_at_end: bool) -> Option<LostPosition> {
        let saved = SavedPosition {
            ack_floor: SequencePair {
                consumer: 50,
                stream: 50,
            },
            delivered: 50,
            is_known: true,
        };
        let now = CurrentPosition {
            delivered: SequencePair {
                consumer: deliveries,
                stream: sequence,
            },
            pending: 100 - sequence,
            receives_all: !starts_at_end,
            is_unfiltered: true,
            starts_at_end,
        };
        let stream = Counts {
            messages: 100,
            first_sequence: 1,
            last_sequence: 100,
            ..Counts::default()
        };
        find_lost_position(saved, now, &stream)
    }

    #[test]
    fn consumer_that_starts_again_repeats_or_skips() {
        assert_eq!(judge(10, 10, false), Some(LostPosition::Repeats));
        assert_eq!(judge(0, 100, true), Some(LostPosition::Skips));
    }

    #[test]
    fn work_and_a_reset_by_a_client_lose_no_position() {
        assert_eq!(judge(70, 70, true), None);
        assert_eq!(judge(0, 20, false), None);
    }
}

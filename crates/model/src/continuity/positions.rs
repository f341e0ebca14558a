//! Decides whether a consumer continues from its saved position.

use super::sighting::Counts;
use crate::SequencePair;

/// What a backup has recorded of a consumer.
#[derive(Debug, Clone, Copy, Default)]
pub struct SavedPosition {
    pub ack_floor: SequencePair,
    /// The last stream sequence that was delivered.
    pub delivered: u64,
    /// Whether the consumer is known to have been here. An archive can lack the start of an unused consumer.
    pub is_known: bool,
    /// Whether the consumer is known to count from zero again, because it was created later or was reset.
    pub is_replaced: bool,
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
    /// Whether its stream is a work queue, which has no finished message to deliver again.
    pub removes_finished: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostPosition {
    /// The consumer delivers acknowledged messages again.
    Repeats,
    /// The consumer has started again at the end of its stream.
    Skips,
    /// The consumer has delivered acknowledged messages again, and has caught up.
    HasRepeated,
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

    let next = now
        .delivered
        .stream
        .saturating_add(1)
        .max(stream.first_sequence);
    if (has_restarted || saved.is_replaced) && now.pending > 0 && next <= saved.ack_floor.stream {
        return Some(LostPosition::Repeats);
    }
    let has_skipped = if has_restarted {
        passed_since(saved.delivered) > deliveries
    } else {
        saved.is_known && now.is_unfiltered && has_omitted_since(saved.delivered)
    };
    if now.starts_at_end {
        return has_skipped.then_some(LostPosition::Skips);
    }

    // A restore moves a consumer to its saved position, so that it counts only the later messages and a few redeliveries.
    let surplus = deliveries.saturating_sub(passed_since(saved.ack_floor.stream));
    let has_read_all = if now.is_unfiltered {
        now.receives_all && !has_omitted_since(0)
    } else {
        !has_restarted
    };
    let has_repeated = ((has_restarted || saved.is_replaced) && surplus > deliveries / 4)
        || (saved.is_replaced && has_read_all);
    let has_finished_messages = saved.ack_floor.consumer > 0
        && stream.messages > 0
        && stream.first_sequence <= saved.ack_floor.stream;
    (has_repeated && has_finished_messages && !now.removes_finished)
        .then_some(LostPosition::HasRepeated)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The backup has the consumer at sequence 50, and the stream now has 100 messages.
    fn judge(deliveries: u64, sequence: u64, starts_at_end: bool) -> Option<LostPosition> {
        judge_successor(deliveries, sequence, starts_at_end, false)
    }

    fn judge_successor(
        deliveries: u64,
        sequence: u64,
        starts_at_end: bool,
        is_replaced: bool,
    ) -> Option<LostPosition> {
        let saved = SavedPosition {
            ack_floor: SequencePair {
                consumer: 50,
                stream: 50,
            },
            delivered: 50,
            is_known: true,
            is_replaced,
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
            removes_finished: false,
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
    fn consumer_that_has_caught_up_again_has_repeated() {
        assert_eq!(
            judge_successor(100, 100, false, true),
            Some(LostPosition::HasRepeated)
        );
        assert_eq!(judge(40, 60, false), Some(LostPosition::HasRepeated));
    }

    #[test]
    fn consumer_that_is_set_back_repeats() {
        assert_eq!(judge(0, 20, false), Some(LostPosition::Repeats));
    }

    #[test]
    fn work_and_a_restore_lose_no_position() {
        assert_eq!(judge(70, 70, true), None);
        assert_eq!(judge(100, 100, false), None);
        assert_eq!(judge_successor(0, 50, false, true), None);
        assert_eq!(judge_successor(53, 100, false, true), None);
    }
}

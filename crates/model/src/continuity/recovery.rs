//! Recognizes a restore that has undone a loss. No mark on the stream shows it, so the messages do.
//!
//! Suppose that Monday's backup of ORDERS has messages 1 to 200, and Tuesday's only 201 to 205, because of a purge. On
//! Wednesday, ORDERS has message 1 again. Tuesday's backup is then of the outage, and a difference from it is no new loss.

use super::history::find_other_history;
use super::removals::explain;
use super::sighting::Sighting;
use crate::Sequences;

/// Whether `interim` had lost most messages of `before`, and `later` has some of them again. A removal by limits is no loss, so
/// the return of such messages stays a rollback.
pub fn is_loss_undone(before: &Sighting, interim: &Sighting, later: &Sighting) -> bool {
    let has_messages_of_before = later.counts.messages > 0
        && later.counts.first_sequence <= before.counts.last_sequence
        && find_other_history(before, later).is_none();
    if !has_messages_of_before {
        return false;
    }
    if find_other_history(before, interim).is_some() {
        return true;
    }

    later.counts.first_sequence < interim.counts.first_sequence
        && explain(before, interim).lost >= before.counts.messages.div_ceil(2).max(1)
}

/// Counts the sequences without a message right after the end of a backup. A restore that keeps the newer messages at their
/// sequences leaves this gap, because no backup has the messages from just before the loss.
pub fn count_gap_after(backup_end: u64, live: &Sequences, last_sequence: u64) -> u64 {
    let earlier_messages = live.rank(backup_end);
    if earlier_messages == 0 {
        return 0;
    }
    let gap_end = live
        .select(earlier_messages)
        .map_or(last_sequence, |next| next - 1);
    gap_end.saturating_sub(backup_end)
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use super::*;
    use crate::continuity::{Counts, End, Mark};

    /// Each message is a second younger than the one before it.
    fn sighting(sequences: RangeInclusive<u64>, first_second: i64) -> Sighting {
        let (first, last) = (*sequences.start(), *sequences.end());
        let time_ns = |sequence: u64| (first_second + (sequence - first).cast_signed()) << 30;
        Sighting {
            counts: Counts {
                messages: last - first + 1,
                first_sequence: first,
                last_sequence: last,
                ..Counts::default()
            },
            end: End {
                sequence: last,
                time_ns: Some(time_ns(last)),
                is_exact: true,
            },
            marks: Vec::from([first, last].map(|sequence| Mark::new(sequence, time_ns(sequence)))),
            live: Some(sequences.collect()),
            ..Sighting::default()
        }
    }

    #[test]
    fn return_after_a_purge_or_a_wipe_is_a_recovery() {
        let before = sighting(1..=200, 1);
        for interim in [sighting(201..=205, 201), sighting(1..=5, 900)] {
            assert!(is_loss_undone(&before, &interim, &before));
            assert!(!is_loss_undone(&before, &interim, &interim));
        }
    }

    #[test]
    fn return_of_evicted_messages_is_a_rollback() {
        let (before, mut interim) = (sighting(1..=200, 1), sighting(201..=400, 201));
        interim.rules.limits.messages = Some(200);
        assert!(!is_loss_undone(&before, &interim, &before));
    }

    #[test]
    fn only_the_gap_at_the_end_of_a_backup_is_counted() {
        let live = Sequences::from([1, 2, 3, 7, 9]);
        let gaps = [2, 3, 9].map(|backup_end| count_gap_after(backup_end, &live, 11));
        assert_eq!(gaps, [0, 3, 2]);
    }
}

//! Counts the messages that have gone before a consumer received them, whether or not a backup has them.
//!
//! A consumer without a filter needs one delivery for each message that it passes. If it has moved from sequence 100 to 400 with
//! 100 deliveries, 200 messages were gone when it got there. Redeliveries only lower that figure.

use super::sighting::{Sighting, Worker};
use super::span::Span;
use super::verdict::{Certainty, Deliveries, Unread};
use crate::Sequences;
use crate::removal::StreamKind;

/// Counts the most deliveries of a consumer beyond one for each sequence that it has passed. A restore of jobs causes such, and so
/// do redeliveries. Returns nothing if no consumer shows that.
pub fn count_surplus_deliveries(earlier: &Sighting, later: &Sighting) -> Option<u64> {
    let span = Span::new(earlier, later);
    let surpluses = earlier.workers.iter().flatten().filter_map(|before| {
        let now = span.follow(before).filter(|now| now.covers_stream)?;
        let deliveries = now.deliveries?.checked_sub(before.deliveries?)?;
        Some(deliveries.saturating_sub(now.sequence.checked_sub(before.sequence)?))
    });
    surpluses.max()
}

impl Span<'_> {
    pub(super) fn account_for_deliveries(&self) -> Deliveries {
        if !self.owes_every_message() {
            return Deliveries::Unknown;
        }
        let mut is_complete = true;
        let mut worst = None::<Unread>;
        for before in self.earlier.workers.iter().flatten() {
            match self.count_unread(before) {
                Some(unread) => worst = worst.max(Some(unread)),
                None => is_complete = false,
            }
        }
        match worst {
            Some(unread) if unread.messages > 0 => Deliveries::Lacking(unread),
            Some(_) if is_complete => Deliveries::Complete,
            Some(_) | None => Deliveries::Unknown,
        }
    }

    /// Some streams replace a waiting message on purpose, and a mirror has sequences without a message.
    fn owes_every_message(&self) -> bool {
        let rules = &self.later.rules;
        let replaces = match rules.limits.per_subject {
            Some(history) => history == 1 || rules.is_queue(),
            None => false,
        };
        rules.kind == StreamKind::Plain
            && !(replaces || rules.allows_rollups || rules.is_mirror)
            && !self.has_transient_messages()
    }

    /// Returns nothing if the counts of the consumer can't be compared.
    fn count_unread(&self, before: &Worker) -> Option<Unread> {
        let now = self.follow(before).filter(|now| !now.serves_copy)?;
        // An archive lacks the start of an unused consumer that began at the end.
        let is_comparable = now.covers_stream && (now.starts_at_first || before.sequence > 0);
        let deliveries = now.deliveries?.checked_sub(before.deliveries?)?;
        if !is_comparable {
            return None;
        }
        let messages = self.count_missed(before.sequence, now.sequence, deliveries);
        // A crash loses the count of the last deliveries, and a reset all of it.
        let certainty = if messages <= deliveries / 4 {
            Certainty::Slight
        } else if self.later.allows_resets && deliveries > 0 {
            Certainty::UnlessReset
        } else {
            Certainty::Certain
        };
        Some(Unread {
            certainty,
            messages,
            consumer: now.name.clone(),
        })
    }

    fn count_missed(&self, from: u64, to: u64, deliveries: u64) -> u64 {
        if self.later.rules.is_queue() {
            self.count_missed_jobs(from, to, deliveries)
        } else {
            self.count_missed_messages(from, to, deliveries)
        }
    }

    /// A worker can finish a new job between the reports of the consumer and the stream, so new jobs count only up to its position.
    fn count_missed_jobs(&self, from: u64, to: u64, deliveries: u64) -> u64 {
        let counts = self.later.counts;
        let saved_end = self.earlier.counts.last_sequence.max(from);
        let saved_gone = self.removed.len() - self.removed.rank(from);
        let passed = to.saturating_sub(saved_end);
        let still_stored = to
            .saturating_sub(saved_end.max(counts.before_first()))
            .min(counts.messages);
        let due = self
            .count_saved(from, to.max(counts.before_first()))
            .max(saved_gone)
            + passed;
        due.saturating_sub(deliveries)
            .min(saved_gone + passed - still_stored)
    }

    /// Each message after the earlier position was delivered, is waiting, or was missed.
    fn count_missed_messages(&self, from: u64, to: u64, deliveries: u64) -> u64 {
        let later = self.later;
        let counts = later.counts;
        // The counts can be newer than the list of sequences.
        let end = later
            .live
            .as_ref()
            .and_then(Sequences::max)
            .unwrap_or(counts.last_sequence);
        let saved_end = self.earlier.counts.last_sequence.max(from);
        let count_due =
            |until: u64| self.count_saved(from, until) + until.saturating_sub(saved_end);
        let count_stored_after = |sequence: u64| match &later.live {
            Some(live) => live.len() - live.rank(sequence),
            None => end
                .saturating_sub(sequence.max(counts.before_first()))
                .min(counts.messages),
        };
        let missed = count_due(end)
            .saturating_sub(deliveries)
            .saturating_sub(count_stored_after(to));
        if later.rules.limits.per_subject.is_some() {
            missed.min(count_due(end).saturating_sub(count_stored_after(from)))
        } else {
            // No limit of this stream makes gaps, so a restore has left them, or other rules report them.
            missed
                .saturating_sub(counts.gaps())
                .min(count_due(counts.before_first()))
        }
    }

    /// Returns the fewest messages that the earlier sighting has after one sequence, and up to another.
    fn count_saved(&self, from: u64, to: u64) -> u64 {
        let counts = self.earlier.counts;
        match &self.earlier.live {
            Some(live) => live.rank(to).saturating_sub(live.rank(from)),
            None => {
                let width = to
                    .min(counts.last_sequence)
                    .saturating_sub(from.max(counts.before_first()));
                width.saturating_sub(counts.gaps()).min(counts.messages)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::continuity::{Counts, explain};

    /// The stream keeps 100 messages.
    fn sighting(last: u64, position: u64, deliveries: u64) -> Sighting {
        let first = last.saturating_sub(99).max(1);
        let mut sighting = Sighting {
            counts: Counts {
                messages: last - first + 1,
                first_sequence: first,
                last_sequence: last,
                ..Counts::default()
            },
            live: Some((first..=last).collect()),
            workers: Some(vec![Worker {
                created_ns: Some(1),
                sequence: position,
                deliveries: Some(deliveries),
                covers_stream: true,
                starts_at_first: true,
                ..Worker::default()
            }]),
            ..Sighting::default()
        };
        sighting.end.sequence = last;
        sighting.rules.limits.messages = Some(100);
        sighting
    }

    fn count_unread(later: &Sighting) -> u64 {
        let ledger = explain(&sighting(50, 50, 50), later);
        ledger.unread().map_or(0, |unread| unread.messages)
    }

    #[test]
    fn evictions_count_while_the_consumer_is_away_and_after_its_return() {
        assert_eq!(count_unread(&sighting(350, 50, 50)), 200);
        assert_eq!(count_unread(&sighting(350, 350, 150)), 200);
    }

    #[test]
    fn consumer_that_keeps_up_or_lags_within_the_limit_misses_nothing() {
        assert_eq!(count_unread(&sighting(350, 350, 350)), 0);
        assert_eq!(count_unread(&sighting(350, 250, 250)), 0);
        assert_eq!(count_unread(&sighting(150, 50, 50)), 0);
    }
}

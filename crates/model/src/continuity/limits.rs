//! Accounts for what removes the oldest messages: `max_age`, `max_msgs`, `max_bytes`, and a rollup of all subjects.

use super::sighting::{Counts, Mark};
use super::span::Span;
use super::verdict::{Doubt, Ledger};
use crate::Sequences;
use crate::removal::{RemovalRules, Retention};

/// The clocks of servers, and the timers with which they expire messages, agree within this time.
pub const EXPIRY_SKEW_NS: u64 = 5_000_000_000;

/// Whether `max_bytes` can have evicted messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fullness {
    /// Two more messages of average size would not fit.
    Full,
    /// The eviction of one large message can have left this much room.
    NearLimit,
    BelowLimit,
}

impl Fullness {
    pub fn of(limits: &Retention, max_payload: Option<u64>, bytes: u64, messages: u64) -> Self {
        let Some(limit) = limits.bytes else {
            return Self::BelowLimit;
        };
        let room = limit.saturating_sub(bytes);
        let average = bytes.checked_div(messages).unwrap_or(0);
        if room > largest_message(max_payload) {
            Self::BelowLimit
        } else if room > average.saturating_mul(2) {
            Self::NearLimit
        } else {
            Self::Full
        }
    }
}

/// Returns the most bytes that a message needs, with its subject and framing.
fn largest_message(max_payload: Option<u64>) -> u64 {
    max_payload.map_or(u64::MAX, |bytes| bytes.saturating_mul(2))
}

/// Whether two replicas begin at different messages only because each has its own timer. When `max_age` is raised, one
/// replica keeps a few messages that another has just expired.
pub fn is_expiry_skew(rules: &RemovalRules, replica: &Counts, other: &Counts) -> bool {
    let has_expired_some = |counts: &Counts| counts.messages > 0 && counts.first_sequence > 1;
    let times = replica.first_time_ns.zip(other.first_time_ns);
    rules.is_replicated
        && rules.limits.age_ns.is_some()
        && has_expired_some(replica)
        && has_expired_some(other)
        && times.is_some_and(|(own_ns, other_ns)| own_ns.abs_diff(other_ns) <= EXPIRY_SKEW_NS)
}

impl Span<'_> {
    /// Enters the messages that limits can have removed, and returns the others.
    pub(super) fn apply_limits(&self, mut rest: Sequences, ledger: &mut Ledger) -> Sequences {
        let later = self.later;
        self.apply_age(&mut rest, ledger);
        // An eviction and a rollup leave the message that caused them, until a worker finishes that.
        let can_evict = self.added() > 0 || self.is_edited;
        if can_evict && (later.counts.messages > 0 || later.rules.is_queue()) {
            self.apply_count(&mut rest, ledger);
            if later.answers.begins_with_rollup == Some(true)
                && later.counts.first_sequence > self.earlier.end.sequence
            {
                ledger.explained += rest.remove_range(..);
            } else if self.may_be_full() {
                ledger.add_doubt(Doubt::NearLimit, rest.remove_range(..));
            } else if self.may_be_rolled_up() {
                ledger.add_doubt(Doubt::Rollup, rest.remove_range(..));
            }
        }
        rest
    }

    pub(super) fn apply_age(&self, rest: &mut Sequences, ledger: &mut Ledger) {
        let Some(age_ns) = self.later.rules.limits.age_ns else {
            return;
        };
        let now_ns = self.later.read_at_ns.unwrap_or(i64::MIN);
        let due_ns = |mark: &Mark| mark.time_ns.saturating_add_unsigned(age_ns);
        let marks = self.earlier.ages.iter().chain(&self.earlier.marks);
        let young = marks
            .clone()
            .filter(|mark| due_ns(mark) > now_ns.saturating_add_unsigned(EXPIRY_SKEW_NS));
        let first_young = young.min().map_or(u64::MAX, |mark| mark.sequence);
        if let Some(last_due) = marks.filter(|mark| due_ns(mark) <= now_ns).max() {
            ledger.explained +=
                rest.remove_range(..first_young.min(last_due.sequence.saturating_add(1)));
        }
        ledger.add_doubt(Doubt::NearLimit, rest.remove_range(..first_young));
    }

    fn apply_count(&self, rest: &mut Sequences, ledger: &mut Ledger) {
        let rules = &self.later.rules;
        // The keys of a queue are not compared, so all of its jobs can have one subject.
        let per_subject = rules.limits.per_subject.filter(|_| rules.is_queue());
        let Some(limit) = rules.limits.messages.into_iter().chain(per_subject).min() else {
            return;
        };
        let evicted = rest.remove_range(..=self.later.counts.last_sequence.saturating_sub(limit));
        if rules.can_make_gaps() {
            ledger.add_doubt(Doubt::NearLimit, evicted);
        } else {
            ledger.explained += evicted;
        }
    }

    /// A message that neither sighting has can have had any size.
    fn may_be_full(&self) -> bool {
        let rules = &self.later.rules;
        let max_payload = self.later.max_payload;
        let largest = largest_message(max_payload);
        let before = self.earlier.counts.bytes.unwrap_or(u64::MAX);
        let now = self.later.counts.bytes.unwrap_or(u64::MAX);
        let unseen = self.unseen().saturating_mul(largest);
        let added = self
            .added()
            .saturating_mul(largest)
            .min(now.saturating_add(unseen));
        // A full log stays full. Deletions shrink a bucket, but are not taken to halve it. Workers can empty a queue.
        let plausible = if rules.is_queue() {
            u64::MAX
        } else if rules.replaces_values() {
            before.max(now).saturating_mul(2)
        } else {
            now
        };
        let peak = before.saturating_add(added);
        rules.limits.bytes.is_some_and(|limit| peak >= limit)
            && Fullness::of(
                &rules.limits,
                max_payload,
                plausible,
                self.later.counts.messages,
            ) != Fullness::BelowLimit
    }

    fn may_be_rolled_up(&self) -> bool {
        let later = self.later;
        if later.rules.is_queue() {
            return later.rules.allows_rollups;
        }
        // The rollup can be gone itself. A limit per subject shows a bucket under another name, whose clients send none.
        let may_be_unseen = self.unseen() > 0 && later.rules.limits.per_subject.is_none();
        later.rules.can_roll_up_all()
            && later.counts.first_sequence > self.earlier.end.sequence
            && (later.answers.begins_with_rollup.is_none() || may_be_unseen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_for_one_large_message_is_near_the_limit() {
        let fullness = |limit, bytes| {
            let limits = Retention {
                bytes: limit,
                ..Retention::default()
            };
            Fullness::of(&limits, Some(1000), bytes, bytes / 10)
        };
        assert_eq!(fullness(None, 9990), Fullness::BelowLimit);
        assert_eq!(fullness(Some(10_000), 9990), Fullness::Full);
        assert_eq!(fullness(Some(10_000), 8500), Fullness::NearLimit);
        assert_eq!(fullness(Some(10_000), 5000), Fullness::BelowLimit);
    }
}

//! Decides whether a stream continues its history.
//!
//! The creation time is no identity: a wiped replica keeps it, and a restart can change it. The times of messages are.

use super::limits::is_expiry_skew;
use super::sighting::{LEADER_SKEW_NS, Mark, Sighting};
use super::verdict::{Doubt, Parting, Relation};
use crate::Sequences;
use crate::removal::RemovalRules;

pub fn relate(earlier: &Sighting, later: &Sighting) -> Relation {
    if let Some(parting) = find_other_history(earlier, later) {
        return Relation::Parted(parting);
    }
    if let returned @ 1.. = count_returned(earlier, later) {
        return Relation::Parted(Parting::Returned(returned));
    }
    let had_nothing = earlier.counts.messages == 0
        && !(1..=earlier.last_dated()).contains(&later.counts.first_sequence);
    if had_nothing
        || later.answers.witness.is_some()
        || has_same_end(earlier, later)
        || has_expired(earlier, later)
    {
        Relation::Continues
    } else if earlier.counts.messages == 0
        || (later.counts.messages > 0 && later.counts.first_sequence <= earlier.newest())
    {
        Relation::Unknown(Doubt::UnreadMessages)
    } else if !is_recreated(earlier, later) || may_have_caught_up(earlier, later) {
        Relation::Unknown(Doubt::NoCommonMessage)
    } else if later.moves_creation_time && can_replace_all(&later.rules) {
        Relation::Unknown(Doubt::CreationTime)
    } else {
        Relation::Parted(Parting::Recreated)
    }
}

/// Finds the partings after which a sequence no longer names the same message.
pub fn find_other_history(earlier: &Sighting, later: &Sighting) -> Option<Parting> {
    if later.counts.last_sequence < earlier.counts.last_sequence {
        return Some(Parting::Shorter);
    }
    let contradicts = |message| earlier.is_contradicted_by(message);
    // The restore of a history from before a wipe brings messages that are older than the first known one.
    let first = earlier.marks.iter().min();
    let is_too_old = |message: Mark| {
        first.is_some_and(|first| {
            first.sequence < message.sequence
                && message.time_ns < first.time_ns.saturating_sub(LEADER_SKEW_NS)
        })
    };
    let differs = later.known_messages().any(contradicts)
        || (!earlier.shares_message(later) && later.known_messages().any(is_too_old));
    differs.then_some(Parting::OtherMessages)
}

/// Whether the stream was created after the earlier sighting. Its deletion would have removed all older consumers.
pub fn is_recreated(earlier: &Sighting, later: &Sighting) -> bool {
    let read_ns = earlier.read_at_ns.or(earlier.end.time_ns);
    let mut workers = later.workers.iter().flatten();
    let has_old_consumer = earlier.created_ns.is_some()
        && workers.any(|worker| (earlier.created_ns..=read_ns).contains(&worker.created_ns));
    later.created_ns != earlier.created_ns && later.created_ns > read_ns && !has_old_consumer
}

/// Whether all earlier messages are beyond `max_age`, so that a restore would keep none.
pub fn has_expired(earlier: &Sighting, later: &Sighting) -> bool {
    let times = earlier.end.time_ns.zip(later.rules.limits.age_ns);
    !earlier.has_other_limits_than(later)
        && times.is_some_and(|(end_ns, age_ns)| {
            Some(end_ns.saturating_add_unsigned(age_ns)) <= later.read_at_ns
        })
}

/// Whether publishers alone can make a stream remove all of its earlier messages.
fn can_replace_all(rules: &RemovalRules) -> bool {
    !rules.is_queue() && (rules.replaces_values() || rules.can_remove_oldest())
}

/// Servers keep the time of the last message when that is gone, and a restore brings the time back.
fn has_same_end(earlier: &Sighting, later: &Sighting) -> bool {
    earlier.end.time_ns.is_some() && earlier.end.time_ns == later.end.time_ns
}

/// A new mirror gets the history of its upstream. A restored follower replaces the last time if the backup ends with a gap.
fn may_have_caught_up(earlier: &Sighting, later: &Sighting) -> bool {
    let last = earlier.counts.last_sequence;
    later.rules.is_mirror
        || (later.rules.is_replicated && later.counts.last_sequence == last && !earlier.has(last))
}

/// A crash or an election can bring back removed messages too, but keeps the newest one, unless a worker finishes that.
fn count_returned(earlier: &Sighting, later: &Sighting) -> u64 {
    let newest = earlier.newest();
    let lacks_newest = match (&later.live, later.answers.witness) {
        (Some(live), _) => !live.contains(newest),
        (None, Some(witness)) => witness.sequence < newest && newest <= earlier.last_dated(),
        (None, None) => false,
    };
    if !lacks_newest || later.rules.is_queue() || later.rules.unknown_setting.is_some() {
        return 0;
    }
    let mut returned: Sequences = later
        .live
        .clone()
        .unwrap_or_else(|| later.known_messages().map(|mark| mark.sequence).collect());
    match &earlier.live {
        Some(live) => returned -= live,
        None => _ = returned.remove_range(earlier.counts.first_sequence..),
    }
    if is_expiry_skew(&later.rules, &earlier.counts, &later.counts) {
        returned.remove_range(..earlier.counts.first_sequence);
    }
    returned.rank(earlier.settled_sequence.min(newest))
}

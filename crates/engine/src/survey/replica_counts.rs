//! Compares the replicas of a stream by their counts. Servers count at slightly different moments, so the
//! replicas of a busy stream differ although nothing is wrong. One comparison in which they agree is enough. Only
//! several differences in a row count as one.

use std::collections::{BTreeMap, BTreeSet};

use crate::survey::Replica;
use lifeboat_client::internal::ReplicaState;
use lifeboat_model::internal::RemovalRules;
use lifeboat_model::internal::continuity::{Counts, is_expiry_skew};

/// How a follower's replica compares to the leader's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Agreement {
    /// Equal at least once.
    Equal,
    /// Different.
    Unequal,
    /// Unknown: both changed between all comparisons.
    Busy,
}

/// The comparisons of a stream's replicas.
#[derive(Debug, Clone, Default)]
pub struct ReplicaComparison {
    followers: BTreeMap<String, Agreement>,
    /// The leader in the previous comparison.
    leader: Option<String>,
    /// The counts of all replicas in the previous comparison.
    earlier_states: BTreeMap<String, ReplicaState>,
    /// The followers whose first message has the sequence of the leader's, and another time.
    forks: BTreeSet<String>,
}

impl ReplicaComparison {
    /// Adds a comparison. Replicas that are not counted keep their result.
    pub fn add(
        &mut self,
        leader: &str,
        followers: &[String],
        states: &BTreeMap<String, ReplicaState>,
    ) {
        let Some(leader_state) = states.get(leader).copied() else {
            return;
        };
        let is_same_leader = self.leader.as_deref() == Some(leader);
        let before = self.earlier_states.get(leader).filter(|_| is_same_leader);
        self.followers.retain(|name, _| followers.contains(name));
        for name in followers {
            let Some(state) = states.get(name) else {
                continue;
            };
            let previous = self.followers.get(name);
            let starts_elsewhere = |leader_before| {
                self.earlier_states.get(name).is_some_and(|earlier| {
                    have_other_starts([leader_before, leader_state], [*earlier, *state])
                })
            };
            let result = match (previous, before) {
                (Some(Agreement::Equal), _) => Agreement::Equal,
                _ if is_same(*state, leader_state) => Agreement::Equal,
                // The follower has passed the previous position of the leader, which has moved on since.
                (_, Some(before))
                    if !is_same(*before, leader_state)
                        && state.last_seq >= before.last_seq
                        && !starts_elsewhere(*before) =>
                {
                    Agreement::Busy
                }
                _ => Agreement::Unequal,
            };
            self.followers.insert(name.clone(), result);
        }
        self.leader = Some(leader.to_owned());
        self.earlier_states.clone_from(states);
    }

    /// Marks the followers that have another history, whatever their counts are.
    pub fn set_forks(&mut self, followers: BTreeSet<String>) {
        for name in &followers {
            self.followers.insert(name.clone(), Agreement::Unequal);
        }
        self.forks = followers;
    }

    pub fn is_fork(&self, follower: &str) -> bool {
        self.forks.contains(follower)
    }

    /// Returns the followers with this result.
    pub fn nodes(&self, agreement: Agreement) -> impl Iterator<Item = &str> {
        let followers = self.followers.iter();
        followers.filter_map(move |(name, result)| (*result == agreement).then_some(name.as_str()))
    }
}

/// Whether one replica still has a message that the other lacked in the earlier of two comparisons.
///
/// Replicas remove a message at nearly the same time, however busy they are. Suppose that the first sequence moves from 46 to 56
/// on the leader, and stays at 315 on a follower. The follower then lacks the backlog, as an interest stream can on a new disk.
pub(super) fn have_other_starts(leader: [ReplicaState; 2], follower: [ReplicaState; 2]) -> bool {
    let keeps_more = |fuller: [ReplicaState; 2], shorter: [ReplicaState; 2]| {
        let is_following = fuller[1].last_seq >= shorter[0].last_seq;
        let shorter_start = shorter[0].first_seq.min(shorter[1].first_seq);
        is_following
            && fuller
                .iter()
                .all(|state| state.messages > 0 && state.first_seq < shorter_start)
    };
    keeps_more(leader, follower) || keeps_more(follower, leader)
}

/// Whether two replicas begin with different messages at the same sequence.
pub fn is_fork(follower: Replica, leader: Replica) -> bool {
    let times = follower.first_time_ns.zip(leader.first_time_ns);
    follower.state.messages > 0
        && leader.state.messages > 0
        && follower.state.first_seq == leader.state.first_seq
        && times.is_some_and(|(follower_ns, leader_ns)| {
            follower_ns != leader_ns && follower_ns.min(leader_ns) > 0
        })
}

/// Returns a follower as if its timer for `max_age` had fired with the leader's.
pub fn align_expiry(rules: &RemovalRules, mut follower: Replica, leader: Replica) -> Replica {
    let counts = |replica: Replica| Counts {
        messages: replica.state.messages,
        first_sequence: replica.state.first_seq,
        first_time_ns: replica.first_time_ns,
        ..Counts::default()
    };
    if follower.state.first_seq != leader.state.first_seq
        && is_expiry_skew(rules, &counts(follower), &counts(leader))
    {
        let state = &mut follower.state;
        state.messages = state
            .messages
            .saturating_add(state.first_seq)
            .saturating_sub(leader.state.first_seq);
        state.first_seq = leader.state.first_seq;
        follower.first_time_ns = leader.first_time_ns;
    }
    follower
}

/// Whether two replicas have equal counts. Sizes may differ, since they depend on the blocks.
fn is_same(a: ReplicaState, b: ReplicaState) -> bool {
    let counts = |state: ReplicaState| {
        (
            state.messages,
            state.first_seq,
            state.last_seq,
            state.num_deleted,
        )
    };
    counts(a) == counts(b)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(messages: u64, last_seq: u64) -> ReplicaState {
        ReplicaState {
            messages,
            last_seq,
            first_seq: 1,
            num_deleted: last_seq - messages,
            bytes: messages,
        }
    }

    /// Returns the result for the only follower after comparisons of the leader with it.
    fn compare(counts: &[(ReplicaState, ReplicaState)]) -> Agreement {
        let mut comparison = ReplicaComparison::default();
        for (leader, follower) in counts {
            let states = [("a", *leader), ("b", *follower)];
            let states = states.map(|(name, state)| (name.to_owned(), state));
            comparison.add("a", &[String::from("b")], &BTreeMap::from(states));
        }
        *comparison.followers.get("b").unwrap()
    }

    #[test]
    fn replicas_that_matched_once_are_equal() {
        let counts = [(state(9, 9), state(8, 8)), (state(9, 9), state(9, 9))];
        assert_eq!(compare(&counts[..1]), Agreement::Unequal);
        assert_eq!(compare(&counts), Agreement::Equal);
        let later = [counts[0], counts[1], (state(12, 12), state(10, 10))];
        assert_eq!(compare(&later), Agreement::Equal);
    }

    #[test]
    fn replica_that_follows_a_busy_leader_is_busy() {
        let counts = [(state(9, 9), state(8, 8)), (state(20, 20), state(18, 18))];
        assert_eq!(compare(&counts), Agreement::Busy);
    }

    #[test]
    fn busy_replica_without_the_backlog_is_unequal() {
        let queue = |first_seq, last_seq| ReplicaState {
            first_seq,
            num_deleted: 0,
            ..state(last_seq + 1 - first_seq, last_seq)
        };
        let whole = [queue(46, 322), queue(56, 338)];
        let late = [queue(44, 321), queue(53, 336)];
        let short = [queue(315, 322), queue(315, 338)];
        let of = |leader: [_; 2], follower: [_; 2]| {
            compare(&[(leader[0], follower[0]), (leader[1], follower[1])])
        };
        assert_eq!(of(whole, late), Agreement::Busy);
        assert_eq!(of(late, whole), Agreement::Busy);
        assert_eq!(of(whole, short), Agreement::Unequal);
        assert_eq!(of(short, whole), Agreement::Unequal);
    }

    #[test]
    fn replica_that_stays_behind_a_busy_leader_is_unequal() {
        let counts = [(state(9, 9), state(8, 8)), (state(20, 20), state(8, 8))];
        assert_eq!(compare(&counts), Agreement::Unequal);
    }

    #[test]
    fn replica_with_missing_messages_of_an_idle_stream_is_unequal() {
        let counts = [(state(9, 9), state(7, 9)), (state(9, 9), state(7, 9))];
        assert_eq!(compare(&counts), Agreement::Unequal);
    }

    #[test]
    fn new_leader_restarts_the_comparison() {
        let mut comparison = ReplicaComparison::default();
        let states = [("a", state(9, 9)), ("b", state(8, 8))];
        let states = BTreeMap::from(states.map(|(name, state)| (name.to_owned(), state)));
        comparison.add("a", &[String::from("b")], &states);
        comparison.add("b", &[String::from("a")], &states);
        assert_eq!(
            comparison.nodes(Agreement::Unequal).collect::<Vec<_>>(),
            ["a"]
        );
    }
}

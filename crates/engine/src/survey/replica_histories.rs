//! Compares the replicas of a stream in two surveys. What a leader says about its followers is often wrong, so only their own
//! counts are used.

use super::replica_counts::{
    Agreement, ReplicaComparison, align_expiry, have_other_starts, is_fork,
};
use crate::survey::{Replica, SeenStream};
use lifeboat_model::internal::RemovalRules;

/// How a follower differs from its leader. The worst difference comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// It has a history that the leader lacks, as after an election among empty servers.
    Ahead,
    /// It has other messages up to the same sequence.
    Diverged,
    /// It is behind, and has received nothing.
    Stalled,
    CatchingUp,
}

/// Returns the followers that differ, the worst first. One that `responds` without the stream is empty.
pub fn compare_replicas<'a>(
    before: &SeenStream,
    now: &'a SeenStream,
    responds: impl Fn(&str) -> bool,
) -> Vec<(Difference, &'a String)> {
    let Some(leader) = now.info.leader() else {
        return Vec::new();
    };
    let replicas =
        |node: &str| [before, now].map(|one| one.replicas.get(node).copied().unwrap_or_default());
    let followers = now
        .peers
        .iter()
        .filter(|node| *node != leader && responds(node));
    let rules = RemovalRules::of(&now.info.config);
    let differences = followers.filter_map(|node| {
        let led = replicas(leader);
        let own = [0, 1].map(|survey| align_expiry(&rules, replicas(node)[survey], led[survey]));
        Some((find_difference(led, own)?, node))
    });
    let mut differences = Vec::from_iter(differences);
    differences.sort();
    differences
}

fn find_difference(leader: [Replica; 2], own: [Replica; 2]) -> Option<Difference> {
    let (led, mine) = (leader[1].state, own[1].state);
    let is_still = own[0].state == mine;
    let [had_older_start, has_older_start] = [0, 1].map(|survey| {
        let (own, leader) = (own[survey], leader[survey]);
        is_fork(own, leader) && own.first_time_ns < leader.first_time_ns
    });
    // An outvoted replica keeps its messages, and appends those of the new history once that is longer.
    let is_outvoted = has_older_start && (is_still || had_older_start);
    if leader[0].is_leader && (is_outvoted || (is_still && mine.last_seq > led.last_seq)) {
        return Some(Difference::Ahead);
    }
    if leader[0].is_leader && is_fork(own[0], leader[0]) && is_fork(own[1], leader[1]) {
        return Some(Difference::Diverged);
    }
    let [leader_states, own_states] = [leader, own].map(|both| both.map(|replica| replica.state));
    // A follower that is catching up can still have old messages, or skip those that are about to leave.
    let is_following = mine.last_seq >= leader[0].state.last_seq;
    if leader[0].is_leader && is_following && have_other_starts(leader_states, own_states) {
        return Some(Difference::Diverged);
    }
    // The counts of a busy stream never agree, but those of its removed messages do while nothing removes any.
    let [removed, own_removed] = [leader, own]
        .map(|both| both.map(|one| one.state.last_seq.saturating_sub(one.state.messages)));
    let is_steady = removed[0] == removed[1] && own_removed[0] == own_removed[1];
    if is_steady
        && removed != own_removed
        && leader[0].is_leader
        && !is_still
        && mine.last_seq > leader[0].state.last_seq
    {
        return Some(Difference::Diverged);
    }
    let (mut comparison, names) = (
        ReplicaComparison::default(),
        ["leader", "follower"].map(String::from),
    );
    // A leader that was not there before proves nothing by having been as empty as its follower.
    for (leader, own) in leader
        .iter()
        .zip(own)
        .filter(|(leader, _)| leader.is_leader)
    {
        comparison.add(
            &names[0],
            &names[1..],
            &names
                .iter()
                .cloned()
                .zip([leader.state, own.state])
                .collect(),
        );
    }
    comparison.nodes(Agreement::Unequal).next()?;
    Some(match is_still {
        true if mine.last_seq == led.last_seq && leader[0] == leader[1] => Difference::Diverged,
        true => Difference::Stalled,
        false => Difference::CatchingUp,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a replica that ends at sequence 1000, of a stream with ten messages per second.
    fn replica(first_seq: u64, is_leader: bool) -> Replica {
        let mut replica = Replica::default();
        replica.is_leader = is_leader;
        replica.first_time_ns = Some(i64::try_from(first_seq).unwrap() * 100_000_000);
        replica.state.first_seq = first_seq;
        replica.state.last_seq = 1000;
        replica.state.messages = 1001 - first_seq;
        replica
    }

    #[test]
    fn equal_counts_do_not_hide_another_first_message() {
        let (leader, mut follower) = (replica(500, true), replica(500, false));
        assert_eq!(find_difference([leader; 2], [follower; 2]), None);
        follower.first_time_ns = follower.first_time_ns.map(|time_ns| time_ns + 1);
        assert_eq!(
            find_difference([leader; 2], [follower; 2]),
            Some(Difference::Diverged)
        );
    }

    #[test]
    fn outvoted_replica_is_ahead_although_it_follows_new_messages() {
        let [mut leader, mut follower] = [true, false].map(|is_leader| [replica(1, is_leader); 2]);
        for survey in &mut follower {
            survey.first_time_ns = Some(1);
        }
        for later in [&mut leader[1], &mut follower[1]] {
            later.state.last_seq += 5;
            later.state.messages += 5;
        }
        assert_eq!(find_difference(leader, follower), Some(Difference::Ahead));
    }

    #[test]
    fn timers_explain_a_few_seconds_of_the_oldest_messages() {
        let leader = replica(500, true);
        let config = serde_json::json!({ "max_age": 1, "num_replicas": 3 });
        let rules = RemovalRules::of(config.as_object().unwrap());
        let compare =
            |follower| find_difference([leader; 2], [align_expiry(&rules, follower, leader); 2]);
        assert_eq!(compare(replica(490, false)), None);
        assert_eq!(compare(replica(510, false)), None);
        assert_eq!(compare(replica(700, false)), Some(Difference::Diverged));
        let mut with_gap = replica(490, false);
        with_gap.state.messages -= 1;
        assert_eq!(compare(with_gap), Some(Difference::Diverged));
    }
}

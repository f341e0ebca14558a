//! What each server reports of its health and its replicas, and what follows from all reports together.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

/// The reports of the servers that run, and that no partition isolates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterState {
    /// The size of the meta group, with the servers that are away. A standalone server counts as one.
    pub peers: usize,
    /// The servers that have responded.
    pub servers: BTreeSet<String>,
    /// The other ones, each with the error.
    pub silent: BTreeMap<String, String>,
    /// The servers that fail `/healthz`, each with its reason.
    pub unhealthy: BTreeMap<String, String>,
    pub replicas: Vec<ReplicaReport>,
}

/// A stream, or one of its durable consumers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupName {
    pub stream: String,
    pub consumer: Option<String>,
}

/// A replica, and the Raft group as its server sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    pub group: GroupName,
    pub node: String,
    pub leader: Option<String>,
    pub members: BTreeSet<String>,
    /// The members that have not caught up. Only a leader knows them.
    pub lagging: BTreeSet<String>,
    /// Whether it is a consumer without a number of replicas, which has to be on each node of its stream.
    pub follows_stream: bool,
    /// Whether the servers still change the members. They report that from 2.15 on.
    pub is_moving: bool,
}

/// Why a group is not complete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shortfall {
    MissingOn(String),
    NoLeader,
    LagsOn(String),
    Moving,
}

/// A member of a group that does not follow the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disagreement<'a> {
    /// The report of the leader.
    pub leader: &'a ReplicaReport,
    /// The report of the member.
    pub member: &'a ReplicaReport,
}

impl fmt::Display for Disagreement<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (leader, member) = (&self.leader.node, &self.member.node);
        write!(f, "its members disagree: {leader} leads it, but {member} ")?;
        match &self.member.leader {
            Some(other) if other == member => f.write_str("leads it too"),
            Some(other) => write!(f, "follows {other}"),
            None => f.write_str("has no leader"),
        }
    }
}

impl fmt::Display for GroupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.consumer {
            Some(consumer) => write!(f, "consumer {consumer} of {}", self.stream),
            None => write!(f, "stream {}", self.stream),
        }
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MissingOn(node) => write!(f, "{node} should have a replica, but has none"),
            Self::NoLeader => f.write_str("it has no leader"),
            Self::LagsOn(node) => write!(f, "the replica on {node} has not caught up"),
            Self::Moving => f.write_str("its replicas are still moving"),
        }
    }
}

impl ReplicaReport {
    fn leads(&self) -> bool {
        self.leader.as_ref() == Some(&self.node)
    }
}

type Groups<'a> = BTreeMap<&'a GroupName, Vec<&'a ReplicaReport>>;

impl ClusterState {
    /// Whether enough servers run for the meta group and for every other group. Otherwise, sound servers are unhealthy too.
    pub fn has_every_quorum(&self) -> bool {
        self.has_meta_quorum()
            && self
                .groups()
                .values()
                .all(|replicas| self.has_quorum(&members_of(replicas)))
    }

    /// Returns the first shortfall of each group. Servers that are away cause none.
    pub fn shortfalls(&self) -> Vec<(&GroupName, Shortfall)> {
        let groups = self.groups();
        let shortfalls = groups.iter().filter_map(|(name, replicas)| {
            let stream = GroupName {
                stream: name.stream.clone(),
                consumer: None,
            };
            let stream_members = members_of(groups.get(&stream)?);
            Some((*name, self.shortfall_of(replicas, &stream_members)?))
        });
        shortfalls.collect()
    }

    /// The groups that a server lacks. Without the meta group, a server can't know what it should have.
    pub fn missing_replicas(&self) -> Vec<(&GroupName, Shortfall)> {
        let mut shortfalls = self.shortfalls();
        shortfalls.retain(|(_, shortfall)| {
            self.has_meta_quorum() && matches!(shortfall, Shortfall::MissingOn(_))
        });
        shortfalls
    }

    /// Returns the first disagreement in each group. A server that is no member can keep an old copy, and does not count.
    pub fn disagreements(&self) -> Vec<Disagreement<'_>> {
        let groups = self
            .groups()
            .into_values()
            .filter(|_| self.has_meta_quorum());
        groups
            .filter_map(|replicas| self.disagreement_of(&replicas))
            .collect()
    }

    fn disagreement_of<'a>(&self, replicas: &[&'a ReplicaReport]) -> Option<Disagreement<'a>> {
        let mut leaders = replicas
            .iter()
            .copied()
            .filter(|replica| replica.leads() && self.has_quorum(&replica.members));
        leaders.find_map(|leader| {
            let member = replicas.iter().copied().find(|replica| {
                leader.members.contains(&replica.node) && replica.leader != leader.leader
            })?;
            Some(Disagreement { leader, member })
        })
    }

    /// Whether the servers still change the members of a stream, and can finish that because all members run.
    pub fn is_moving(&self, stream: &str) -> bool {
        let mut replicas: Vec<_> = self.replicas.iter().collect();
        replicas
            .retain(|replica| replica.group.stream == stream && replica.group.consumer.is_none());
        members_of(&replicas).is_subset(&self.servers)
            && witnesses(&replicas).any(|replica| replica.is_moving)
    }

    fn shortfall_of(
        &self,
        replicas: &[&ReplicaReport],
        stream_members: &BTreeSet<String>,
    ) -> Option<Shortfall> {
        let members = members_of(replicas);
        if !self.has_quorum(&members) {
            return None;
        }

        let follows_stream = replicas.iter().all(|replica| replica.follows_stream);
        let due = if follows_stream {
            stream_members
        } else {
            &members
        };
        let mut present = Vec::new();
        for node in due.intersection(&self.servers) {
            match replicas.iter().find(|replica| replica.node == *node) {
                Some(replica) => present.push(replica),
                None => return Some(Shortfall::MissingOn(node.clone())),
            }
        }

        let Some(leader) = replicas.iter().find(|replica| replica.leads()) else {
            return Some(Shortfall::NoLeader);
        };
        let lagging = present.iter().find(|replica| {
            replica.leader != leader.leader || leader.lagging.contains(&replica.node)
        });
        if let Some(replica) = lagging {
            return Some(Shortfall::LagsOn(replica.node.clone()));
        }

        // A move waits for a member that is away.
        let can_move = members.is_subset(&self.servers);
        (can_move && (leader.is_moving || !members.is_subset(stream_members)))
            .then_some(Shortfall::Moving)
    }

    fn has_meta_quorum(&self) -> bool {
        self.servers.len() + self.silent.len() > self.peers / 2
    }

    fn has_quorum(&self, members: &BTreeSet<String>) -> bool {
        members.intersection(&self.servers).count() > members.len() / 2
    }

    fn groups(&self) -> Groups<'_> {
        let mut groups = Groups::new();
        for replica in &self.replicas {
            groups.entry(&replica.group).or_default().push(replica);
        }
        groups
    }
}

/// A follower can have an outdated report, so that of a leader takes precedence.
fn witnesses<'a>(replicas: &[&'a ReplicaReport]) -> impl Iterator<Item = &'a ReplicaReport> {
    let has_leader = replicas.iter().any(|replica| replica.leads());
    replicas
        .iter()
        .copied()
        .filter(move |replica| replica.leads() || !has_leader)
}

fn members_of(replicas: &[&ReplicaReport]) -> BTreeSet<String> {
    witnesses(replicas)
        .flat_map(|replica| replica.members.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a node. The first member leads.
    fn replicas(consumer: Option<&str>, members: &str, holders: &str) -> Vec<ReplicaReport> {
        let report = |node: char| ReplicaReport {
            group: GroupName {
                stream: String::from("S"),
                consumer: consumer.map(String::from),
            },
            node: node.into(),
            leader: members.chars().next().map(String::from),
            members: members.chars().map(String::from).collect(),
            lagging: BTreeSet::new(),
            follows_stream: consumer.is_some(),
            is_moving: false,
        };
        holders.chars().map(report).collect()
    }

    fn state_of(running: &str, replicas: Vec<ReplicaReport>) -> ClusterState {
        ClusterState {
            peers: running.len(),
            servers: running.chars().map(String::from).collect(),
            replicas,
            ..ClusterState::default()
        }
    }

    #[test]
    fn a_member_that_leads_a_group_of_its_own_disagrees() {
        let describe = |members: &str| {
            let reports = [
                replicas(Some("C"), members, "ab"),
                replicas(Some("C"), "c", "c"),
            ];
            let state = state_of("abc", reports.concat());
            state
                .disagreements()
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
        };
        assert_eq!(
            describe("abc"),
            ["its members disagree: a leads it, but c leads it too"]
        );
        assert_eq!(describe("ab"), [""; 0]);
    }

    #[test]
    fn a_stream_is_moving_although_its_new_members_have_no_replica_yet() {
        let mut reports = replicas(None, "abcd", "abc");
        reports[0].is_moving = true;
        assert!(state_of("abcd", reports.clone()).is_moving("S"));
        assert!(!state_of("abc", reports).is_moving("S"));
    }

    #[test]
    fn a_consumer_is_due_on_the_running_nodes_of_its_stream() {
        let missing = |node: &str| Some(Shortfall::MissingOn(node.to_owned()));
        for (running, members, holders, expected) in [
            ("abc", "abc", "abc", None),
            ("abc", "abc", "ab", missing("c")),
            ("abc", "abc", "c", missing("a")),
            ("abc", "a", "a", missing("b")),
            ("ab", "abc", "ab", None),
            ("ab", "cab", "ab", Some(Shortfall::NoLeader)),
            ("a", "cab", "a", None),
            ("abcd", "abcd", "abcd", Some(Shortfall::Moving)),
        ] {
            let state = ClusterState {
                peers: 3,
                servers: running.chars().map(String::from).collect(),
                replicas: [
                    replicas(None, "abc", running),
                    replicas(Some("C"), members, holders),
                ]
                .concat(),
                ..ClusterState::default()
            };
            let found = state.shortfalls().pop().map(|(_, shortfall)| shortfall);
            assert_eq!(found, expected, "{running} {members} {holders}");
            assert_eq!(state.has_every_quorum(), running.len() > 1);
        }
    }
}

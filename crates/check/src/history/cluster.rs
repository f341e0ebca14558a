//! What each server reports of its health and its replicas, and what follows from all reports together.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

/// The reports of the servers that run, and that no partition isolates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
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
#[doc(hidden)]
pub struct GroupName {
    pub stream: String,
    pub consumer: Option<String>,
}

/// A replica, and the Raft group as its server sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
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
#[doc(hidden)]
pub enum Shortfall {
    MissingOn(String),
    NoLeader,
    LagsOn(String),
    Moving,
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

/// A follower can have an outdated list, so that of a leader takes precedence.
fn members_of(replicas: &[&ReplicaReport]) -> BTreeSet<String> {
    let has_leader = replicas.iter().any(|replica| replica.leads());
    let witnesses = replicas
        .iter()
        .filter(|replica| replica.leads() || !has_leader);
    witnesses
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

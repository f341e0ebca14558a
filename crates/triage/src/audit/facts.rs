//! The collected state of an account.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::unchecked::Unchecked;
use super::upstreams::Upstream;
use lifeboat_client::internal::{ConsumerInfo, PeerInfo, ReplicaState, StreamInfo};
use lifeboat_engine::internal::losses::{Backups, RunningStream};
use lifeboat_engine::internal::survey::{
    Agreement, Replica, ReplicaComparison, align_expiry, is_fork,
};
use lifeboat_model::internal::RemovalRules;

/// The collected state of an account.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// The selected streams, ordered by name.
    pub streams: Vec<StreamFacts>,
    /// The longest time until acknowledged messages are on the disk of each server, or `None` if it syncs them first.
    /// Unknown without the system account.
    pub sync_delays: Option<BTreeMap<String, Option<Duration>>>,
    /// The backups that were found. `None` if there was no search.
    pub backups: Option<Backups>,
    /// The checks that were not made.
    pub unchecked: Vec<Unchecked>,
}

/// The collected state of a stream.
#[derive(Debug, Clone, Default)]
pub struct StreamFacts {
    /// The name of the stream.
    pub name: String,
    /// The configuration and state, as reported by the leader. `None` without a response.
    pub info: Option<StreamInfo>,
    /// Why there was no response.
    pub no_response_reason: String,
    /// The nodes of a stream without cluster information: its peers if all of them are offline, or the standalone
    /// server.
    pub nodes: Vec<String>,
    /// The durable consumers.
    pub consumers: Vec<ConsumerInfo>,
    /// The names of the consumers that do not respond.
    pub unresponsive_consumers: Vec<String>,
    /// The state of each replica as reported by its server, by server name.
    pub replica_states: BTreeMap<String, ReplicaState>,
    /// The comparison of the followers' replicas with the leader's.
    pub comparison: ReplicaComparison,
    /// The streams that this one copies, without those that were deleted.
    pub upstreams: Vec<Upstream>,
}

impl Facts {
    /// Records a check that was not requested.
    pub fn skip_check(&mut self, what: impl Into<String>) {
        self.unchecked.push(Unchecked::skipped(what));
    }

    /// Records that the backups were not compared with the limits of a target.
    pub fn skip_storage_limits(&mut self) {
        let what =
            "whether the backups fit into the storage limits; a restore with --dry-run checks that";
        self.unchecked.push(Unchecked::skipped(what));
    }

    /// Records a check that got no response.
    pub fn check_unanswered(&mut self, what: impl Into<String>) {
        self.unchecked.push(Unchecked::unanswered(what));
    }
}

impl StreamFacts {
    pub(super) fn running(&self) -> RunningStream<'_> {
        RunningStream {
            name: &self.name,
            info: self.info.as_ref(),
            consumers: &self.consumers,
            unresponsive_consumers: &self.unresponsive_consumers,
        }
    }

    /// Returns the configured number of replicas. `None` without a response.
    pub fn replicas(&self) -> Option<u64> {
        Some(self.info.as_ref()?.settings().replicas())
    }

    /// Whether the stream uses memory storage.
    pub fn is_in_memory(&self) -> bool {
        let info = self.info.as_ref();
        info.is_some_and(|info| info.settings().is_in_memory())
    }

    /// Whether the stream responds and has no Raft group.
    pub(super) fn is_standalone(&self) -> bool {
        let info = self.info.as_ref();
        info.is_some_and(|info| info.cluster.is_none())
    }

    /// Returns the region of the replicas: the cluster that has all of them.
    pub fn region(&self) -> Option<&str> {
        let group = self.info.as_ref()?.cluster.as_ref()?;
        group.name.as_deref()
    }

    /// Returns the leader's node.
    pub fn leader(&self) -> Option<&str> {
        self.info.as_ref()?.leader()
    }

    /// Returns the leader's node or, without a leader, the only known node of the stream.
    pub fn node(&self) -> Option<&str> {
        let only = match &self.nodes[..] {
            [only] => Some(only.as_str()),
            _ => None,
        };
        self.leader().or(only)
    }

    /// Returns the followers.
    pub fn followers(&self) -> &[PeerInfo] {
        let group = self.info.as_ref().and_then(|info| info.cluster.as_ref());
        group.map_or(&[], |group| &group.replicas)
    }

    /// Returns the known nodes of the stream, sorted by name.
    pub fn holders(&self) -> Vec<&str> {
        let followers = self.followers().iter().map(|peer| peer.name.as_str());
        let mut holders: Vec<_> = self.leader().into_iter().chain(followers).collect();
        if holders.is_empty() {
            let known = self.nodes.iter().chain(self.replica_states.keys());
            holders = known.map(String::as_str).collect();
        }
        holders.sort_unstable();
        holders.dedup();
        holders
    }

    /// Returns the followers that are online but not up to date, as reported by their leader.
    pub fn behind(&self) -> impl Iterator<Item = &PeerInfo> {
        let followers = self.followers().iter();
        followers.filter(|peer| !peer.offline && (!peer.current || peer.lag > 0))
    }

    /// Whether its leader has fewer followers than configured.
    pub(super) fn lacks_replicas(&self) -> bool {
        let peers = self.followers().len() as u64 + 1;
        self.leader().is_some() && Some(peers) < self.replicas()
    }

    /// Returns the followers that are not just a moment behind: they have never responded, or lack half of the stream's history.
    pub(super) fn rebuilding(&self) -> impl Iterator<Item = &PeerInfo> {
        let last = self.info.as_ref().map_or(0, |info| info.state.last_seq);
        self.behind().filter(move |peer| {
            let state = self.replica_states.get(&peer.name);
            let lacking = state.map_or(peer.lag, |state| last.saturating_sub(state.last_seq));
            !peer.current && (peer.last_seen().is_none() || lacking > last / 2)
        })
    }

    /// Returns the consumers whose position is beyond the end of the stream, with that position.
    pub(crate) fn consumers_ahead(&self) -> impl Iterator<Item = (&ConsumerInfo, u64)> {
        let info = self.info.as_ref().filter(|info| info.is_from_leader());
        let last = info.map_or(u64::MAX, |info| info.state.last_seq);
        self.consumers.iter().filter_map(move |consumer| {
            let position = consumer.delivered.stream.max(consumer.ack_floor.stream);
            let start = consumer.config.get("opt_start_seq");
            // A consumer may be configured to start at a future sequence.
            let is_waiting = start.and_then(serde_json::Value::as_u64) > Some(position);
            (position > last && !is_waiting).then_some((consumer, position))
        })
    }

    /// Whether another request may give a different result: a replica is joining or catching up, replicas differ because they
    /// were not counted at the same moment, or a consumer reads from a replica that is ahead of the leader. A server
    /// that does not respond cannot catch up.
    pub(super) fn is_unsettled(&self, responding: Option<&BTreeSet<String>>) -> bool {
        let mut behind = self.behind();
        behind.any(|peer| responding.is_none_or(|names| names.contains(&peer.name)))
            || self.lacks_replicas()
            || self.comparison.nodes(Agreement::Unequal).next().is_some()
            || (!self.followers().is_empty() && self.consumers_ahead().next().is_some())
    }

    /// Records and compares what the responding servers have of this stream. A follower whose server responds without it has
    /// an empty replica.
    pub(super) fn record_replicas<'a>(
        &mut self,
        responses: impl IntoIterator<Item = (&'a String, Option<Replica>)>,
    ) {
        let followers: Vec<_> = self
            .followers()
            .iter()
            .map(|peer| peer.name.clone())
            .collect();
        let mut replicas = BTreeMap::new();
        for (node, replica) in responses {
            if replica.is_some() || followers.contains(node) {
                replicas.insert(node.clone(), replica.unwrap_or_default());
            }
        }
        self.replica_states = replicas
            .iter()
            .map(|(node, replica)| (node.clone(), replica.state))
            .collect();
        let Some((leader, led)) = self
            .leader()
            .and_then(|leader| replicas.get_key_value(leader))
        else {
            return;
        };
        let rules = self
            .info
            .as_ref()
            .map(|info| RemovalRules::of(&info.config))
            .unwrap_or_default();
        let aligned = replicas
            .iter()
            .map(|(node, replica)| (node.clone(), align_expiry(&rules, *replica, *led).state));
        self.comparison.add(leader, &followers, &aligned.collect());
        let forks = replicas
            .iter()
            .filter(|(node, replica)| followers.contains(node) && is_fork(**replica, *led));
        self.comparison
            .set_forks(forks.map(|(node, _)| node.clone()).collect());
    }
}

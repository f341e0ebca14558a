//! What the planner knows: the state of each server, and what each stream needs.

use std::collections::BTreeMap;

use lifeboat_engine::internal::copies::StreamKey;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerState {
    Working,
    /// It responds, but has no log of the meta group, so its vote does not count.
    Empty,
    /// It responds, but is at its storage limit or can't write.
    Full,
    JetstreamOff,
    /// It runs, but is too slow or cut off.
    Slow,
    /// It may be stopped or lost. Only the user knows.
    Silent,
    Lost,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MetaState {
    /// A standalone server counts as led.
    Led,
    /// It has the votes for an election.
    Leaderless,
    NoQuorum,
}

/// The Raft group of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GroupState {
    Complete,
    Reduced,
    /// The remaining replicas can't elect a leader.
    NoQuorum,
}

/// Why a stream is thought to have lost messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Basis {
    /// Servers or the user state it: the stream is absent or empty, or does not start.
    Fact,
    /// It is inferred from counts and histories.
    Suspicion,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need {
    /// Nothing but the repair of its servers and its account.
    Nothing,
    /// It has no leader or does not advance. That passes, or else a restart can help.
    Time,
    /// A server reports an error that only a restart ends.
    Restart,
    Restore(Basis),
    Salvage(Basis),
    /// It is gone, and no backup has it.
    Backup,
    /// It lacks messages of a backup, and has so many others that the loss can be intended.
    Choice,
    /// Its consumers are gone, or behind their positions in a backup.
    Positions,
    /// Its consumers have repeated their work, which no step undoes.
    Acceptance,
    /// A server can't start its replica, and the others are sound.
    NewReplica,
    /// It has reached a limit of its own, and rejects messages.
    Room,
    /// Its line says what is odd.
    Attention,
}

#[derive(Debug, Clone)]
pub(crate) struct StreamState {
    pub(crate) need: Need,
    /// The servers to restart or to salvage for that need.
    pub(crate) nodes: Vec<String>,
    /// The responding servers whose replicas have had a message.
    pub(crate) holders: Vec<String>,
    pub(crate) is_in_memory: bool,
    pub(crate) group: GroupState,
    /// Whether a responding server has the only replica of one of its consumers.
    pub(crate) has_single_consumer: bool,
    /// Whether too few servers meet its placement.
    pub(crate) lacks_servers: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Outage {
    pub(crate) servers: BTreeMap<String, ServerState>,
    pub(crate) meta: MetaState,
    /// Whether the servers can lower a quorum, as they do from 2.15 on.
    pub(crate) can_lower_quorums: bool,
    /// Whether responding servers seem to have started empty, so that they could overwrite a server that returns.
    pub(crate) may_overwrite: bool,
    /// Whether no server responds in a cluster to which the others have a gateway.
    pub(crate) has_silent_region: bool,
    /// The responding servers that are not up to date with the meta group.
    pub(crate) stragglers: Vec<String>,
    /// Whether the servers can't start the streams of an account, so that they do not show what is lost.
    pub(crate) has_unusable_account: bool,
    /// The servers that start those streams only when they restart.
    pub(crate) detached_servers: Vec<String>,
    /// The ids of the accounts that have reached a storage limit.
    pub(crate) full_accounts: Vec<String>,
    pub(crate) streams: BTreeMap<StreamKey, StreamState>,
}

impl Outage {
    pub(crate) fn servers_in(&self, states: &[ServerState]) -> Vec<String> {
        let matching = self
            .servers
            .iter()
            .filter(|(_, state)| states.contains(state));
        matching.map(|(node, _)| node.clone()).collect()
    }

    pub(crate) fn has_server(&self, states: &[ServerState]) -> bool {
        self.servers.values().any(|state| states.contains(state))
    }

    pub(crate) fn streams_where(&self, matches: impl Fn(&StreamState) -> bool) -> Vec<StreamKey> {
        let matching = self.streams.iter().filter(|(_, stream)| matches(stream));
        matching.map(|(key, _)| key.clone()).collect()
    }

    pub(crate) fn streams_needing(&self, needs: &[Need]) -> Vec<StreamKey> {
        self.streams_where(|stream| needs.contains(&stream.need))
    }
}

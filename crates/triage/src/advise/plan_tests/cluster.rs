//! A cluster without servers. It rejects what real servers reject, and loses whatever they can lose.

use std::collections::BTreeSet;

use super::parts::{Content, Fate, Stream};
use crate::advise::measure::Measure;
use crate::outage::{Basis, GroupState, MetaState, Need, Outage, ServerState, StreamState};
use lifeboat_engine::internal::copies::StreamKey;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Cluster {
    fates: Vec<Fate>,
    streams: Vec<Stream>,
    pub(super) can_lower_quorums: bool,
    pub(super) has_single_consumers: bool,
    is_quorum_lowered: bool,
    region_size: usize,
}

fn index(name: &str) -> usize {
    name.parse().unwrap()
}

impl Cluster {
    /// Each server, and any three servers of a region, have a stream in files and a stream in memory.
    pub(super) fn new(regions: &[&[Fate]], has_backup: bool) -> Self {
        let fates = regions.concat();
        let size = regions[0].len();
        let mut streams = Vec::new();
        for first in (0..fates.len()).step_by(size) {
            for set in (0..1_u32 << size).filter(|set| matches!(set.count_ones(), 1 | 3)) {
                let peers: Vec<_> = (0..size)
                    .filter(|bit| set >> bit & 1 == 1)
                    .map(|bit| first + bit)
                    .collect();
                for is_in_memory in [false, true] {
                    let keeps = |peer: &usize| {
                        matches!(fates[*peer], Fate::Working | Fate::Full | Fate::Slow)
                            || (fates[*peer] == Fate::Stopped && !is_in_memory)
                    };
                    let holders: Vec<_> = peers.iter().copied().filter(keeps).collect();
                    streams.push(Stream {
                        content: if holders.is_empty() {
                            Content::Nothing
                        } else {
                            Content::All
                        },
                        saved: if has_backup {
                            Content::UpToBackup
                        } else {
                            Content::Nothing
                        },
                        has_position: keeps(&peers[0]),
                        peers: peers.clone(),
                        is_in_memory,
                        holders,
                        is_given_up: false,
                    });
                }
            }
        }
        let mut cluster = Self {
            fates,
            streams,
            can_lower_quorums: false,
            has_single_consumers: false,
            region_size: size,
            is_quorum_lowered: false,
        };
        cluster.catch_up();
        cluster
    }

    pub(super) fn responds(&self) -> bool {
        self.fates.iter().any(|fate| fate.responds())
    }

    fn responding<'a>(&'a self, nodes: &'a [usize]) -> impl Iterator<Item = usize> {
        nodes
            .iter()
            .copied()
            .filter(|node| self.fates[*node].responds())
    }

    fn voters(&self) -> usize {
        self.fates
            .iter()
            .filter(|fate| matches!(fate, Fate::Working | Fate::Full))
            .count()
    }

    fn is_led(&self) -> bool {
        let mut members = self.fates.iter().filter(|fate| **fate != Fate::Removed);
        self.is_quorum_lowered
            || 2 * self.voters() > members.clone().count()
            || members.all(|fate| fate.responds())
    }

    fn lacks_quorum(&self, stream: &Stream) -> bool {
        let holders = self.responding(&stream.holders).count();
        holders > 0 && 2 * holders < stream.peers.len()
    }

    /// Whether most replicas respond without the messages of a stopped one.
    fn has_empty_majority(&self, stream: &Stream) -> bool {
        self.responding(&stream.holders).count() == 0
            && 2 * self.responding(&stream.peers).count() > stream.peers.len()
    }

    fn group_of(&self, stream: &Stream) -> GroupState {
        if self.lacks_quorum(stream) {
            GroupState::NoQuorum
        } else if self.responding(&stream.peers).count() < stream.peers.len() {
            GroupState::Reduced
        } else {
            GroupState::Complete
        }
    }

    fn lacks_servers(&self, stream: &Stream) -> bool {
        let region = self
            .fates
            .chunks(self.region_size)
            .nth(stream.peers[0] / self.region_size)
            .unwrap();
        region.iter().filter(|fate| fate.responds()).count() < stream.peers.len()
    }

    fn has_silent_region(&self) -> bool {
        self.fates
            .chunks(self.region_size)
            .any(|region| !region.iter().any(|fate| fate.responds()))
    }

    fn need_of(stream: &Stream) -> Need {
        if stream.content < stream.saved {
            Need::Restore(Basis::Fact)
        } else if !stream.has_position && stream.saved != Content::Nothing {
            Need::Positions
        } else {
            Need::Nothing
        }
    }

    pub(super) fn works(&self) -> bool {
        self.fates.iter().all(|fate| *fate == Fate::Working)
            && self
                .streams
                .iter()
                .all(|stream| Self::need_of(stream) == Need::Nothing)
    }

    pub(super) fn outage(&self) -> Outage {
        let servers = self.fates.iter().enumerate().filter_map(|(node, fate)| {
            let state = match fate {
                Fate::Working => ServerState::Working,
                Fate::Full => ServerState::Full,
                Fate::Empty => ServerState::Empty,
                Fate::Slow => ServerState::Slow,
                Fate::Stopped | Fate::Lost => ServerState::Silent,
                Fate::Declared => ServerState::Lost,
                Fate::Removed => return None,
            };
            Some((node.to_string(), state))
        });
        let streams = self.streams.iter().enumerate().map(|(name, stream)| {
            let state = StreamState {
                need: Self::need_of(stream),
                nodes: Vec::new(),
                holders: self
                    .responding(&stream.holders)
                    .map(|node| node.to_string())
                    .collect(),
                is_in_memory: stream.is_in_memory,
                group: self.group_of(stream),
                has_single_consumer: self.has_single_consumers
                    && stream.holders.contains(&stream.peers[0]),
                lacks_servers: self.lacks_servers(stream),
            };
            (StreamKey::new("shop", &name.to_string()), state)
        });
        Outage {
            servers: servers.collect(),
            meta: if self.is_led() {
                MetaState::Led
            } else {
                MetaState::NoQuorum
            },
            can_lower_quorums: self.can_lower_quorums,
            may_overwrite: self
                .streams
                .iter()
                .any(|stream| self.has_empty_majority(stream)),
            has_silent_region: self.has_silent_region(),
            stragglers: Vec::new(),
            has_unusable_account: false,
            detached_servers: Vec::new(),
            full_accounts: Vec::new(),
            streams: streams.collect(),
        }
    }

    pub(super) fn follow(&mut self, measures: &[Measure]) {
        let mut copies = BTreeSet::new();
        for measure in measures {
            match measure {
                Measure::Check(node) | Measure::CheckDisk(node)
                    if self.fates[index(node)] == Fate::Lost =>
                {
                    return self.change_all(Fate::Lost, Fate::Declared);
                }
                Measure::Check(node) | Measure::Start(node) => self.start(index(node)),
                Measure::Copy(node) => drop(copies.insert(index(node))),
                Measure::SaveDisks(_) => self
                    .streams
                    .iter_mut()
                    .for_each(|stream| stream.salvage(&copies)),
                Measure::SaveReplicas(keys) => self.change(keys, |stream| stream.salvage(&copies)),
                Measure::BackUp(keys) => {
                    assert!(self.is_led(), "no backup without a meta leader: {self:?}");
                    self.change(keys, |stream| stream.saved = stream.content);
                }
                Measure::WarnOfMemory(keys) => {
                    self.change(keys, |stream| stream.is_given_up = stream.is_in_memory)
                }
                Measure::LowerQuorum => {
                    self.is_quorum_lowered = self.can_lower_quorums && self.voters() > 0
                }
                Measure::Remove(node) => self.give_up(index(node), Fate::Removed),
                Measure::Replace(node) => self.give_up(index(node), Fate::Empty),
                Measure::AddServers => self.change_all(Fate::Removed, Fate::Working),
                Measure::Restart(node) => self.restart(index(node)),
                Measure::Repair(keys) => {
                    assert!(
                        self.fates.iter().all(|fate| *fate == Fate::Working),
                        "a restore fails: {self:?}"
                    );
                    self.change(keys, Stream::repair);
                }
                Measure::Decide { remedy, .. } => return self.follow(remedy),
                Measure::CheckDisk(_)
                | Measure::Fence(_)
                | Measure::MakeRoom(_)
                | Measure::StopClients(_)
                | Measure::UpdateJwts => {}
                Measure::Stop(_)
                | Measure::Rebuild
                | Measure::Salvage(_)
                | Measure::RestoreSalvages
                | Measure::RaiseAccountLimits
                | Measure::RaiseStreamLimits(_)
                | Measure::RepairAccounts
                | Measure::FindBackups(_)
                | Measure::MoveReplica(..)
                | Measure::FindStreams
                | Measure::FollowLines(_) => {
                    panic!("{measure:?} is needless for {self:?}")
                }
            }
            self.catch_up();
        }
    }

    fn change(&mut self, keys: &[StreamKey], change: impl Fn(&mut Stream)) {
        keys.iter()
            .for_each(|key| change(&mut self.streams[index(&key.name)]));
    }

    fn change_all(&mut self, from: Fate, to: Fate) {
        self.fates
            .iter_mut()
            .filter(|fate| **fate == from)
            .for_each(|fate| *fate = to);
    }

    fn empty_streams(&mut self, is_emptied: impl Fn(&Self, &Stream) -> bool) {
        for position in 0..self.streams.len() {
            if is_emptied(self, &self.streams[position]) {
                self.streams[position].content = Content::Nothing;
                self.streams[position].holders.clear();
            }
        }
    }

    fn start(&mut self, node: usize) {
        if self.fates[node] == Fate::Stopped {
            self.empty_streams(|cluster, stream| {
                stream.holders == [node] && cluster.has_empty_majority(stream)
            });
        }
        self.fates[node] = Fate::Working;
    }

    /// The new replicas outvote a last one.
    fn give_up(&mut self, node: usize, fate: Fate) {
        assert_eq!(self.fates[node], Fate::Declared, "{self:?}");
        if fate == Fate::Removed {
            let is_stuck =
                |stream: &Stream| stream.peers.contains(&node) && self.lacks_quorum(stream);
            let is_reset = |stream: &Stream| {
                self.has_single_consumers
                    && stream.peers.contains(&node)
                    && stream.holders.contains(&stream.peers[0])
            };
            assert!(
                self.can_lower_quorums || !self.streams.iter().any(is_reset),
                "a consumer is reset: {self:?}"
            );
            assert!(
                !self.has_silent_region(),
                "streams stay without servers: {self:?}"
            );
            assert!(self.is_led(), "no removal without a meta leader: {self:?}");
            assert!(
                self.can_lower_quorums || !self.streams.iter().any(is_stuck),
                "a stream stays without a quorum: {self:?}"
            );
        }
        self.empty_streams(|cluster, stream| {
            stream.peers.contains(&node) && cluster.lacks_quorum(stream)
        });
        self.fates[node] = fate;
        // Spare servers take over, which is as good as a new server in the place of each.
        if !self.streams.iter().any(|stream| self.lacks_servers(stream)) {
            self.change_all(Fate::Removed, Fate::Working);
        }
    }

    fn restart(&mut self, node: usize) {
        assert_eq!(
            self.fates[node],
            Fate::Full,
            "a working server restarts: {self:?}"
        );
        self.empty_streams(|_, stream| stream.is_in_memory && stream.holders == [node]);
        self.fates[node] = Fate::Working;
    }

    /// With a meta leader, empty servers join, and streams whose servers all respond repair themselves.
    fn catch_up(&mut self) {
        if !self.is_led() {
            return;
        }
        self.change_all(Fate::Empty, Fate::Working);
        for stream in &mut self.streams {
            if !stream.holders.is_empty()
                && stream.peers.iter().all(|peer| self.fates[*peer].responds())
            {
                stream.holders.clone_from(&stream.peers);
            }
        }
    }

    pub(super) fn assert_has_kept(&self, before: &Self) {
        for (now, earlier) in self.streams.iter().zip(&before.streams) {
            // No server can back up a stream without a quorum.
            let was_unsavable = now.is_given_up && 2 * earlier.holders.len() < earlier.peers.len();
            let expected = if was_unsavable {
                earlier.saved
            } else {
                earlier.saved.max(earlier.content)
            };
            assert_eq!(
                now.content,
                expected.max(now.content),
                "{earlier:?} of {:?}",
                before.fates
            );
        }
    }
}

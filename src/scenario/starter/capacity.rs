//! Finds room for the streams of the first drills. Each replica reserves the `max_bytes` of its stream on its node.

use lifeboat_archive::internal::model::{SizeUnits, parse_size};
use lifeboat_harness::{Cluster, ConfigError, MAX_NODES, ServerConfig};
use serde_json::Value;

use crate::spec::StreamSpec;

/// How many bytes a server can reserve. Servers of drills have no limit unless their configuration sets one.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct StoreLimits {
    disk: Option<u64>,
    memory: Option<u64>,
}

impl StoreLimits {
    pub(crate) fn of(config: ServerConfig) -> Result<Self, ConfigError> {
        // The limits are the same for every account, so none has to be chosen.
        let builder = Cluster::builder().accounts([""; 0]);
        let usage = builder.server_config(config).config_usage()?;
        let limit = |name| {
            let key = ["jetstream", name];
            let number = usage.number(&key).and_then(|bytes| bytes.try_into().ok());
            let bytes = number.or_else(|| parse_size(usage.text(&key)?, SizeUnits::Binary));
            bytes.filter(|bytes| *bytes > 0)
        };
        Ok(Self {
            disk: limit("max_file_store"),
            memory: limit("max_memory_store"),
        })
    }
}

/// The streams of a system, and the limits of its servers.
#[derive(Clone, Copy)]
pub(super) struct Capacity<'a> {
    pub(super) streams: &'a [StreamSpec],
    pub(super) limits: StoreLimits,
}

/// A stream, and the numbers of its nodes.
pub(super) type Placed<'a> = (&'a StreamSpec, Vec<usize>);

fn reserved(stream: &StreamSpec) -> u128 {
    let bytes = stream.config.get("max_bytes").and_then(Value::as_u64);
    bytes.unwrap_or(0).into()
}

/// Whether two streams reserve their bytes in the same store.
fn compete(one: &StreamSpec, other: &StreamSpec) -> bool {
    one.name != other.name && one.in_memory == other.in_memory && reserved(other) > 0
}

impl<'a> Capacity<'a> {
    /// How many bytes other streams can reserve on a node of this one. Not set if it fits everywhere, or nowhere.
    fn room_beside(self, stream: &StreamSpec) -> Option<u128> {
        let limit = match stream.in_memory {
            true => self.limits.memory?,
            false => self.limits.disk?,
        };
        let room = u128::from(limit).checked_sub(reserved(stream))?;
        let others = self.streams.iter().filter(|other| compete(stream, other));
        (reserved(stream) > 0 && others.map(reserved).sum::<u128>() > room).then_some(room)
    }

    /// Whether streams compete for room, so that a drill has to place them, and needs an empty node for replaced replicas.
    pub(super) fn is_tight(self) -> bool {
        self.streams
            .iter()
            .any(|stream| self.room_beside(stream).is_some())
    }

    /// The smallest number of nodes on which all streams find room.
    pub(super) fn nodes(self) -> usize {
        let replicas = self.streams.iter().map(|stream| stream.replicas).max();
        // Two nodes have no quorum without each other, and some drills add two spares.
        let most = MAX_NODES - 2;
        let mut sizes = (replicas.unwrap_or(1)..most).filter(|nodes| *nodes != 2);
        let fitting = sizes.find(|size| {
            let placed = self.place(Vec::new(), *size);
            placed.iter().all(|(stream, nodes)| {
                nodes
                    .iter()
                    .all(|node| self.has_room(stream, *node, &placed))
            })
        });
        fitting.unwrap_or(most)
    }

    fn has_room(self, stream: &StreamSpec, node: usize, placed: &[Placed<'_>]) -> bool {
        let rivals = placed
            .iter()
            .filter(|(other, nodes)| nodes.contains(&node) && compete(stream, other));
        let taken: u128 = rivals.map(|(other, _)| reserved(other)).sum();
        self.room_beside(stream).is_none_or(|room| taken <= room)
    }

    /// Places each stream on the first of its candidates that have room. The other streams that compete for room get any
    /// of `nodes`, because the servers could otherwise fill a chosen node with them.
    pub(super) fn place(self, mut candidates: Vec<Placed<'a>>, nodes: usize) -> Vec<Placed<'a>> {
        for stream in self.streams {
            let is_listed = candidates.iter().any(|(one, _)| one.name == stream.name);
            if !is_listed && self.room_beside(stream).is_some() {
                candidates.push((stream, (1..=nodes).rev().collect()));
            }
        }
        if self.is_tight() {
            // Small streams fit into the gaps of large ones.
            candidates
                .sort_by_key(|(stream, _)| std::cmp::Reverse((stream.replicas, reserved(stream))));
        }
        let mut placed: Vec<Placed<'_>> = Vec::new();
        for (stream, mut nodes) in candidates {
            nodes.sort_by_key(|node| !self.has_room(stream, *node, &placed));
            nodes.truncate(stream.replicas);
            placed.push((stream, nodes));
        }
        placed
    }
}

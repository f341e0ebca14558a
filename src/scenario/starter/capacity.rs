//! Finds room for the streams of the first drills. Each replica reserves the `max_bytes` of its stream on its node.

use lifeboat_archive::model::{SizeUnits, parse_size};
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
    #[doc(hidden)]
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

    /// The number of nodes on which every stream finds room, wherever the others are. A tighter packing would not last,
    /// because the servers choose the nodes of restored streams and of replaced replicas.
    pub(super) fn nodes(self) -> usize {
        let needed = self.streams.iter().map(|stream| {
            let Some(room) = self.room_beside(stream) else {
                return stream.replicas;
            };
            let others = self.streams.iter().filter(|other| compete(stream, other));
            // A replica fills at most one node.
            let bytes = others.map(|other| reserved(other).min(room + 1) * other.replicas as u128);
            let full_nodes = usize::try_from(bytes.sum::<u128>() / (room + 1));
            full_nodes.map_or(MAX_NODES, |full| full + stream.replicas)
        });
        // Two nodes have no quorum without each other, and some drills add a spare.
        match needed.max().unwrap_or(1) {
            2 => 3,
            nodes => nodes.min(MAX_NODES - 1),
        }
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
        let mut placed: Vec<Placed<'_>> = Vec::new();
        for (stream, mut nodes) in candidates {
            let room = self.room_beside(stream).unwrap_or(u128::MAX);
            let is_full = |node: &usize| {
                let there = placed.iter().filter(|(_, nodes)| nodes.contains(node));
                let there = there.filter(|(other, _)| compete(stream, other));
                there.map(|(other, _)| reserved(other)).sum::<u128>() > room
            };
            nodes.sort_by_key(is_full);
            nodes.truncate(stream.replicas);
            placed.push((stream, nodes));
        }
        placed
    }
}

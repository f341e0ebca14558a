//! Finds room for the streams of the first drills. Each replica reserves the `max_bytes` of its stream on its node.

use std::collections::{HashMap, HashSet};

use lifeboat_harness::{Cluster, ConfigError, MAX_NODES, ServerConfig};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{SizeUnits, parse_size};

use lifeboat_spec::internal::StreamSpec;

/// How many bytes a server can reserve. Servers of drills have no limit unless their configuration sets one.
#[derive(Debug, Clone, Copy, Default)]
pub struct StoreLimits {
    disk: Option<u64>,
    memory: Option<u64>,
}

impl StoreLimits {
    pub fn of(config: ServerConfig) -> Result<Self, ConfigError> {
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
    streams: &'a [StreamSpec],
    limits: StoreLimits,
    total: Reservations,
}

/// The bytes that streams reserve in each store.
#[derive(Clone, Copy, Default)]
struct Reservations {
    disk: u128,
    memory: u128,
}

impl Reservations {
    fn add(&mut self, stream: &StreamSpec) {
        match stream.in_memory {
            true => self.memory += reserved(stream),
            false => self.disk += reserved(stream),
        }
    }

    fn in_store_of(self, stream: &StreamSpec) -> u128 {
        if stream.in_memory {
            self.memory
        } else {
            self.disk
        }
    }
}

/// A stream, and the numbers of its nodes.
pub(super) type Placed<'a> = (&'a StreamSpec, Vec<usize>);

fn reserved(stream: &StreamSpec) -> u128 {
    let bytes = StreamConfig::of(&stream.config).max_bytes();
    bytes.unwrap_or(0).into()
}

impl<'a> Capacity<'a> {
    pub(super) fn new(streams: &'a [StreamSpec], limits: StoreLimits) -> Self {
        let mut total = Reservations::default();
        streams.iter().for_each(|stream| total.add(stream));
        Self {
            streams,
            limits,
            total,
        }
    }

    /// How many bytes other streams can reserve on a node of this one. Not set if it fits everywhere, or nowhere.
    fn room_beside(self, stream: &StreamSpec) -> Option<u128> {
        let limit = match stream.in_memory {
            true => self.limits.memory?,
            false => self.limits.disk?,
        };
        let room = u128::from(limit).checked_sub(reserved(stream))?;
        let others = self.total.in_store_of(stream) - reserved(stream);
        (reserved(stream) > 0 && others > room).then_some(room)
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
        let fitting = sizes.find(|size| self.try_place(Vec::new(), *size).1);
        fitting.unwrap_or(most)
    }

    /// Places each stream on the first of its candidates that have room. The other streams that compete for room get any
    /// of `nodes`, because the servers could otherwise fill a chosen node with them.
    pub(super) fn place(self, candidates: Vec<Placed<'a>>, nodes: usize) -> Vec<Placed<'a>> {
        self.try_place(candidates, nodes).0
    }

    /// Also returns whether all streams have room.
    fn try_place(self, mut candidates: Vec<Placed<'a>>, nodes: usize) -> (Vec<Placed<'a>>, bool) {
        let listed: HashSet<_> = candidates.iter().map(|(stream, _)| &stream.name).collect();
        for stream in self.streams {
            if !listed.contains(&stream.name) && self.room_beside(stream).is_some() {
                candidates.push((stream, (1..=nodes).rev().collect()));
            }
        }
        if self.is_tight() {
            // Small streams fit into the gaps of large ones.
            candidates
                .sort_by_key(|(stream, _)| std::cmp::Reverse((stream.replicas, reserved(stream))));
        }
        let mut taken = HashMap::<usize, Reservations>::new();
        let mut all_fit = true;
        for (stream, nodes) in &mut candidates {
            let room = self.room_beside(stream);
            let is_full = |node: &usize| {
                let reservations = taken.get(node).copied().unwrap_or_default();
                room.is_some_and(|room| reservations.in_store_of(stream) > room)
            };
            nodes.sort_by_key(is_full);
            nodes.truncate(stream.replicas);
            all_fit &= !nodes.iter().any(is_full);
            for node in nodes {
                taken.entry(*node).or_default().add(stream);
            }
        }
        (candidates, all_fit)
    }
}

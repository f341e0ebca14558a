//! Finds the servers on which a cluster could put a further replica of a stream (`selectPeerGroup` in
//! `jetstream_cluster.go`).

use std::collections::BTreeSet;
use std::fmt;

use serde::Deserialize as _;
use serde_json::Value;

use super::roll_call::RollCall;
use super::server::Server;
use super::streams::SeenStream;
use lifeboat_model::internal::config::StreamConfig;

/// The tag of servers that get no streams.
const NO_STREAMS: &str = "!jetstream";

/// What a stream requires of its servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Placement {
    pub cluster: Option<String>,
    pub tags: Vec<String>,
    pub replicas: usize,
    is_in_memory: bool,
    bytes: u64,
}

impl Placement {
    pub fn new(config: &Value, bytes: u64) -> Self {
        let settings = StreamConfig::of(config);
        let placement = &config["placement"];
        Self {
            cluster: placement["cluster"]
                .as_str()
                .filter(|name| !name.is_empty())
                .map(str::to_owned),
            tags: Vec::deserialize(&placement["tags"]).unwrap_or_default(),
            replicas: usize::try_from(settings.replicas()).unwrap_or(usize::MAX),
            is_in_memory: settings.is_in_memory(),
            bytes: bytes.max(settings.max_bytes().unwrap_or(0)),
        }
    }

    /// The replicas of a stream stay in its cluster.
    pub fn of(stream: &SeenStream) -> Self {
        let info = &stream.info;
        Self {
            cluster: info.cluster.as_ref().and_then(|group| group.name.clone()),
            ..Self::new(&info.config, info.state.bytes)
        }
    }

    /// Returns servers that can all get a replica beside the `peers` that respond, of which one can be `lost`.
    pub fn spares<'a>(
        &self,
        call: &'a RollCall,
        peers: &BTreeSet<String>,
        lost: Option<&String>,
    ) -> Vec<&'a str> {
        let staying = peers
            .iter()
            .filter(|peer| Some(*peer) != lost)
            .filter_map(|peer| call.server(peer));
        let mut zones = BTreeSet::from_iter(staying.filter_map(|one| self.zone(one)));
        let spares = call.servers.values().filter(|server| {
            (call.members.is_empty() || call.is_member(&server.name))
                && !peers.contains(&server.name)
                && self.admits(server)
                && self.zone(server).is_some_and(|zone| zones.insert(zone))
        });
        spares.map(|server| server.name.as_str()).collect()
    }

    /// Whether a new server for this placement also meets another.
    pub fn implies(&self, other: &Self) -> bool {
        let has_cluster =
            self.cluster.is_none() || other.cluster.is_none() || self.cluster == other.cluster;
        has_cluster && other.tags.iter().all(|tag| self.tags.contains(tag))
    }

    fn admits(&self, server: &Server) -> bool {
        let has = |tag: &str| server.tags.iter().any(|own| own.eq_ignore_ascii_case(tag));
        let meets = |tag: &String| {
            tag.strip_prefix('!')
                .map_or_else(|| has(tag), |tag| !has(tag))
        };
        let [used, reserved, limit] = server.usage(if self.is_in_memory {
            "memory"
        } else {
            "storage"
        });
        self.cluster
            .as_ref()
            .is_none_or(|name| *name == server.cluster)
            && !has(NO_STREAMS)
            && !server.has_too_many_assets()
            && self.tags.iter().all(meets)
            && limit.saturating_sub(used.max(reserved)) >= self.bytes
    }

    /// Returns what no two replicas share: the server's `unique_tag`, or else its name.
    fn zone<'a>(&self, server: &'a Server) -> Option<&'a str> {
        let prefix = server.setting("unique_tag");
        let is_unique = |tag: &&String| tag.to_lowercase().starts_with(prefix);
        match prefix.is_empty() || self.tags.iter().any(|tag| is_unique(&tag)) {
            true => Some(&server.name),
            false => server.tags.iter().find(is_unique).map(String::as_str),
        }
    }
}

impl fmt::Display for Placement {
    /// Describes a suitable server.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("server")?;
        if let Some(cluster) = &self.cluster {
            write!(f, " in cluster {cluster}")?;
        }
        if !self.tags.is_empty() {
            write!(f, " with the tags {}", self.tags.join(", "))?;
        }
        Ok(())
    }
}

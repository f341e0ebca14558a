//! Finds out which servers of a JetStream domain respond, and which members of its meta group do not.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize as _, Serialize};
use serde_json::json;

use super::room::Room;
use super::server::Server;
use lifeboat_archive::internal::offline::short_hash;
use lifeboat_client::internal::{
    Broadcast, Connection, PeerInfo, RequestError, Result, SERVER_PING_JSZ,
};
use lifeboat_model::internal::config::Storage;
use lifeboat_model::internal::{Origin, count};

/// The wait for servers outside of the meta group, after its members have responded.
const LINGER: Duration = Duration::from_millis(50);
/// A leader hears from its followers every second.
const HEARD_WITHIN: Duration = Duration::from_millis(1500);

/// The members of a Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Quorum {
    /// The number of members.
    pub members: usize,
    /// How many of them respond.
    pub responding: usize,
    /// How many it needs.
    pub needed: usize,
    /// How many more can fail. Not set if the quorum is lost.
    pub survives: Option<usize>,
}

impl Quorum {
    pub fn new(members: usize, responding: usize) -> Self {
        let needed = members / 2 + 1;
        Self {
            members,
            responding,
            needed,
            survives: responding.checked_sub(needed),
        }
    }

    /// Says how many failures the group survives, such as `survives 1 further failure`.
    pub fn margin(self) -> String {
        match self.survives {
            None => String::from("has no quorum"),
            Some(0) => String::from("survives no further failure"),
            Some(failures) => format!("survives {}", count(failures as u64, "further failure")),
        }
    }
}

/// A member of the meta group.
#[derive(Debug, Clone)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// The name, or the id if no server has seen it since its own start.
    pub name: String,
    pub id: String,
    /// Whether the meta leader has just heard from it.
    pub is_heard: bool,
}

/// Returns the name of a peer, or its id if the server does not know the name.
pub(super) fn peer_name(reported: &str) -> String {
    let id = reported
        .split_once("(peerID: ")
        .and_then(|(_, rest)| rest.strip_suffix(')'));
    id.unwrap_or(reported).to_owned()
}

/// Compares names or ids of nodes. An id is the hash of the name.
pub fn is_same_node(one: &str, other: &str) -> bool {
    one == other || short_hash(one) == other || one == short_hash(other)
}

/// The servers of a system at one moment.
#[derive(Debug, Clone, Default)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct RollCall {
    pub domain: String,
    /// The servers that respond and run JetStream, by name.
    pub servers: BTreeMap<String, Server>,
    /// The servers that respond without JetStream.
    pub without_jetstream: BTreeSet<String>,
    /// The other domains that share the system account.
    pub(crate) other_domains: BTreeSet<String>,
    pub meta_leader: Option<String>,
    /// A standalone server has none.
    pub members: Vec<Member>,
    meta_size: usize,
}

impl RollCall {
    /// Asks all servers. It does not wait again for those that were silent in an `earlier` call.
    pub async fn take(
        system: &Connection,
        earlier: Option<&Self>,
        within: Duration,
    ) -> Result<Self> {
        let invalid = RequestError::unreadable(SERVER_PING_JSZ);
        let indirect = "connect directly to a server of the cluster with JetStream, without a domain or a prefix";
        let domain = system.own_domain().ok_or_else(|| invalid(indirect))?;
        // Servers before 2.11 do not sort the first page, so there is only one.
        let body = json!({ "accounts": true, "limit": i32::MAX });
        let request = Broadcast {
            linger: LINGER,
            ..Broadcast::new(SERVER_PING_JSZ, &body, within)
        };
        let is_complete = |servers: &[Server]| {
            let has = |name: &String| servers.iter().any(|one| one.name == *name);
            match earlier {
                Some(earlier) => earlier.servers.keys().all(has),
                None => Self::of(&domain, servers).is_complete(),
            }
        };
        let servers = system.gather(request, Server::parse, is_complete).await?;
        let mut call = Self::of(&domain, &servers);
        // Large responses would close the link to a leaf node.
        let (own, cluster) = (system.ids().0, system.cluster_name());
        let is_near = |one: &Server| one.id == own || Some(&one.cluster) == cluster.as_ref();
        if servers.is_empty() {
            return Err(RequestError::timed_out(SERVER_PING_JSZ, within));
        } else if call.servers.is_empty() {
            return Err(invalid(
                "no server runs JetStream; a server turns it off when its disk is full or fails, so read the logs",
            ));
        } else if !call.servers.values().any(is_near) {
            return Err(invalid(indirect));
        }
        if call.members.len() < call.meta_size {
            call.add_raft_peers(system, within).await;
        }
        Ok(call)
    }

    fn of(domain: &str, responses: &[Server]) -> Self {
        let mut call = Self {
            domain: domain.to_owned(),
            ..Self::default()
        };
        for server in responses {
            if !server.has_jetstream() {
                call.without_jetstream.insert(server.name.clone());
            } else if server.domain == domain {
                call.servers.insert(server.name.clone(), server.clone());
            } else {
                call.other_domains.insert(server.domain.clone());
            }
        }
        let servers = call.servers.values().filter(|one| one.meta().is_object());
        let followers = |leader: &&Server| {
            servers
                .clone()
                .filter(|one| one.meta()["leader"] == *leader.name)
                .count()
        };
        let leader = servers
            .clone()
            .filter(|one| one.meta()["leader"] == *one.name)
            .max_by_key(followers);
        call.meta_leader = leader.map(|one| one.name.clone());
        // Only the leader knows for certain which members were removed.
        for server in servers.filter(|one| leader.is_none_or(|leader| leader.name == one.name)) {
            call.meta_size = call
                .meta_size
                .max(usize::deserialize(&server.meta()["cluster_size"]).unwrap_or(0));
            add_member(
                &mut call.members,
                &short_hash(&server.name),
                &server.name,
                true,
            );
            for peer in server.meta()["replicas"].as_array().into_iter().flatten() {
                let info = PeerInfo::deserialize(peer).unwrap_or_default();
                let is_heard = leader.is_some()
                    && !info.offline
                    && info.active > 0
                    && info.last_seen() < Some(HEARD_WITHIN);
                add_member(
                    &mut call.members,
                    peer["peer"].as_str().unwrap_or_default(),
                    &peer_name(&info.name),
                    is_heard,
                );
            }
        }
        call
    }

    /// Before 2.15, only the leader names the members in its `JSZ`.
    async fn add_raft_peers(&mut self, system: &Connection, within: Duration) {
        let body = json!({ "group": "_meta_" });
        let requests = Vec::from_iter(
            self.servers
                .values()
                .map(|one| system.ask_server(&one.id, "RAFTZ", &body, within)),
        );
        for accounts in futures_util::future::join_all(requests)
            .await
            .iter()
            .flatten()
        {
            let groups = accounts.as_object().into_iter().flatten();
            for (id, peer) in groups
                .filter_map(|(_, one)| one["_meta_"]["peers"].as_object())
                .flatten()
            {
                let name = peer["name"].as_str().filter(|name| !name.is_empty());
                add_member(&mut self.members, id, name.unwrap_or(id), false);
            }
        }
    }

    pub fn is_complete(&self) -> bool {
        !self.servers.is_empty() && self.absent_names().is_empty()
    }

    pub fn server(&self, node: &str) -> Option<&Server> {
        (self.servers.get(node)).or_else(|| {
            self.servers
                .values()
                .find(|one| is_same_node(&one.name, node))
        })
    }

    pub fn is_member(&self, node: &str) -> bool {
        self.members.iter().any(|one| one.name == node)
            || self.members.iter().any(|one| is_same_node(&one.id, node))
    }

    /// Returns the members that do not respond, or have turned JetStream off.
    pub fn absent(&self) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(|one| self.server(&one.name).is_none())
    }

    /// Returns the number of members that no server can name.
    pub(crate) fn unnamed(&self) -> usize {
        self.meta_size.saturating_sub(self.members.len())
    }

    /// Gives these names to members that no server can name, as when only empty servers respond.
    pub fn name_members(&mut self, names: &[String]) {
        for name in names {
            if self.unnamed() > 0 && !self.is_member(name) {
                add_member(&mut self.members, &short_hash(name), name, false);
            }
        }
    }

    pub fn absent_names(&self) -> Vec<String> {
        let unnamed = (self.unnamed() > 0).then(|| count(self.unnamed() as u64, "unknown server"));
        self.absent()
            .map(|one| one.name.clone())
            .chain(unnamed)
            .collect()
    }

    pub fn meta_quorum(&self) -> Option<Quorum> {
        let members = self.members.len();
        (members > 0)
            .then(|| Quorum::new(members + self.unnamed(), members - self.absent().count()))
    }

    /// Whether streams can be listed and created. A leader that has lost its quorum claims to lead for 20 more seconds.
    pub fn is_led(&self) -> bool {
        self.meta_quorum()
            .is_none_or(|group| group.survives.is_some() && self.meta_leader.is_some())
    }

    /// Returns the names of the accounts that have JetStream and are loaded, by id.
    pub fn accounts(&self) -> BTreeMap<String, String> {
        let servers = self.servers.values();
        servers.flat_map(|one| one.accounts.clone()).collect()
    }

    /// Each server reports the usage of the whole system, a little late.
    pub fn rooms_of_account<'a>(&'a self, id: &'a str) -> impl Iterator<Item = Room> {
        Storage::ALL.into_iter().filter_map(move |store| {
            let rooms = self
                .servers
                .values()
                .filter_map(|server| server.account_rooms.get(id))
                .flatten();
            rooms
                .filter(|room| room.store == store)
                .max_by_key(|room| room.used)
                .copied()
        })
    }

    /// Returns the bytes that all servers together can still store.
    pub(crate) fn free_bytes(&self, storage: Storage) -> u64 {
        let usages = self
            .servers
            .values()
            .map(|server| server.usage(storage.usage_key()));
        let free = usages.map(|[used, _, limit]| limit.saturating_sub(used));
        free.fold(0, u64::saturating_add)
    }

    pub fn origin(&self) -> Origin {
        let mut origin = Origin::default();
        origin.domain = Some(self.domain.clone());
        origin.clusters = self
            .servers
            .values()
            .map(|one| one.cluster.clone())
            .collect();
        origin
    }

    /// Names what a system does not include.
    pub fn describe_other_domains(&self) -> impl Iterator<Item = String> {
        self.other_domains.iter().map(|domain| {
            format!("the servers of domain `{domain}` are another system; connect to one of them for their streams")
        })
    }
}

fn add_member(members: &mut Vec<Member>, id: &str, name: &str, is_heard: bool) {
    match members.iter_mut().find(|one| one.id == id) {
        Some(known) if name != id => name.clone_into(&mut known.name),
        Some(_) => {}
        None => members.push(Member {
            name: name.to_owned(),
            id: id.to_owned(),
            is_heard,
        }),
    }
    members.sort_by(|one, other| one.name.cmp(&other.name));
}

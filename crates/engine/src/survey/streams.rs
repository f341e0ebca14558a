//! Lists the streams of all accounts, with the state that each replica reports.
//!
//! Each account has its own request, because a server closes a connection whose response exceeds `max_pending`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::{FutureExt as _, StreamExt as _, stream};
use semver::Version;
use serde::Deserialize as _;
use serde_json::{Map, Value, json};
use time::OffsetDateTime;

use super::roll_call::{Quorum, RollCall, peer_name};

use super::server::Server;
use crate::copies::StreamKey;
use lifeboat_archive::internal::is_valid_name;
use lifeboat_client::internal::{
    Broadcast, Connection, ConsumerInfo, PeerInfo, ReplicaState, Result, SERVER_PING_JSZ,
    StreamInfo,
};
use lifeboat_model::internal::config::{ConsumerConfig, Storage};
use lifeboat_model::internal::parse_time_ns;

const PARALLEL_ACCOUNTS: usize = 8;
/// A source with a backlog that has stored nothing for this long has stopped.
const REST_NS: i64 = 2_000_000_000;
/// From this version on, a source starts again when its upstream has another creation time.
const RESTARTS_SINCE: Version = Version::new(2, 15, 0);

/// What one server has of a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct Replica {
    pub state: ReplicaState,
    pub first_time_ns: Option<i64>,
    last_time_ns: Option<i64>,
    /// Whether it reports itself as the leader.
    pub(crate) is_leader: bool,
}

/// A stream that at least one server has.
#[derive(Debug, Clone)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct SeenStream {
    /// The report of the leader, or else of the replica that is furthest.
    pub info: StreamInfo,
    /// The members of its Raft group in that report.
    pub peers: BTreeSet<String>,
    pub subjects: u64,
    pub replicas: BTreeMap<String, Replica>,
    /// The durable consumers, with the report of their leader if they have one.
    pub consumers: BTreeMap<String, Option<ConsumerInfo>>,
}

impl SeenStream {
    /// Whether no replica has reached this sequence, or has a message from after this time.
    pub fn ends_before(&self, sequence: u64, time: OffsetDateTime) -> bool {
        (self.replicas.values()).all(|one| one.state.last_seq < sequence)
            && self.last_time_ns().map(i128::from) <= Some(time.unix_timestamp_nanos())
    }

    /// Returns the time of the newest message that a replica has or had.
    pub fn last_time_ns(&self) -> Option<i64> {
        self.replicas
            .values()
            .filter_map(|one| one.last_time_ns)
            .max()
    }

    fn parse(node: &str, detail: &Value) -> Option<Self> {
        let (mut info, state) = (StreamInfo::deserialize(detail).ok()?, &detail["state"]);
        let group = info.cluster.get_or_insert_default();
        group
            .replicas
            .iter_mut()
            .for_each(|peer| peer.name = peer_name(&peer.name));
        let mut peers: BTreeSet<_> = group
            .replicas
            .iter()
            .map(|peer| peer.name.clone())
            .collect();
        let is_leader = group.leader() == Some(node) || detail["cluster"].is_null();
        // A follower names a dead leader for seconds.
        group.leader = is_leader.then(|| node.to_owned());
        if peers.insert(node.to_owned()) && !is_leader {
            group.replicas.push(PeerInfo {
                name: node.to_owned(),
                ..PeerInfo::default()
            });
        }
        let replica = Replica {
            state: ReplicaState::deserialize(state).ok()?,
            first_time_ns: state["first_ts"].as_str().and_then(parse_time_ns),
            last_time_ns: state["last_ts"].as_str().and_then(parse_time_ns),
            is_leader,
        };
        let consumers =
            Option::<Vec<ConsumerInfo>>::deserialize(&detail["consumer_detail"]).ok()?;
        let consumers = consumers
            .into_iter()
            .flatten()
            .filter(ConsumerInfo::is_durable)
            .map(|one| {
                let is_leader = one.cluster.is_none() || one.leader() == Some(node);
                (one.name.clone(), is_leader.then_some(one))
            });
        Some(Self {
            info,
            peers,
            subjects: state["num_subjects"].as_u64().unwrap_or(0),
            replicas: BTreeMap::from([(node.to_owned(), replica)]),
            consumers: consumers.collect(),
        })
    }

    fn merge(&mut self, mut other: Self) {
        let rank = |one: &Self| (one.info.leader().is_some(), one.info.state.last_seq);
        if rank(&other) > rank(self) {
            std::mem::swap(self, &mut other);
        }
        self.replicas.extend(other.replicas);
        for (name, info) in other.consumers {
            let known = self.consumers.entry(name).or_default();
            *known = known.take().or(info);
        }
    }

    pub fn config(&self) -> Option<&Map<String, Value>> {
        self.info.config.as_object()
    }

    pub fn store(&self) -> Storage {
        self.info.settings().storage()
    }

    /// Returns the servers whose replicas have had a message.
    pub fn holders(&self) -> impl Iterator<Item = &String> {
        let used = self
            .replicas
            .iter()
            .filter(|(_, replica)| replica.state.last_seq > 0);
        used.map(|(node, _)| node)
    }

    /// Returns the consumers that are configured with one replica.
    pub fn single_consumers(&self) -> impl Iterator<Item = &ConsumerInfo> {
        self.consumers
            .values()
            .flatten()
            .filter(|consumer| ConsumerConfig::of(&consumer.config).stated_replicas() == Some(1))
    }

    /// Whether it has not heard from an upstream since its election.
    pub fn is_connecting(&self) -> bool {
        self.info.upstreams().any(|one| one.last_seen().is_none())
    }

    /// Returns the number of replicas that report themselves as its leader.
    pub fn leaders(&self) -> usize {
        self.replicas.values().filter(|one| one.is_leader).count()
    }

    pub fn quorum(&self, call: &RollCall) -> Quorum {
        let responding = self.peers.iter().filter(|peer| call.server(peer).is_some());
        Quorum::new(self.peers.len(), responding.count())
    }
}

/// The accounts and streams of a system at one moment.
#[derive(Debug, Clone, Default)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct Survey {
    pub roll_call: RollCall,
    /// The start of the survey, by the clocks of the servers.
    pub start_ns: i64,
    /// Its end.
    pub time_ns: i64,
    /// The names of the accounts that have JetStream and are loaded, by id.
    pub accounts: BTreeMap<String, String>,
    pub streams: BTreeMap<StreamKey, SeenStream>,
    /// The servers that have responded to the roll call, but have not listed all of their streams.
    pub slow: BTreeSet<String>,
}

impl Survey {
    /// Takes a roll call, and lists the streams. Together, that takes no longer than `within`.
    pub async fn take(
        system: &Connection,
        earlier: &RollCall,
        with_consumers: bool,
        within: Duration,
    ) -> Result<Self> {
        let began = Instant::now();
        let rest = || {
            within
                .saturating_sub(began.elapsed())
                .min(system.request_timeout())
        };
        let call = RollCall::take(system, Some(earlier), rest()).await?;
        let mut survey = Self {
            accounts: call.accounts(),
            ..Self::default()
        };
        let requests = survey.accounts.keys().cloned().map(|id| {
            let call = &call;
            async move {
                (
                    list_account(system, call, &id, with_consumers, rest()).await,
                    id,
                )
            }
            .boxed()
        });
        let mut responses =
            stream::iter(Vec::from_iter(requests)).buffer_unordered(PARALLEL_ACCOUNTS);
        while let Some((lists, id)) = responses.next().await {
            let lists = lists?;
            survey.slow.extend(lacking(&call, &id, &lists).cloned());
            for seen in lists.into_iter().flat_map(|(_, streams)| streams) {
                let key = StreamKey::new(&id, seen.info.name());
                match survey.streams.get_mut(&key) {
                    Some(known) => known.merge(seen),
                    None => drop(survey.streams.insert(key, seen)),
                }
            }
        }
        drop(responses);
        survey.start_ns = call
            .servers
            .values()
            .filter_map(Server::time_ns)
            .max()
            .unwrap_or(0);
        survey.time_ns = survey
            .start_ns
            .saturating_add(began.elapsed().as_nanos().try_into().unwrap_or(0));
        survey.roll_call = call;
        Ok(survey)
    }

    /// Whether a copy was taking no backlog of an upstream, so that it fits the state of that in this survey. A full source keeps
    /// its lag, but has stored nothing for a while.
    pub(crate) fn is_at_rest(&self, copy: &SeenStream, upstream: &str) -> bool {
        let is_idle = |time_ns: i64| time_ns.saturating_add(REST_NS) < self.start_ns;
        (copy.info.upstreams()).all(|one| one.name != upstream || one.lag == 0)
            || (copy.info.mirror.is_none() && copy.last_time_ns().is_some_and(is_idle))
    }

    /// Whether a stream has sources that notice a restored upstream when they connect again.
    pub fn can_restart_sources(&self, key: &StreamKey) -> bool {
        (self.streams.get(key)).is_some_and(|one| one.info.mirror.is_none())
            && self.has_replica_on(key, &RESTARTS_SINCE)
    }

    /// Whether a server with a replica of a stream has this version, or a later one.
    pub fn has_replica_on(&self, key: &StreamKey, version: &Version) -> bool {
        let seen = self.streams.get(key).into_iter();
        let nodes = seen.flat_map(|one| one.replicas.keys());
        let mut servers = nodes.filter_map(|node| self.roll_call.server(node));
        servers.any(|one| one.version().as_ref() >= Some(version))
    }

    pub fn streams_of<'a>(&'a self, account: &'a str) -> impl Iterator<Item = &'a SeenStream> {
        let streams = self.streams.range(StreamKey::new(account, "")..);
        streams
            .take_while(move |(key, _)| key.account == account)
            .map(|(_, seen)| seen)
    }

    /// Names the servers that can have further streams.
    pub fn unseen(&self) -> Option<String> {
        let mut names = self.roll_call.absent_names();
        names.extend(self.slow.iter().cloned());
        (!names.is_empty()).then(|| names.join(", "))
    }
}

/// The name of a server, and its streams of one account.
type List = (String, Vec<SeenStream>);

fn lacking<'a>(
    call: &'a RollCall,
    account: &'a str,
    lists: &'a [List],
) -> impl Iterator<Item = &'a String> {
    let servers = call
        .servers
        .values()
        .filter(move |one| one.accounts.contains_key(account));
    servers
        .map(|one| &one.name)
        .filter(|name| lists.iter().all(|(sender, _)| sender != *name))
}

async fn list_account(
    system: &Connection,
    call: &RollCall,
    id: &str,
    with_consumers: bool,
    within: Duration,
) -> Result<Vec<List>> {
    if within.is_zero() {
        return Ok(Vec::new());
    }
    // The second subject makes a server count the streams of all accounts.
    let subject = match is_valid_name(id) {
        true => format!("$SYS.REQ.ACCOUNT.{id}.JSZ"),
        false => SERVER_PING_JSZ.to_owned(),
    };
    let body = json!({ "account": id, "streams": true, "config": true, "consumer": with_consumers, "domain": call.domain });
    let parse = |payload: &[u8]| {
        let response: Value = serde_json::from_slice(payload).ok()?;
        let server = call
            .servers
            .values()
            .find(|one| response["server"]["id"] == *one.id)?;
        let data = &response["data"];
        let account = [data, &data["account_details"][0]]
            .into_iter()
            .find(|one| one["id"] == id)?;
        let streams = account["stream_detail"].as_array().into_iter().flatten();
        let streams = streams.map(|detail| SeenStream::parse(&server.name, detail));
        Some((server.name.clone(), streams.collect::<Option<_>>()?))
    };
    let is_complete = |lists: &[List]| lacking(call, id, lists).next().is_none();
    system
        .gather(Broadcast::new(&subject, &body, within), parse, is_complete)
        .await
}

/// Replaces the names that several accounts have by their ids. Later names of one id count.
pub fn unique_names(names: impl IntoIterator<Item = (String, String)>) -> BTreeMap<String, String> {
    let (mut names, mut uses) = (BTreeMap::from_iter(names), BTreeMap::<String, usize>::new());
    for word in names.iter().flat_map(|(id, name)| [id, name]) {
        *uses.entry(word.clone()).or_default() += 1;
    }
    for (id, name) in names
        .iter_mut()
        .filter(|(_, name)| name.is_empty() || uses[*name] > 1)
    {
        name.clone_from(id);
    }
    names
}

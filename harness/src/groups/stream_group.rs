//! The Raft group of a stream: its leader, its followers, and the operations that change them.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::node_state::NodeState;
use crate::wait::{Probe, until};

/// How long a membership change or an election may take. A change may have to wait for an election.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The nodes that have a replica of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamMembers {
    /// The name of the leader, if there is one.
    pub leader: Option<String>,
    /// The names of the followers, sorted.
    pub followers: Vec<String>,
}

impl StreamMembers {
    /// Returns the names of the leader and the followers, sorted.
    pub fn all(&self) -> Vec<String> {
        let mut all: Vec<_> = self.leader.iter().chain(&self.followers).cloned().collect();
        all.sort();
        all
    }
}

/// The response of `$JS.API.STREAM.INFO`.
#[derive(Deserialize)]
struct StreamInfo {
    cluster: Option<Group>,
}

#[derive(Default, Deserialize)]
struct Group {
    leader: Option<String>,
    #[serde(default)]
    replicas: Vec<Replica>,
}

#[derive(Deserialize)]
struct Replica {
    name: String,
}

impl Cluster {
    /// Returns the nodes that have a replica of a stream, according to its leader.
    ///
    /// # Errors
    /// [`Error::Rejected`] if the stream does not exist; [`Error::NoResponse`] if it has no leader, for example
    /// because its only replica is offline.
    pub async fn stream_members(&self, stream: &str) -> Result<StreamMembers> {
        let servers = self.topology.reachable_addresses();
        let subject = format!("$JS.API.STREAM.INFO.{stream}");
        let info: StreamInfo = self
            .client_of(stream)
            .request(&servers, &subject, &json!({}))
            .await?;
        if self.topology.is_standalone() {
            // The response of a standalone server has no names.
            return Ok(StreamMembers {
                leader: self.nodes().first().map(|node| node.name().to_owned()),
                followers: Vec::new(),
            });
        }
        let group = info.cluster.unwrap_or_default();
        let replicas = group.replicas.into_iter();
        let mut followers: Vec<_> = replicas.map(|replica| replica.name).collect();
        followers.sort();
        Ok(StreamMembers {
            leader: group.leader.filter(|name| !name.is_empty()),
            followers,
        })
    }

    /// Removes the replica of a stream from a node (`$JS.API.STREAM.PEER.REMOVE`), and waits until the node is no
    /// longer a member. If another node is available, the servers create a new replica there.
    ///
    /// # Errors
    /// [`Error::UnknownNode`]; [`Error::Rejected`] with the reason of the server; [`Error::NoResponse`];
    /// [`Error::Timeout`] if the node is still a member.
    pub async fn stream_peer_remove(&self, stream: &str, name: &str) -> Result<()> {
        self.topology.check_peer(name)?;
        let servers = self.topology.reachable_addresses();
        let subject = format!("$JS.API.STREAM.PEER.REMOVE.{stream}");
        let body = json!({ "peer": name });
        // Without a meta leader, as during an election, no server responds.
        let mut requests = 0;
        let response = until(CHANGE_TIMEOUT, || {
            requests += 1;
            async {
                match self
                    .client_of(stream)
                    .command(&servers, &subject, &body)
                    .await
                {
                    Err(error @ Error::NoResponse { .. }) => Probe::Pending(error.to_string()),
                    response => Probe::Ready(response),
                }
            }
        });
        let response = response.await.unwrap_or_else(|timed_out| {
            Err(Error::NoResponse {
                request: subject.clone(),
                reason: timed_out.to_string(),
            })
        });
        // An earlier request may have removed the node, although its response was lost.
        if !(requests > 1 && matches!(response, Err(Error::Rejected { .. }))) {
            response?;
        }
        // The response only acknowledges the request. Check the result.
        until(CHANGE_TIMEOUT, || async {
            match self.stream_members(stream).await.map(|found| found.all()) {
                Ok(members) if members.iter().all(|member| member != name) => Probe::Ready(()),
                Ok(members) => Probe::Pending(format!("replicas on {}", members.join(", "))),
                Err(error) => Probe::Pending(error.to_string()),
            }
        })
        .await
        .map_err(|timed_out| {
            let what = format!("the removal of stream {stream} from `{name}`");
            Error::timed_out(what, timed_out)
        })
    }

    /// Waits until a stream has a leader on a running node, and returns the name of the node. When a node is lost, the
    /// election of another leader takes several seconds.
    ///
    /// # Errors
    /// [`Error::Timeout`] with the last response.
    pub async fn wait_stream_leader(&self, stream: &str, within: Duration) -> Result<String> {
        let is_running = |leader: &str| matches!(self.node(leader).state(), Ok(NodeState::Running));
        until(within, || async {
            let members = self.stream_members(stream).await;
            match members.map(|members| members.leader) {
                Ok(Some(leader)) if is_running(&leader) => Probe::Ready(leader),
                Ok(leader) => Probe::Pending(format!("leader {leader:?}")),
                Err(error) => Probe::Pending(error.to_string()),
            }
        })
        .await
        .map_err(|timed_out| {
            Error::timed_out(format!("a new leader of stream {stream}"), timed_out)
        })
    }
}

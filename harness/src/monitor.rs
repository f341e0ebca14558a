//! The monitoring endpoints of a node.
//!
//! Every value is the local view of that node. This makes the endpoints a cheap way to compare replicas. It also
//! means that a `current` flag can be wrong: it is what the leader assumes about a follower.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use ureq::Agent;

use crate::error::{Error, Result};

/// The timeout of a request.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum size of a response, which grows with the number of consumers.
const MAX_BYTES: u64 = 1 << 30;

/// A client for the monitoring endpoints of one node.
#[derive(Debug, Clone)]
pub struct Monitor {
    node: String,
    address: SocketAddr,
    client: Agent,
}

/// The response of `/healthz`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Health {
    /// `ok` if the node is healthy.
    pub status: String,
    /// Why the node is not healthy.
    #[serde(default)]
    pub error: Option<String>,
}

impl Health {
    /// Whether the node reports that it is healthy. See the introduction of the crate for the limits of this
    /// check.
    pub fn is_ok(&self) -> bool {
        self.status == "ok"
    }
}

/// The response of `/jsz`, reduced to streams and the meta group.
#[derive(Debug, Clone, Default, Deserialize)]
#[non_exhaustive]
pub struct JetStreamView {
    /// The meta group as seen by this node. A standalone server has none.
    #[serde(default)]
    pub meta_cluster: Option<MetaView>,
    /// The streams with a replica on this node, by account.
    #[serde(default)]
    pub account_details: Vec<AccountView>,
}

/// The meta group as seen by one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct MetaView {
    /// The name of the leader. Empty if this node knows of none.
    #[serde(default)]
    pub leader: String,
    /// The number of peers in the group.
    #[serde(default)]
    pub cluster_size: usize,
    /// The followers. Only the leader reports them.
    #[serde(default)]
    pub replicas: Vec<PeerView>,
    /// Whether this node has lowered its quorum (`$JS.API.META.RESCUE`).
    #[serde(default)]
    pub rescue: bool,
}

/// A peer of a Raft group as seen by the leader.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct PeerView {
    /// The name of its server.
    pub name: String,
    /// Its ID in the group.
    #[serde(default)]
    pub peer: String,
    /// Whether the leader considers the peer up to date.
    #[serde(default)]
    pub current: bool,
    /// Whether the leader considers the peer offline. After a SIGKILL, this takes minutes.
    #[serde(default)]
    pub offline: bool,
    /// The number of operations by which the peer is behind.
    #[serde(default)]
    pub lag: u64,
}

/// The streams of one account with a replica on the node.
#[derive(Debug, Clone, Deserialize)]
#[non_exhaustive]
pub struct AccountView {
    /// The name of the account.
    pub name: String,
    /// The streams.
    #[serde(default)]
    pub stream_detail: Vec<StreamView>,
}

/// The replica of a stream on one node.
#[derive(Debug, Clone, Deserialize)]
#[non_exhaustive]
pub struct StreamView {
    /// The name of the stream.
    pub name: String,
    /// The state of this replica.
    pub state: StreamState,
    /// The Raft group of the stream as seen by this node. `None` on a standalone server, and while the node does
    /// not know the group yet.
    #[serde(default)]
    pub cluster: Option<GroupView>,
    /// Its consumers with a replica on this node.
    #[serde(default)]
    pub consumer_detail: Vec<ConsumerView>,
}

/// The replica of a consumer on one node.
#[derive(Debug, Clone, Deserialize)]
#[non_exhaustive]
pub struct ConsumerView {
    /// The name of the consumer.
    pub name: String,
    /// Its Raft group as seen by this node. `None` on a standalone server.
    #[serde(default)]
    pub cluster: Option<GroupView>,
    /// Whether a client has paused it.
    #[serde(default)]
    pub paused: bool,
}

/// The Raft group of a stream or consumer as seen by one node.
#[derive(Debug, Clone, Deserialize)]
#[non_exhaustive]
pub struct GroupView {
    /// The name of the leader. Empty if this node knows of none.
    #[serde(default)]
    pub leader: String,
}

/// The state of one replica of a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct StreamState {
    /// Number of messages.
    pub messages: u64,
    /// Size of the messages in bytes.
    pub bytes: u64,
    /// First sequence.
    pub first_seq: u64,
    /// Last sequence.
    pub last_seq: u64,
    /// Number of deleted messages between the first and the last sequence.
    #[serde(default)]
    pub num_deleted: u64,
    /// Number of consumers on this node.
    #[serde(default)]
    pub consumer_count: u64,
}

impl JetStreamView {
    /// Returns the state of this node's replica of a stream, if it has one.
    pub fn stream(&self, account: &str, stream: &str) -> Option<StreamState> {
        self.stream_view(account, stream).map(|view| view.state)
    }

    /// Whether this node, called `node`, reports that it leads a stream. `own` is its replica of the stream.
    ///
    /// A replica without a group leads the stream on a standalone server, but not in a cluster.
    pub fn leads(&self, own: &StreamView, node: &str) -> bool {
        match &own.cluster {
            Some(group) => group.leader == node,
            None => self.meta_cluster.is_none(),
        }
    }

    /// Returns this node's replica of a stream, if it has one.
    pub fn stream_view(&self, account: &str, stream: &str) -> Option<&StreamView> {
        self.account_details
            .iter()
            .filter(|details| details.name == account)
            .flat_map(|details| &details.stream_detail)
            .find(|details| details.name == stream)
    }
}

impl Monitor {
    pub(crate) fn new(node: &str, address: SocketAddr, client: Agent) -> Self {
        Self {
            node: node.to_owned(),
            address,
            client,
        }
    }

    /// Reads `/healthz`. An unhealthy node responds with status 503, which is not an error here.
    ///
    /// # Errors
    /// [`Error::Monitor`] if the node does not respond.
    pub async fn health(&self) -> Result<Health> {
        self.get("/healthz").await
    }

    /// Reads `/jsz` with the streams of all accounts.
    ///
    /// # Errors
    /// [`Error::Monitor`] if the node does not respond.
    pub async fn jetstream(&self) -> Result<JetStreamView> {
        self.get("/jsz?accounts=true&streams=true&consumers=true")
            .await
    }

    /// Reads the meta group as seen by this node, without the streams. A standalone server has none.
    pub(crate) async fn meta_group(&self) -> Result<Option<MetaView>> {
        let view: JetStreamView = self.get("/jsz").await?;
        Ok(view.meta_cluster)
    }

    /// Reads any endpoint that returns JSON, such as `/raftz` or `/varz`.
    ///
    /// # Errors
    /// [`Error::Monitor`] if the node does not respond, or not with the expected JSON.
    pub async fn get<T: DeserializeOwned>(&self, endpoint: &str) -> Result<T> {
        let body = self.read(endpoint).await?;
        serde_json::from_slice(&body).map_err(|error| self.error(endpoint, &error))
    }

    /// Reads `/stacksz`: the stacks of all goroutines, as text. It also responds while JetStream is blocked.
    ///
    /// # Errors
    /// [`Error::Monitor`] if the node does not respond.
    pub async fn stacks(&self) -> Result<String> {
        let body = self.read("/stacksz").await?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    fn error(&self, endpoint: &str, reason: &dyn std::error::Error) -> Error {
        Error::Monitor {
            node: self.node.clone(),
            endpoint: endpoint.to_owned(),
            reason: reason.to_string(),
        }
    }

    async fn read(&self, endpoint: &str) -> Result<Vec<u8>> {
        let (client, address) = (
            self.client.clone(),
            format!("http://{}{endpoint}", self.address),
        );
        let request = move || {
            client
                .get(address)
                .call()?
                .body_mut()
                .with_config()
                .limit(MAX_BYTES)
                .read_to_vec()
        };
        let response = lifeboat_wait::spawn_blocking(request).await;
        let body = response.map_err(|error| self.error(endpoint, &error))?;
        body.map_err(|error| self.error(endpoint, &error))
    }
}

/// Creates the HTTP client for all monitors of a cluster.
pub(crate) fn http_client() -> Agent {
    let config = Agent::config_builder()
        .proxy(None)
        .http_status_as_error(false)
        .timeout_global(Some(TIMEOUT));
    Agent::new_with_config(config.build())
}

//! Creates, reads, updates and deletes streams. Configurations stay JSON, so that fields of newer servers are
//! preserved.

use std::time::Duration;

use futures_util::StreamExt as _;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use time::OffsetDateTime;

use crate::error::Result;
use crate::transport::connection::Connection;
use lifeboat_model::internal::config::StreamConfig;

/// JetStream's error number for a request with a body where none is expected.
const UNEXPECTED_BODY: u32 = 10003;

/// The configuration and state of a stream, as reported by its leader.
#[derive(Debug, Clone, Deserialize, serde::Serialize)]
pub struct StreamInfo {
    /// The configuration, as sent by the server.
    pub config: Value,
    /// The state.
    pub state: StreamState,
    /// The stream's Raft group. Standalone servers do not send it.
    #[serde(default)]
    pub cluster: Option<ClusterInfo>,
    /// When the stream was created, in RFC 3339.
    #[serde(default)]
    pub created: Option<String>,
    /// The stream that a mirror copies.
    #[serde(default)]
    pub mirror: Option<UpstreamInfo>,
    /// The streams that a stream with sources copies.
    #[serde(default)]
    pub sources: Vec<UpstreamInfo>,
}

/// A stream that another one copies, as reported by the leader of the copy.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, serde::Serialize)]
pub struct UpstreamInfo {
    /// The name of the stream.
    pub name: String,
    /// How to reach it, if it is in another domain or account.
    #[serde(default)]
    pub external: Option<ExternalApi>,
    /// Nanoseconds since the copy last heard from it. Negative if it has not since the election of its leader.
    #[serde(default)]
    active: i64,
    /// The number of messages that followed the last one that the copy was sent.
    #[serde(default)]
    pub lag: u64,
    /// How far a source has copied it. Servers report that from 2.15 on.
    #[serde(default)]
    pub seq: Option<u64>,
}

/// The JetStream API of another domain or account.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, serde::Serialize)]
pub struct ExternalApi {
    /// The prefix of the API, such as `$JS.hub.API`.
    pub api: String,
}

impl UpstreamInfo {
    /// Returns the time since the copy last heard from its upstream. `None` if it has not heard from it since the
    /// election of its leader.
    pub fn last_seen(&self) -> Option<Duration> {
        u64::try_from(self.active).ok().map(Duration::from_nanos)
    }
}

/// The state of a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, serde::Serialize)]
pub struct StreamState {
    /// The number of messages.
    pub messages: u64,
    /// The size of the messages in the store, in bytes.
    pub bytes: u64,
    /// The first sequence.
    pub first_seq: u64,
    /// The last sequence.
    pub last_seq: u64,
    /// The number of consumers.
    #[serde(default)]
    pub consumer_count: usize,
    /// The time of the first message.
    #[serde(default, with = "time::serde::rfc3339::option")]
    pub first_ts: Option<OffsetDateTime>,
}

impl StreamState {
    /// Whether messages are missing between the first one and the last sequence.
    pub fn has_gaps(&self) -> bool {
        (1..=self.last_seq.saturating_sub(self.first_seq)).contains(&self.messages)
    }

    /// Returns the sequence that its messages reach at least. Servers up to 2.12 set the last sequence of a mirror back to
    /// that of its upstream, and keep the later messages.
    pub fn reached_sequence(&self) -> u64 {
        let counted = self
            .first_seq
            .saturating_sub(1)
            .saturating_add(self.messages);
        match self.messages {
            0 => self.last_seq,
            _ => self.last_seq.max(counted),
        }
    }
}

/// The Raft group of a stream or consumer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, serde::Serialize)]
pub struct ClusterInfo {
    /// The name of the cluster. With gateways, there are several.
    #[serde(default)]
    pub name: Option<String>,
    /// The leader's server name.
    #[serde(default)]
    pub leader: Option<String>,
    /// The followers.
    #[serde(default)]
    pub replicas: Vec<PeerInfo>,
}

impl ClusterInfo {
    /// Returns the leader's server name, if there is a leader.
    pub fn leader(&self) -> Option<&str> {
        self.leader.as_deref().filter(|leader| !leader.is_empty())
    }
}

/// A follower, as reported by the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, serde::Serialize)]
pub struct PeerInfo {
    /// The server name.
    pub name: String,
    /// Whether the leader considers the follower up to date.
    #[serde(default)]
    pub current: bool,
    /// Whether the server is known to be offline.
    #[serde(default)]
    pub offline: bool,
    /// The number of operations that the follower is behind.
    #[serde(default)]
    pub lag: u64,
    /// Nanoseconds since the leader last heard from the follower.
    #[serde(default)]
    pub active: u64,
}

impl PeerInfo {
    /// Returns the time since the leader last heard from the follower. `None` if it has not heard from it since
    /// its election.
    pub fn last_seen(&self) -> Option<Duration> {
        (self.current || self.active > 0).then(|| Duration::from_nanos(self.active))
    }

    /// Whether the follower is more than `max_lag` operations behind. A follower of a busy stream is always a few
    /// operations behind, and the leader then reports it as not current.
    pub fn is_behind(&self, max_lag: u64) -> bool {
        let is_silent = self.lag == 0 && !self.current;
        self.lag > max_lag || is_silent || self.last_seen().is_none()
    }
}

impl StreamInfo {
    /// Returns the name of the stream.
    pub fn name(&self) -> &str {
        self.config["name"].as_str().unwrap_or_default()
    }

    /// Returns the leader's server name, if there is a leader.
    pub fn leader(&self) -> Option<&str> {
        self.cluster.as_ref()?.leader()
    }

    /// Whether the state is current. Without a leader, any replica responds, and it may be behind.
    pub fn is_from_leader(&self) -> bool {
        self.cluster
            .as_ref()
            .is_none_or(ClusterInfo::is_from_leader)
    }

    pub fn settings(&self) -> StreamConfig<'_> {
        StreamConfig::of(&self.config)
    }

    /// Whether the stream has the messages of another one at the same sequences, for all subjects.
    pub fn is_full_mirror(&self) -> bool {
        let Some(mirror) = self.settings().mirror() else {
            return false;
        };
        let is_filtered = mirror["filter_subject"]
            .as_str()
            .is_some_and(|filter| !filter.is_empty())
            || mirror["subject_transforms"].is_array();
        !is_filtered
    }

    /// Returns the streams that this one copies.
    pub fn upstreams(&self) -> impl Iterator<Item = &UpstreamInfo> {
        self.mirror.iter().chain(&self.sources)
    }

    /// Whether messages of a source wait for it.
    pub fn has_lagging_source(&self) -> bool {
        self.sources.iter().any(|source| source.lag > 0)
    }

    /// Returns how far it has copied the only upstream of this name, unless it has nothing of that yet.
    pub fn position_in(&self, upstream: &str) -> Option<u64> {
        let mut links = self.upstreams().filter(|one| one.name == upstream);
        let link = links.next()?;
        let position = match self.mirror {
            Some(_) => Some(self.state.last_seq),
            None => link.seq,
        };
        position.filter(|own| *own > 0 && links.next().is_none() && self.is_from_leader())
    }

    /// Returns the sorted server names of the followers.
    pub fn followers(&self) -> Vec<&str> {
        let replicas = self.cluster.iter().flat_map(|group| &group.replicas);
        let mut names: Vec<_> = replicas.map(|replica| replica.name.as_str()).collect();
        names.sort_unstable();
        names
    }
}

#[derive(Deserialize)]
pub(crate) struct ConfigResponse {
    pub(crate) config: Map<String, Value>,
}

impl Connection {
    /// Creates a stream.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] with the server's reason.
    pub async fn create_stream(&self, name: &str, config: &Value) -> Result<StreamInfo> {
        self.call(&format!("STREAM.CREATE.{name}"), config).await
    }

    /// Updates the configuration of a stream.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] with the server's reason.
    pub async fn update_stream(&self, name: &str, config: &Value) -> Result<StreamInfo> {
        self.call(&format!("STREAM.UPDATE.{name}"), config).await
    }

    /// Creates or updates a stream. Returns the resulting configuration.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] with the server's reason.
    pub async fn put_stream(
        &self,
        name: &str,
        config: &Map<String, Value>,
        is_new: bool,
    ) -> Result<Map<String, Value>> {
        let verb = if is_new { "CREATE" } else { "UPDATE" };
        let call = format!("STREAM.{verb}.{name}");
        let response: ConfigResponse = self.call(&call, &json!(config)).await?;
        Ok(response.config)
    }

    /// Returns the configuration of a stream, or `None` if the stream does not exist.
    ///
    /// # Errors
    /// When the server does not respond or reports another error.
    pub async fn stream_config(&self, name: &str) -> Result<Option<Map<String, Value>>> {
        let call = format!("STREAM.INFO.{name}");
        match self.read::<ConfigResponse>(&call, &json!({})).await {
            Ok(response) => Ok(Some(response.config)),
            Err(error) if error.is_stream_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the configuration and state of a stream.
    ///
    /// # Errors
    /// [`crate::RequestError::is_stream_not_found`] is true if the stream does not exist.
    pub async fn stream_info(&self, name: &str) -> Result<StreamInfo> {
        self.call(&format!("STREAM.INFO.{name}"), &json!({})).await
    }

    /// Returns the configuration and state of a stream as the JSON that the server sent.
    ///
    /// # Errors
    /// See [`Connection::stream_info`].
    pub async fn stream_info_json(&self, name: &str) -> Result<Value> {
        self.call(&format!("STREAM.INFO.{name}"), &json!({})).await
    }

    /// Returns the names of the account's streams. In a cluster, this may include a name that an unfinished
    /// restore has reserved and that has no stream.
    ///
    /// # Errors
    /// [`crate::RequestError`] when the meta leader does not respond.
    pub async fn stream_names(&self) -> Result<Vec<String>> {
        self.read_names("STREAM.NAMES").await
    }

    /// Removes all messages of a stream except the newest ones.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] with the server's reason. After other errors, the server may have carried
    /// out the request.
    pub async fn purge_stream(&self, name: &str, keep: u64) -> Result<()> {
        let body = match keep {
            0 => json!({}),
            keep => json!({ "keep": keep }),
        };
        self.command(&format!("STREAM.PURGE.{name}"), &body).await
    }

    /// Removes the messages of a stream before a sequence.
    ///
    /// # Errors
    /// See [`Connection::purge_stream`].
    pub async fn purge_below(&self, name: &str, sequence: u64) -> Result<()> {
        let call = format!("STREAM.PURGE.{name}");
        self.command(&call, &json!({ "seq": sequence.max(1) }))
            .await
    }

    /// Removes the messages whose subjects match a filter, except the newest ones.
    pub async fn purge_subject(&self, name: &str, filter: &str, keep: u64) -> Result<()> {
        let body = json!({ "filter": filter, "keep": keep });
        self.command(&format!("STREAM.PURGE.{name}"), &body).await
    }

    /// Deletes one message.
    ///
    /// # Errors
    /// See [`Connection::purge_stream`].
    pub async fn delete_message(&self, stream: &str, sequence: u64) -> Result<()> {
        let call = format!("STREAM.MSG.DELETE.{stream}");
        self.command(&call, &json!({ "seq": sequence })).await
    }

    /// Subscribes to subjects for the given time. Returns the first subject to which a client publishes.
    pub async fn detect_publisher(&self, subjects: &[String], within: Duration) -> Option<String> {
        let mut subscriptions = Vec::new();
        for subject in &subjects[..self.fitting_subscriptions(subjects.len()).await] {
            // Subjects to which the user may not subscribe are skipped.
            subscriptions.extend(self.subscribe(subject).await);
        }
        if subscriptions.is_empty() {
            return None;
        }
        let mut messages = futures_util::stream::select_all(subscriptions);
        let message = tokio::time::timeout(within, messages.next()).await.ok()??;
        Some(message.subject.to_string())
    }

    /// Asks a stream's leader to step down. Servers from 2.11 on transfer the leadership to the preferred
    /// replica.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] with the server's reason.
    pub async fn step_down(&self, stream: &str, preferred: &str) -> Result<()> {
        let call = format!("STREAM.LEADER.STEPDOWN.{stream}");
        let body = json!({ "placement": { "preferred": preferred } });
        match self.command(&call, &body).await {
            Err(error) if error.err_code() == Some(UNEXPECTED_BODY) => {
                self.command(&call, &json!({})).await
            }
            response => response,
        }
    }

    /// Deletes a stream. If the response is lost, the stream may have been deleted.
    ///
    /// # Errors
    /// [`crate::RequestError::is_stream_not_found`] is true if the stream does not exist.
    pub async fn delete_stream(&self, name: &str) -> Result<()> {
        let call = format!("STREAM.DELETE.{name}");
        self.command(&call, &json!({})).await
    }
}

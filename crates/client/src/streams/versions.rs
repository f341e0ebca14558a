//! Finds the versions of the servers that store streams. The connected server can be another one: a leaf node, a node of
//! another cluster, or one that was upgraded earlier.

use std::time::Duration;

use futures_util::StreamExt as _;
use semver::Version;
use serde::Deserialize;
use serde_json::{Value, json};
use tracing::debug;

use super::stream::StreamInfo;
use crate::transport::connection::Connection;

/// Every server responds to this request of any account, also through leaf nodes and gateways.
pub const SERVER_PING: &str = "$SYS.REQ.ACCOUNT.PING.STATZ";
/// The time without a response after which all running servers have responded.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// More responses than a system has servers.
const MAX_RESPONSES: usize = 100_000;
/// The metadata key to which servers from 2.11 on write their version when they respond.
const VERSION_KEY: &str = "_nats.ver";
/// A field that only the configurations of these servers have. Older ones return the metadata that was stored, which can
/// name the version of another server.
const FIELD_SINCE_2_11: &str = "allow_msg_ttl";

/// A server with JetStream.
#[derive(Debug, Clone, Deserialize)]
pub struct Server {
    pub(crate) name: String,
    /// It changes with each start.
    id: Option<String>,
    #[serde(rename = "ver")]
    pub version: Version,
    pub cluster: Option<String>,
    pub(crate) domain: Option<String>,
    #[serde(default)]
    pub(crate) jetstream: bool,
}

impl Server {
    /// Returns the sender of a response to a request for all servers.
    pub(crate) fn of_response(payload: &[u8]) -> Option<Self> {
        let response: Value = serde_json::from_slice(payload).ok()?;
        Self::deserialize(response.get("server")?).ok()
    }
}

impl StreamInfo {
    /// Returns the version of the server that sent this response to `STREAM.INFO`, if it is 2.11 or newer.
    pub fn reported_version(&self) -> Option<Version> {
        self.config.get(FIELD_SINCE_2_11)?;
        self.config["metadata"][VERSION_KEY].as_str()?.parse().ok()
    }
}

impl Connection {
    /// Returns the version of the server that leads a stream, given its response to `STREAM.INFO`.
    pub async fn leader_version(&self, info: &StreamInfo) -> Option<Version> {
        if let Some(version) = info.reported_version() {
            return Some(version);
        }
        let leader = info.leader();
        if self.is_connected_to(leader) {
            return self.server_version();
        }
        let key = (self.api_prefix().to_owned(), leader.map(str::to_owned));
        let mut known = self.cache().old_versions.lock().await;
        if let Some(version) = known.get(&key) {
            return version.clone();
        }
        let version = self.ping_leader(leader).await.map(|server| server.version);
        known.insert(key, version.clone());
        version
    }

    /// Returns the id of the process that leads a stream.
    pub(crate) async fn leader_id(&self, info: &StreamInfo) -> Option<String> {
        match self.is_connected_to(info.leader()) {
            true => Some(self.client().server_info().server_id),
            false => self.ping_leader(info.leader()).await?.id,
        }
    }

    fn is_connected_to(&self, leader: Option<&str>) -> bool {
        self.is_standalone() || (leader.is_some() && self.connected_server().as_deref() == leader)
    }

    async fn ping_leader(&self, leader: Option<&str>) -> Option<Server> {
        let is_leader = |server: &Server| leader == Some(server.name.as_str());
        let mut servers = self.ping_servers(is_leader).await;
        match (servers.len(), leader) {
            // A standalone server without a domain does not send its name, but is the only one with JetStream.
            (1, None) => servers.pop(),
            _ => servers.into_iter().find(is_leader),
        }
    }

    /// Returns the running servers that can get a new stream. Returns none if the user may not ask for them.
    pub async fn storage_servers(&self) -> Vec<Server> {
        let connected = self.server_version().filter(|_| self.is_standalone());
        let Some(version) = connected else {
            return self.ping_servers(|_| false).await;
        };
        vec![Server {
            name: String::new(),
            id: None,
            version,
            cluster: None,
            domain: None,
            jetstream: true,
        }]
    }

    /// Returns the servers of the domain that handles the API calls. Stops at the first one that is wanted.
    async fn ping_servers(&self, is_wanted: impl Fn(&Server) -> bool) -> Vec<Server> {
        #[derive(Deserialize)]
        struct Account {
            domain: Option<String>,
        }
        let mut servers = Vec::new();
        let domain = match self.is_backup() && self.is_meta_lost() {
            true => Ok(self
                .origin(&[])
                .await
                .domain
                .filter(|name| !name.is_empty())),
            false => (self.read("INFO", &json!({})).await).map(|Account { domain }| domain),
        };
        let Ok(domain) = domain else {
            return servers;
        };
        let body = json!({ "include_unused": true });
        let Ok(mut responses) = self.request_many(SERVER_PING, &body).await else {
            return servers;
        };
        for _ in 0..MAX_RESPONSES {
            let next = self
                .transfers()
                .wait_response(IDLE_TIMEOUT, responses.next());
            let Some(Some(message)) = next.await else {
                break;
            };
            let Some(server) = Server::of_response(&message.payload) else {
                continue;
            };
            if !server.jetstream || server.domain != domain {
                continue;
            }
            debug!(name = server.name, version = %server.version, "found a server");
            let is_last = is_wanted(&server);
            servers.push(server);
            if is_last {
                break;
            }
        }
        servers
    }
}

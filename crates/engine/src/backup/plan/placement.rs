//! Checks whether a cluster has enough servers with the required cluster name and tags for a stream. Only the meta
//! leader knows this, and it only responds when a stream is created.

use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use serde_json::{Map, Value, json};
use tracing::debug;

use lifeboat_client::internal::{Connection, RequestError, StreamInfo, StreamListing};
pub use lifeboat_model::internal::PLACEMENT_PROBE_PREFIX;
use lifeboat_model::internal::config::{Storage, StreamConfig};

/// JetStream's error number for a placement without suitable servers.
pub(super) const NO_SUITABLE_PEERS: u32 = 10005;

/// JetStream's error number for several replicas on a standalone server, such as one behind a leaf node.
pub(super) const NOT_CLUSTERED: u32 = 10074;

/// Part of the error description if a server has not reported for a while. It may only be slow.
const PEER_OFFLINE: &str = "peer offline";

/// How long to wait for servers that are offline.
const OFFLINE_TIMEOUT: Duration = Duration::from_secs(20);
/// Part of the error description if a server has less room than the stream reserves.
const INSUFFICIENT_STORAGE: &str = "insufficient storage";
/// How long the meta leader may still count the reservation of a deleted stream. Servers report once per second.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the meta leader takes to learn of a new reservation.
pub(crate) const USAGE_REPORT_DELAY: Duration = Duration::from_millis(1500);
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Placement {
    replicas: u64,
    storage: Storage,
    cluster: String,
    tags: Vec<String>,
}

impl Placement {
    /// Reads the requirements from a stream configuration. Returns `None` if every server is suitable.
    pub(crate) fn of(config: &Map<String, Value>, replicas: u64) -> Option<Self> {
        let placement = Self {
            replicas,
            ..Self::servers_of(config, false)
        };
        let is_unrestricted =
            replicas <= 1 && placement.cluster.is_empty() && placement.tags.is_empty();
        (!is_unrestricted).then_some(placement)
    }

    /// Reads which servers and storage a stream can use. A standalone server ignores clusters and tags.
    pub(crate) fn servers_of(config: &Map<String, Value>, is_standalone: bool) -> Self {
        let placement = config.get("placement").filter(|_| !is_standalone);
        let cluster = placement.and_then(|placement| placement["cluster"].as_str());
        let tags = placement.and_then(|placement| placement["tags"].as_array());
        let tags = tags.into_iter().flatten().filter_map(Value::as_str);

        Self {
            replicas: 1,
            storage: StreamConfig::of(config).storage(),
            cluster: cluster.unwrap_or_default().to_owned(),
            tags: tags.map(str::to_owned).collect(),
        }
    }

    pub(super) fn storage(&self) -> Storage {
        self.storage
    }

    pub(super) fn cluster(&self) -> Option<&str> {
        Some(self.cluster.as_str()).filter(|cluster| !cluster.is_empty())
    }

    /// Returns the configuration of an empty stream on these servers.
    pub(crate) fn probe(&self, replicas: u64, max_bytes: Option<u64>) -> Value {
        let name = format!("{PLACEMENT_PROBE_PREFIX}{:08x}", fastrand::u32(..));
        let mut config = json!({
            "name": name,
            "subjects": [name],
            "storage": self.storage.name(),
            "max_msgs": 1,
            "num_replicas": replicas,
            "placement": { "tags": self.tags },
        });
        if let Some(cluster) = self.cluster() {
            config["placement"]["cluster"] = Value::from(cluster);
        }
        if let Some(bytes) = max_bytes {
            config["max_bytes"] = Value::from(i64::try_from(bytes).unwrap_or(i64::MAX));
        }
        config
    }
}

/// Repeats a request that creates or restores a stream while servers are offline, or may not have reported free storage yet.
pub(crate) async fn retry_while_offline<T, F>(request: impl Fn() -> F) -> Result<T, RequestError>
where
    F: Future<Output = Result<T, RequestError>>,
{
    let began = Instant::now();
    loop {
        let response = request().await;
        let Err(RequestError::Rejected {
            err_code: NO_SUITABLE_PEERS,
            description,
            ..
        }) = &response
        else {
            return response;
        };
        let may_pass = |reason, timeout| description.contains(reason) && began.elapsed() < timeout;
        if !may_pass(PEER_OFFLINE, OFFLINE_TIMEOUT)
            && !may_pass(INSUFFICIENT_STORAGE, RELEASE_TIMEOUT)
        {
            return response;
        }
        debug!(description, "retrying, because no servers are suitable");
        pause_for(PAUSE).await;
    }
}

/// Whether a request was rejected because the cluster has no suitable servers for the stream.
pub(crate) fn lacks_servers(error: &RequestError) -> bool {
    error.err_code() == Some(NO_SUITABLE_PEERS)
}

/// Creates an empty stream with the placement and deletes it again. Returns the reason if the cluster rejects it.
pub(super) async fn check_placement(
    connection: &Connection,
    placement: &Placement,
) -> Option<String> {
    let config = placement.probe(placement.replicas, None);
    match retry_while_offline(|| create_and_delete(connection, &config)).await {
        Err(RequestError::Rejected {
            err_code: NO_SUITABLE_PEERS | NOT_CLUSTERED,
            description,
            ..
        }) => Some(description),
        // Other errors, such as an account limit, have nothing to do with the placement.
        Ok(()) | Err(_) => None,
    }
}

/// Creates the stream of [`Placement::probe`] and deletes it again.
pub(super) async fn create_and_delete(
    connection: &Connection,
    config: &Value,
) -> Result<(), RequestError> {
    let name = config["name"].as_str().unwrap_or_default();
    let created = connection.create_stream(name, config).await;
    // Without a response, the stream may exist.
    if !matches!(
        created,
        Err(RequestError::Rejected { .. } | RequestError::PublishDenied(_))
    ) {
        let _deleted = connection.delete_stream(name).await;
    }
    created.map(drop)
}

/// Deletes the probes that interrupted commands have left, because they reserve storage. Returns whether there was one.
///
/// A probe that responds has answered its question, so this does not disturb a command that is still running.
pub(super) async fn delete_probes(connection: &Connection, streams: &mut StreamListing) -> bool {
    let is_probe = |info: &mut StreamInfo| {
        info.name().starts_with(PLACEMENT_PROBE_PREFIX) && info.state.messages == 0
    };
    let probes: Vec<_> = streams.infos.extract_if(.., is_probe).collect();
    for probe in &probes {
        if let Err(error) = connection.delete_stream(probe.name()).await {
            debug!(%error, stream = probe.name(), "a probe was not deleted");
        }
    }
    !probes.is_empty()
}

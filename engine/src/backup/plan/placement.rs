//! Checks whether a cluster has enough servers with the required cluster name and tags for a stream. Only the meta
//! leader knows this, and it only responds when a stream is created.

use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use serde_json::{Map, Value, json};
use tracing::debug;

use crate::jetstream::{Connection, RequestError};

/// JetStream's error number for a placement without suitable servers.
const NO_SUITABLE_PEERS: u32 = 10005;

/// JetStream's error number for several replicas on a standalone server, such as one behind a leaf node.
const NOT_CLUSTERED: u32 = 10074;

/// Part of the error description if a server has not reported for a while. It may only be slow.
const PEER_OFFLINE: &str = "peer offline";

/// How long to wait for servers that are offline.
const OFFLINE_TIMEOUT: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Placement {
    replicas: u64,
    storage: String,
    cluster: String,
    tags: Vec<String>,
}

impl Placement {
    /// Reads the requirements from a stream configuration. Returns `None` if every server is suitable.
    pub(crate) fn of(config: &Map<String, Value>, replicas: u64) -> Option<Self> {
        let placement = config.get("placement");
        let cluster = placement.and_then(|placement| placement["cluster"].as_str());
        let tags = placement.and_then(|placement| placement["tags"].as_array());
        let tags = tags.into_iter().flatten().filter_map(Value::as_str);
        let storage = config.get("storage").and_then(Value::as_str);
        let placement = Self {
            replicas,
            storage: storage.unwrap_or("file").to_owned(),
            cluster: cluster.unwrap_or_default().to_owned(),
            tags: tags.map(str::to_owned).collect(),
        };
        let is_unrestricted =
            replicas <= 1 && placement.cluster.is_empty() && placement.tags.is_empty();
        (!is_unrestricted).then_some(placement)
    }
}

/// Repeats a request that creates or restores a stream while servers are offline.
pub(crate) async fn retry_while_offline<T, F>(request: impl Fn() -> F) -> Result<T, RequestError>
where
    F: Future<Output = Result<T, RequestError>>,
{
    let deadline = Instant::now() + OFFLINE_TIMEOUT;
    loop {
        let response = request().await;
        let is_offline = matches!(
            &response,
            Err(RequestError::Rejected { err_code: NO_SUITABLE_PEERS, description, .. })
                if description.contains(PEER_OFFLINE)
        );
        if !is_offline || Instant::now() >= deadline {
            return response;
        }
        debug!("retrying, because servers are offline");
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
    let name = format!("lifeboat-placement-{:08x}", fastrand::u32(..));
    let mut config = json!({
        "name": name,
        "subjects": [name],
        "storage": placement.storage,
        "max_msgs": 1,
        "num_replicas": placement.replicas,
        "placement": { "tags": placement.tags },
    });
    if !placement.cluster.is_empty() {
        config["placement"]["cluster"] = Value::from(placement.cluster.as_str());
    }
    match retry_while_offline(|| connection.create_stream(&name, &config)).await {
        Err(RequestError::Rejected {
            err_code: NO_SUITABLE_PEERS | NOT_CLUSTERED,
            description,
            ..
        }) => Some(description),
        // Other rejections, such as an account limit, have nothing to do with the placement.
        Err(RequestError::Rejected { .. }) => None,
        // Without a response, the stream may exist.
        Ok(_) | Err(_) => {
            let _deleted = connection.delete_stream(&name).await;
            None
        }
    }
}

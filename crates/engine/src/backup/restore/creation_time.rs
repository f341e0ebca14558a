//! Gives all replicas of a restored stream one creation time.
//!
//! From nats-server 2.15 on, that time identifies a stream. A source that meets another time copies its upstream again. The meta
//! group and the followers date a restored stream at the request, but the server that loads the archive keeps another time.
//!
//! That server takes the time of the meta group if the stream is declared again after it has loaded the archive, and before it
//! has received the empty chunk that ends the upload (`processClusterCreateStream` in `jetstream_cluster.go`). It aborts an upload
//! after five seconds without a chunk, so a slower load leaves no room for that.

use std::fmt;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::Value;
use tokio::time::timeout;

use lifeboat_client::internal::{Connection, RequestError, StreamInfo};

/// How long the end of an upload is held back.
const MAX_DELAY: Duration = Duration::from_secs(4);

/// Why the leader of a restored stream has another creation time than its followers.
#[derive(Debug, Clone)]
pub(super) enum Disagreement {
    SlowLoad,
    Rejected(RequestError),
}

/// Call it when the server has answered all chunks of the archive. `config` is that of the restore request.
pub(super) async fn share_creation_time(
    connection: &Connection,
    stream: &str,
    config: &Value,
) -> Result<(), Disagreement> {
    let sharing = async {
        // An earlier declaration would create an empty stream in place of the restored one.
        wait_for_leader(connection, stream, |_| true).await?;
        // Only the followers respond.
        let declared = connection.create_stream(stream, config).await;
        let created = declared.map_err(Disagreement::Rejected)?.created;
        wait_for_leader(connection, stream, |info| info.created == created).await
    };
    let shared = timeout(MAX_DELAY, sharing).await;
    shared.unwrap_or(Err(Disagreement::SlowLoad))
}

async fn wait_for_leader(
    connection: &Connection,
    stream: &str,
    is_ready: impl Fn(&StreamInfo) -> bool,
) -> Result<(), Disagreement> {
    let waiting = until(MAX_DELAY, || async {
        match connection.stream_info(stream).await {
            Ok(info) if info.leader().is_some() && is_ready(&info) => Probe::Ready(()),
            Ok(_) | Err(_) => Probe::Pending(String::new()),
        }
    });
    waiting.await.map_err(|_| Disagreement::SlowLoad)
}

impl Disagreement {
    /// `leader` is the server that has loaded the archive.
    pub(super) fn describe(&self, leader: Option<&str>) -> String {
        let server = leader.unwrap_or("the server that has loaded it");
        format!(
            "its replica on {server} has another creation time than the others ({self}), so a source can copy all messages again \
             after an election; restart {server} before a source reads this stream"
        )
    }
}

impl fmt::Display for Disagreement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SlowLoad => write!(f, "loading it took over {} s", MAX_DELAY.as_secs()),
            Self::Rejected(error) => error.fmt(f),
        }
    }
}

//! Waits until the cluster is ready.

use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::{Probe, until};

use super::prelude::*;
use lifeboat_client::internal::Connection;

/// How long a new meta leader may need to hear from its peers. Nodes that were replaced stay offline for ever.
const PLACES_WITHIN: Duration = Duration::from_secs(10);

/// Wait until all running nodes are healthy, and current peers of a meta group with a leader
///
/// Use it after a start, before a script that does not wait itself. On Kubernetes, all pods have to be ready first.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WaitReady {
    /// Time limit [default: 60s, and 5m for pods]
    within: Option<Within>,
}

impl fmt::Display for WaitReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("wait until the cluster is ready")
    }
}

impl Action for WaitReady {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let cluster = context.cluster();
        if let Some(release) = context.clusters.release() {
            let within = self
                .within
                .map_or(lifeboat_spec::internal::PODS_WITHIN, |within| *within);
            release.wait_ready(cluster, within).await?;
        }
        cluster.wait_ready(*self.within.unwrap_or_default()).await?;
        let nodes = cluster.nodes().len();
        if nodes > 1 && cluster.reachable().len() == nodes {
            let connections = context.recorder.clients.all();
            let waits =
                (connections.iter()).map(|(_, one)| until(PLACES_WITHIN, || can_place(one)));
            if let Some(timed_out) = join_all(waits)
                .await
                .into_iter()
                .find_map(|wait| wait.err())
            {
                context.note(format!(
                    "the cluster may not place streams yet: {timed_out}"
                ));
            }
        }
        Ok(())
    }
}

/// Requests a stream that no server can take. The rejection shows whether the leader knows all of its peers.
async fn can_place(connection: &Connection) -> Probe<()> {
    const NAME: &str = "lifeboat-no-such-place";
    let config = json!({ "name": NAME, "placement": { "tags": [NAME] } });
    match connection.create_stream(NAME, &config).await {
        Err(error) if !error.is_rejection() || error.to_string().contains("offline") => {
            Probe::Pending(error.to_string())
        }
        Ok(_) | Err(_) => Probe::Ready(()),
    }
}

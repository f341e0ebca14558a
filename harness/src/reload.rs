//! Changes the configuration of running servers.

use std::time::Duration;

use serde::Deserialize;

use crate::builder::check_extra_config;
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::wait::{Probe, until};

/// How long a server may take to reload its configuration. It usually takes some milliseconds.
const TIMEOUT: Duration = Duration::from_secs(10);
/// What a server logs, with the reason, if it keeps its old configuration.
const REJECTED: &str = "Failed to reload server configuration: ";

/// A part of `/varz`.
#[derive(Deserialize)]
struct Varz {
    config_load_time: String,
}

impl Cluster {
    /// Replaces the lines of [`ClusterBuilder::extra_config`](crate::ClusterBuilder::extra_config), and makes all
    /// running servers reload their configuration (SIGHUP). Stopped nodes use the new lines from their next start on.
    ///
    /// # Errors
    /// [`Error::BadCluster`] with the reason of the first server that rejects the lines; [`Error::Timeout`] if a server
    /// does not respond.
    pub async fn reload(&self, extra_config: impl Into<String>) -> Result<()> {
        let lines = extra_config.into();
        check_extra_config(&lines)?;
        let _guard = self.topology.lock_operations().await;
        let previous = std::mem::replace(&mut *self.topology.extra_config(), lines);
        for node in self.running() {
            if let Err(error) = self.reload_node(&node).await {
                *self.topology.extra_config() = previous;
                return Err(error);
            }
        }
        Ok(())
    }

    async fn reload_node(&self, node: &Node<'_>) -> Result<()> {
        let (topology, monitor) = (&self.topology, node.monitor()?);
        let key = topology.node(node.name(), |node| node.key)?;
        let before: Varz = monitor.get("/varz").await?;
        let logged = node.log().await?.len();
        let settings = topology.node_settings(topology.host()?, key);
        topology
            .host()?
            .reload(key, &topology.settings, &settings)
            .await?;
        let reloaded = until(TIMEOUT, || async {
            match monitor.get::<Varz>("/varz").await {
                Ok(varz) if varz.config_load_time != before.config_load_time => {
                    return Probe::Ready(Ok(()));
                }
                Ok(_) => {}
                Err(error) => return Probe::Pending(error.to_string()),
            }
            let log = node.log().await.unwrap_or_default();
            let new = log.get(logged..).unwrap_or_default();
            match new.lines().find_map(|line| line.split_once(REJECTED)) {
                Some((_, reason)) => Probe::Ready(Err(Error::BadCluster(format!(
                    "node `{}` rejects the new configuration: {reason}",
                    node.name()
                )))),
                None => Probe::Pending(String::from("the old configuration")),
            }
        });
        let reloaded = reloaded.await;
        reloaded.map_err(|timed_out| {
            let what = format!("node `{}` to reload its configuration", node.name());
            Error::timed_out(what, timed_out)
        })?
    }
}

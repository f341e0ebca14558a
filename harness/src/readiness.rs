//! Checks whether the servers of a cluster run and agree with each other.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::de::IgnoredAny;

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::monitor::MetaView;
use crate::node_state::NodeState;
use crate::server_log::tail;
use crate::wait::{Probe, until};

impl Cluster {
    /// Waits until all running nodes are healthy, know the same meta leader, and are current peers of the meta
    /// group.
    ///
    /// # Errors
    /// [`Error::Timeout`] with the condition that did not hold.
    pub async fn wait_ready(&self, within: Duration) -> Result<()> {
        until(within, || async { self.probe_ready(None).await })
            .await
            .map_err(|timed_out| Error::timed_out("the cluster to be ready", timed_out))
    }

    /// Checks the conditions of [`Cluster::wait_ready`] once. If `peers` is given, the meta group must have
    /// exactly that many peers.
    pub(crate) async fn probe_ready(&self, peers: Option<usize>) -> Probe<()> {
        match self.find_obstacle(peers).await {
            Ok(None) => Probe::Ready(()),
            Ok(Some(obstacle)) => Probe::Pending(obstacle),
            Err(error) => Probe::Pending(error.to_string()),
        }
    }

    /// Returns the first condition that does not hold.
    async fn find_obstacle(&self, peers: Option<usize>) -> Result<Option<String>> {
        self.check_alive().await?;
        let nodes = self.running();
        if nodes.is_empty() {
            return Ok(Some(String::from("no node is running")));
        }
        let mut leaders = BTreeSet::new();
        let mut leader_view = None;
        for node in &nodes {
            let monitor = node.monitor()?;
            let health = monitor.health().await?;
            if !health.is_ok() {
                let reason = health.error.unwrap_or(health.status);
                return Ok(Some(format!("{} is not healthy: {reason}", node.name())));
            }
            // A standalone server has no meta group.
            let Some(view) = monitor.meta_group().await? else {
                continue;
            };
            if view.leader.is_empty() {
                return Ok(Some(format!("{} knows no meta leader", node.name())));
            }
            leaders.insert(view.leader.clone());
            if view.leader == node.name() {
                leader_view = Some(view);
            }
        }
        if leaders.len() > 1 {
            return Ok(Some(format!(
                "nodes report different meta leaders: {leaders:?}"
            )));
        }
        let Some(view) = leader_view else {
            let unconfirmed = format!("{leaders:?} does not confirm that it is the meta leader");
            return Ok((!leaders.is_empty()).then_some(unconfirmed));
        };
        let names = nodes.iter().map(|node| node.name());
        Ok(find_missing_peer(&view, names, peers))
    }

    /// Makes every server load the accounts of the operator, which it would do at their first use. A server that loads an
    /// account while it creates the first stream of that account can delete the files of the stream.
    pub(crate) async fn load_accounts(&self, within: Duration) -> Result<()> {
        for node in self.nodes() {
            let monitor = node.monitor()?;
            for login in &self.topology.settings.accounts {
                let endpoint = format!("/connz?acc={}", login.account_id);
                let loaded = until(within, || async {
                    match monitor.get::<IgnoredAny>(&endpoint).await {
                        Ok(_) => Probe::Ready(()),
                        Err(error) => Probe::Pending(error.to_string()),
                    }
                });
                loaded.await.map_err(|timed_out| {
                    Error::timed_out("the accounts to be loaded", timed_out)
                })?;
            }
        }
        Ok(())
    }

    /// Checks that no server has exited unexpectedly.
    ///
    /// # Errors
    /// [`Error::Exited`] with the end of the log of the first server that did.
    pub async fn check_alive(&self) -> Result<()> {
        match self.unexpected_exits().await?.into_iter().next() {
            Some(exited) => Err(exited),
            None => Ok(()),
        }
    }

    /// Returns an [`Error::Exited`] for each server that should be running, but has exited.
    ///
    /// # Errors
    /// If the state of a server cannot be read.
    pub async fn unexpected_exits(&self) -> Result<Vec<Error>> {
        let running: Vec<_> = self
            .topology
            .nodes()
            .iter()
            .filter(|node| node.state == NodeState::Running)
            .map(|node| (node.key, node.name.clone()))
            .collect();
        // Another system starts its servers again.
        let Ok(host) = self.topology.host() else {
            return Ok(Vec::new());
        };
        let mut exits = Vec::new();
        for (key, node) in running {
            if let Some(status) = host.exit_status(key).await? {
                exits.push(Error::Exited {
                    node,
                    status,
                    log_tail: tail(&host.log(key).await.unwrap_or_default()),
                });
            }
        }
        Ok(exits)
    }
}

/// Describes the first node that is not a current peer of the meta group, according to its leader. If `size` is
/// given, the group must also have exactly that many peers.
pub(crate) fn find_missing_peer<'a>(
    view: &MetaView,
    mut nodes: impl Iterator<Item = &'a str>,
    size: Option<usize>,
) -> Option<String> {
    if let Some(size) = size.filter(|size| *size != view.cluster_size) {
        return Some(format!(
            "the meta group has {} of {size} peers",
            view.cluster_size
        ));
    }
    nodes.find_map(|name| {
        let peer = view.replicas.iter().find(|peer| peer.name == name);
        match peer {
            _ if view.leader == name => None,
            Some(peer) if peer.current => None,
            Some(peer) => Some(format!(
                "{name} is {} operations behind in the meta group",
                peer.lag
            )),
            None => Some(format!("{name} is not in the meta group")),
        }
    })
}

//! Syncs the disks that can lose their power, and records what the checkers need to know about them.

use std::time::Duration;

use lifeboat_harness::{Capability, Node};
use lifeboat_wait::{Probe, until};
use serde_json::Value;

use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, not_run};
use crate::history::{DiskEvent, Event};
use lifeboat_spec::internal::Nodes;

const RESPONSE_WITHIN: Duration = Duration::from_secs(30);

impl<'a> DrillContext<'a> {
    /// Syncs the new streams and consumers. Those of a real system are older than its `sync_interval`.
    pub(crate) async fn prepare_disks(&self) -> Outcome {
        for cluster in self.clusters.all() {
            let nodes = cluster.nodes();
            if cluster.check_capability(Capability::DiskFailure).is_ok() {
                let interval = sync_interval_us(&nodes[0]).await?;
                self.record_disks(&nodes, DiskEvent::SyncInterval(interval));
                self.sync_disks(&nodes).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn sync_disks(&self, nodes: &[Node<'_>]) -> Outcome {
        let began_us = self.recorder.history.now_us();
        for node in nodes {
            node.sync_disk().await.map_err(not_run)?;
        }
        self.record_disks(nodes, DiskEvent::Synced(began_us));
        Ok(())
    }

    /// Injects a fault that syncs the disk first.
    pub(crate) async fn break_disk(
        &self,
        node: &Node<'_>,
        fault: impl Future<Output = lifeboat_harness::Result<()>>,
    ) -> Outcome {
        let began_us = self.recorder.history.now_us();
        fault.await.map_err(not_run)?;
        self.record_disks(std::slice::from_ref(node), DiskEvent::Synced(began_us));
        let name = node.name();
        self.note(format!(
            "this has synced {name}: a power failure can't lose its earlier writes"
        ));
        Ok(())
    }

    pub(crate) fn record_disks(&self, nodes: &[Node<'_>], what: DiskEvent) {
        let nodes = nodes.iter().map(|node| node.name().to_owned()).collect();
        self.record(Event::Disk { nodes, what });
    }

    /// Finds some nodes and regions, or else all nodes.
    pub(crate) async fn nodes_or_all(&self, nodes: Option<&Nodes>) -> Outcome<Vec<Node<'a>>> {
        let Some(nodes) = nodes else {
            return Ok(self.cluster().nodes());
        };
        let mut names = self.select_all(nodes).await?;
        names.sort();
        names.dedup();
        Ok(names.iter().map(|name| self.cluster().node(name)).collect())
    }
}

/// Asks a server, because its setting can come from the scenario, a configuration file, or its defaults.
async fn sync_interval_us(node: &Node<'_>) -> Outcome<u64> {
    let monitor = node.monitor().map_err(not_run)?;
    let interval = until(RESPONSE_WITHIN, || async {
        let jsz = match monitor.get::<Value>("/jsz").await {
            Ok(jsz) => jsz,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        match jsz["config"]["sync_interval"].as_u64() {
            _ if jsz["config"]["sync_always"] == true => Probe::Ready(0),
            Some(interval_ns) => Probe::Ready(interval_ns.div_ceil(1000)),
            None => Probe::Pending(String::from("the server reports no sync_interval")),
        }
    });
    interval.await.map_err(not_run)
}

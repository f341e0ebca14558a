//! The steps that work on Kubernetes, and what they do to a release.

use super::Scope;
use crate::at::Result;
use crate::release::ChartSpec;

/// The steps that change a release.
pub const RELEASE_STEPS: [&str; 4] = ["delete_pod", "scale", "restart_rollout", "helm_upgrade"];

/// The other steps that work on Kubernetes: `kill`, and those that need only clients.
pub const SHARED_STEPS: [&str; 40] = [
    "apply_config",
    "backup",
    "backup_account",
    "create_consumer",
    "update_consumer",
    "delete_consumer",
    "create_stream",
    "delete_messages",
    "delete_stream",
    "delay_message",
    "disconnect_clients",
    "drop_message",
    "ensure_streams",
    "exec",
    "kill",
    "meta_rescue",
    "meta_step_down",
    "name_node",
    "name_replicas",
    "peer_remove",
    "publish",
    "purge",
    "put_objects",
    "read_bucket",
    "read_objects",
    "restore",
    "restore_account",
    "run",
    "save_config",
    "start_app",
    "start_workload",
    "step_down",
    "stop_app",
    "stop_workload",
    "stream_peer_remove",
    "update",
    "wait_app",
    "wait_consumed",
    "wait_ready",
    "wait_replicas",
];

impl Scope {
    pub fn is_on_kubernetes(&self) -> bool {
        self.setup.is_on_kubernetes()
    }

    /// Checks that a kind of step works where the drill runs.
    pub fn check_platform(&self, step: &str) -> Result<()> {
        let message = match (self.is_on_kubernetes(), RELEASE_STEPS.contains(&step)) {
            (false, true) => format!("`{step}` works only on Kubernetes: add a [kubernetes] table"),
            (true, false) if !SHARED_STEPS.contains(&step) => format!(
                "`{step}` does not work on Kubernetes, which runs the servers itself; use one of {}, kill or exec",
                RELEASE_STEPS.join(", ")
            ),
            (false, false) | (true, _) => return Ok(()),
        };
        Err(self.step_error(message))
    }

    /// Checks that a field which a release does not support is not set.
    pub fn refuse_on_kubernetes(&self, is_set: bool, field: &str, advice: &str) -> Result<()> {
        match is_set && self.is_on_kubernetes() {
            true => {
                Err(self.step_error(format!("`{field}` does not work on Kubernetes: {advice}")))
            }
            false => Ok(()),
        }
    }

    /// Adds the names of the nodes that a release gets.
    pub fn scale(&mut self, pods: usize) {
        self.added_nodes = self
            .added_nodes
            .max(pods.saturating_sub(self.setup.cluster.nodes));
        self.effects.added_nodes = self.added_nodes;
    }

    pub fn upgrade_release(&mut self, change: impl FnOnce(&ChartSpec) -> ChartSpec) {
        let release = self.setup.cluster.release.as_ref();
        self.effects
            .charts
            .extend(release.map(|release| change(&release.chart)));
    }
}

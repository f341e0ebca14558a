//! Repairs a slow or failed disk.

use lifeboat_harness::{Capability, Runtime};

use super::prelude::*;

/// End `slow_disk` or `fail_disk`. A failed disk has to be mounted again, so its server is killed and started
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RepairDisk {
    /// Node with the disk
    node: At<NodeSelector>,
}

impl fmt::Display for RepairDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "repair the disk of {}", self.node)
    }
}

impl Action for RepairDisk {
    const REQUIRES: Option<Capability> = Some(Capability::DiskFailure);
    const WEIGHT: usize = 2;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        repair(context, &context.node(&self.node).await?).await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let fault = plan.choose(&["fail_disk", "slow_disk"]);
        if fault == "slow_disk" {
            (Runtime::Process.check_capability(Capability::SlowDisk)).ok()?;
        }
        let node = plan.break_disk(fault)?;
        Some(json!({ "node": node }))
    }
}

pub(super) async fn repair(context: &DrillContext<'_>, node: &Node<'_>) -> Outcome {
    // A restart would hide that the server has panicked. It may well exit because of its disk.
    let exits = context.cluster().unexpected_exits().await;
    for exit in exits.map_err(not_run)? {
        let _is_panic = context.record_panic(&exit);
    }
    let repaired = node.repair_disk().await;
    if repaired.map_err(|error| context.start_error(error))? {
        context.note(format!("restarted {}", node.name()));
    }
    Ok(())
}

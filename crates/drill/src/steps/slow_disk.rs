//! Slows down the disk of a running server.

use lifeboat_harness::Capability;

use super::prelude::*;
use lifeboat_spec::internal::Size;

/// Slow down or stall the disk of a running server, until `repair_disk` or until it is paused or stopped
///
/// Each write of the server then goes straight to the disk, and counts as at least 4KiB: at 400KiB per second, the server
/// makes at most 100 writes a second. A `power_off` during that time loses nothing.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlowDisk {
    /// Node with the disk
    node: At<NodeSelector>,
    /// Bytes that it writes per second, such as `1MiB` [default: none, so that it stalls]
    to: Option<Size>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for SlowDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to {
            Some(rate) => write!(f, "slow the disk of {} down to {rate}/s", self.node),
            None => write!(f, "stall the disk of {}", self.node),
        }
    }
}

impl Action for SlowDisk {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::SlowDisk);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let (name, rate) = (self.name.as_deref(), self.to.map_or(0, Size::bytes));
        let inject = async |node: &Node<'_>| context.break_disk(node, node.slow_disk(rate)).await;
        (context.inject_fault("slow disk", &self.node, name, inject)).await
    }

    /// Later steps meet the slow disk. A stall would make most of them time out, so `repair_disk` draws those.
    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_durable()?;
        let node = plan.pick(PlannedState::Running)?;
        Some(json!({ "node": node, "to": "2MiB" }))
    }
}

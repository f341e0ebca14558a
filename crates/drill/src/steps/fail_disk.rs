//! Fails the disk of a running server.

use lifeboat_harness::Capability;

use super::prelude::*;

/// Make the reads and writes of a running server fail with I/O errors, until `repair_disk` or until it is stopped
///
/// The disk is synced first, so a later `power_off` loses nothing of what was written before.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FailDisk {
    /// Node with the disk
    node: At<NodeSelector>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for FailDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fail the disk of {}", self.node)
    }
}

impl Action for FailDisk {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::DiskFailure);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let name = self.name.as_deref();
        let inject = async |node: &Node<'_>| context.break_disk(node, node.fail_disk()).await;
        (context.inject_fault("disk failure", &self.node, name, inject)).await
    }
}

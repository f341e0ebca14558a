//! Fills the disk of a node.

use lifeboat_harness::Capability;

use super::prelude::*;

/// Fill the disk of a node; `[cluster]` needs `disk`
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FillDisk {
    /// Node with the disk
    node: At<NodeSelector>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for FillDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fill the disk of {}", self.node)
    }
}

impl Action for FillDisk {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::FullDisk);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        if scope.cluster().disk_bytes.is_none() {
            let message =
                "only a disk of limited size can be filled: add `disk = \"64MiB\"` to the cluster";
            return Err(self.node.error(message));
        }
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let name = self.name.as_deref();
        let inject = async |node: &Node<'_>| node.fill_disk().await.map_err(not_run);
        context
            .inject_fault("full disk", &self.node, name, inject)
            .await
    }
}

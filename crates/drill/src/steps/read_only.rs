//! Makes a store read-only.

use lifeboat_harness::Capability;

use super::prelude::*;

/// Make the store of a stopped node read-only
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadOnly {
    /// Node with the store
    node: At<NodeSelector>,
}

impl fmt::Display for ReadOnly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "make the store of {} read-only", self.node)
    }
}

impl Action for ReadOnly {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::ReadOnlyStore);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let inject = async |node: &Node<'_>| node.set_read_only(true).await.map_err(not_run);
        context
            .inject_fault("read-only store", &self.node, None, inject)
            .await
    }
}

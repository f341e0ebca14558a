//! Makes a store writable again.

use lifeboat_harness::Capability;

use super::prelude::*;

/// Make the store of a stopped node writable again
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Writable {
    /// Node with the store
    node: At<NodeSelector>,
}

impl fmt::Display for Writable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "make the store of {} writable", self.node)
    }
}

impl Action for Writable {
    const REQUIRES: Option<Capability> = Some(Capability::ReadOnlyStore);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.node(&self.node).await?;
        node.set_read_only(false).await.map_err(not_run)
    }
}

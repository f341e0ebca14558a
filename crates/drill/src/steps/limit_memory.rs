//! Limits the memory of a server.

use lifeboat_harness::Capability;

use super::prelude::*;
use lifeboat_spec::internal::Size;

/// Limit the memory of a server; it is killed if it needs more
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LimitMemory {
    /// Node to limit
    node: At<NodeSelector>,
    /// Memory limit [default: remove the limit]
    to: Option<Size>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for LimitMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to {
            Some(size) => write!(f, "limit the memory of {} to {size}", self.node),
            None => write!(f, "remove the memory limit of {}", self.node),
        }
    }
}

impl Action for LimitMemory {
    const IS_FAULT: bool = true;
    const REQUIRES: Option<Capability> = Some(Capability::MemoryLimit);

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let name = self.name.as_deref();
        let Some(size) = self.to else {
            let node = context.select_and_name(&self.node, name).await?;
            return node.limit_memory(None).await.map_err(not_run);
        };
        let inject = async |node: &Node<'_>| {
            let limited = node.limit_memory(Some(size.bytes())).await;
            limited.map_err(not_run)
        };
        context
            .inject_fault("memory limit", &self.node, name, inject)
            .await
    }
}

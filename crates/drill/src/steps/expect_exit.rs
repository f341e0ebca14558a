//! Expects that a server exits on its own.

use super::prelude::*;

/// Expect that a server exits on its own
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExpectExit {
    /// Node whose server exits
    node: At<NodeSelector>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for ExpectExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "expect that the server of {} exits", self.node)
    }
}

impl Action for ExpectExit {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.node(&self.node).await?;
        let status = node.wait_exit(*self.within).await?;
        context.note(format!("the server of {} exited: {status}", node.name()));
        Ok(())
    }
}

//! Expects that a server does not start.

use lifeboat_harness::Error as HarnessError;

use super::prelude::*;

/// Expect that a stopped server exits with an error when it is started
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExpectStartFailure {
    /// Node to start
    node: At<NodeSelector>,
}

impl fmt::Display for ExpectStartFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "expect that {} does not start", self.node)
    }
}

impl Action for ExpectStartFailure {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.node(&self.node).await?;
        match node.start().await {
            Err(error) if context.record_panic(&error) => Err(failed(error)),
            Err(HarnessError::Exited {
                status, log_tail, ..
            }) => {
                let last = log_tail.lines().last().unwrap_or_default();
                context.note(format!("{} exited ({status}): {last}", node.name()));
                Ok(())
            }
            Err(error) => Err(not_run(error)),
            Ok(()) => Err(failed(format!("{} started", node.name()))),
        }
    }
}

//! Restarts the pods of a release.

use super::prelude::*;
use crate::environment::Operation;

/// Replace the pods one at a time, as `kubectl rollout restart` does, and wait until all are ready
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestartRollout {
    /// Time limit [default: 5m]
    within: Option<Within>,
}

impl fmt::Display for RestartRollout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("restart the rollout")
    }
}

impl Action for RestartRollout {
    const IS_FAULT: bool = true;

    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context
            .change_release(
                "restart",
                &[],
                Operation::Restart,
                self.within.as_deref().copied(),
            )
            .await
    }
}

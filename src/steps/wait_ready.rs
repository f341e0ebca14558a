//! Waits until the cluster is ready.

use super::prelude::*;

/// Wait until all running nodes are healthy, and current peers of a meta group with a leader
///
/// Use it after a start, before a script that does not wait itself.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WaitReady {
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for WaitReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("wait until the cluster is ready")
    }
}

impl Action for WaitReady {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        Ok(context.cluster().wait_ready(*self.within).await?)
    }
}

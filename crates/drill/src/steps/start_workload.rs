//! Starts the clients of the workload again.

use super::prelude::*;
use crate::environment::ClientKind;

/// Start the stopped publishers and consumers of the workload
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StartWorkload {
    /// Clients to start [default: both]
    only: Option<ClientKind>,
}

impl fmt::Display for StartWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start the {}", ClientKind::describe(self.only))
    }
}

impl Action for StartWorkload {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.recorder.clients.switches().turn_on(self.only);
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let were_stopped = std::mem::take(&mut plan.require_subjects()?.are_consumers_stopped);
        were_stopped.then(|| json!({}))
    }
}

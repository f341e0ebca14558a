//! Stops the clients of the workload.

use super::prelude::*;
use crate::environment::ClientKind;

/// Stop the publishers and consumers of the workload; steps can still publish
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StopWorkload {
    /// Clients to stop [default: both]
    only: Option<ClientKind>,
}

impl fmt::Display for StopWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stop the {}", ClientKind::describe(self.only))
    }
}

impl Action for StopWorkload {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context
            .recorder
            .clients
            .switches()
            .turn_off(self.only)
            .await;
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let were_stopped =
            std::mem::replace(&mut plan.require_subjects()?.are_consumers_stopped, true);
        (!were_stopped).then(|| json!({ "only": "consumers" }))
    }
}

//! Waits until the workers of the applications are done.

use super::prelude::*;
use crate::environment::{CONSUMED_WITHIN, wait_at_most};
use lifeboat_spec::internal::Time;

/// A service can start its worker in the background, and a library takes its time to replace an ordered consumer.
const WORKER_WITHIN: std::time::Duration = std::time::Duration::from_secs(20);
const DELIVERY_WITHIN: std::time::Duration = std::time::Duration::from_secs(2);

/// Wait until your clients have acknowledged all messages of their consumers
///
/// The step fails if the workers stall. With `delivery` in `[expect]`, the step then returns, and the result names the cause.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WaitConsumed {
    /// Time without progress after which the workers have stalled [default: 35s, or as long as their traffic needs]
    idle: Option<Time>,
    /// Time limit for workers that make progress [default: 5m]
    within: Option<Within>,
}

impl fmt::Display for WaitConsumed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("wait until the workers have consumed their messages")
    }
}

impl Action for WaitConsumed {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let has_worker = || !context.workers().is_empty();
        if context.has_orders() {
            // The checker finds the orders that need a worker.
            let is_active = || context.apps.total(|activity| activity.delivered) > 0;
            wait_at_most(DELIVERY_WITHIN, || has_worker() || is_active()).await;
        } else if !wait_at_most(WORKER_WITHIN, has_worker).await {
            return Err(not_run(
                "no recorded client uses a consumer; start your worker at the address of the drill, or remove this step",
            ));
        }
        let within = self.within.map_or(CONSUMED_WITHIN, |within| *within);
        context
            .wait_consumed(self.idle.as_deref().copied(), within)
            .await
    }
}

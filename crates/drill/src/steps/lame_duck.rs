//! Stops a server in lame duck mode, with a deadline.

use super::prelude::*;
use lifeboat_spec::internal::Time;

/// Put a server into lame duck mode, and wait until it has exited. `stop` does the same without a deadline
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LameDuck {
    /// Node to stop
    node: At<NodeSelector>,
    /// Kill the server if it still runs after this time, as Kubernetes does after its grace period [default: 30s]
    kill_after: Option<Time>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

const GRACE_PERIOD: std::time::Duration = std::time::Duration::from_secs(30);

impl fmt::Display for LameDuck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "put {} into lame duck mode", self.node)?;
        let mut deadline = self.kill_after.iter();
        deadline.try_for_each(|time| write!(f, " for at most {:?}", **time))
    }
}

impl Action for LameDuck {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let limit = self.kill_after.map_or(GRACE_PERIOD, |time| *time);
        let inject = async |node: &Node<'_>| {
            if !node.lame_duck(limit).await.map_err(not_run)? {
                context.note(format!("{} was killed after {limit:?}", node.name()));
            }
            Ok(())
        };
        (context.inject_fault("lame duck", &self.node, self.name.as_deref(), inject)).await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick_to_stop()?;
        plan.set_state(&node, PlannedState::Stopped);
        // Servers give up their leaderships at once, and close their stores about a second later.
        let limit = plan.choose(&["10ms", "300ms", "1010ms"]);
        Some(json!({ "node": node, "kill_after": limit }))
    }
}

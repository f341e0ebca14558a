//! Kills a server.

use super::prelude::*;
use crate::environment::Operation;

/// Kill a server with SIGKILL, as a crash does
///
/// On Kubernetes, it starts again in its pod. As the first process of its container, it gets SIGABRT instead.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Kill {
    /// Node to kill
    node: At<NodeSelector>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
    /// Also delete its disk
    #[serde(default)]
    wipe: bool,
}

impl fmt::Display for Kill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let disk = if self.wipe { " and wipe its disk" } else { "" };
        write!(f, "kill {}{disk}", self.node)
    }
}

impl Action for Kill {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.refuse_on_kubernetes(self.wipe, "wipe", "use `delete_pod` with `volume = true`")?;
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        if context.setup.is_on_kubernetes() {
            let node = context
                .select_and_name(&self.node, self.name.as_deref())
                .await?;
            return context
                .change_release("kill", &[node.name().to_owned()], Operation::Kill, None)
                .await;
        }
        context
            .kill(&self.node, self.name.as_deref(), self.wipe)
            .await
    }

    fn fault(&self) -> Option<String> {
        self.wipe.then(|| String::from("wipe"))
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick_to_stop()?;
        plan.set_state(&node, PlannedState::Stopped);
        Some(json!({ "node": node }))
    }
}

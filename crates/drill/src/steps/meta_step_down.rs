//! Changes the meta leader.

use super::prelude::*;

/// Make the meta leader step down
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MetaStepDown {}

impl fmt::Display for MetaStepDown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("make the meta leader step down")
    }
}

impl Action for MetaStepDown {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let leader = context.cluster().step_down_meta().await;
        let leader = leader.map_err(StepError::of_admin_request)?;
        context.note(format!("{leader} is the new meta leader"));
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_peers()?;
        plan.require_quorum()?;
        Some(json!({}))
    }
}

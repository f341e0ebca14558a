//! Lets the workload run.

use lifeboat_wait::pause_for;

use super::prelude::*;
use lifeboat_spec::internal::Time;

/// Let the workload run for some time, such as `run = "10s"`
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Run(Time);

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "let the workload run for {:?}", *self.0)
    }
}

impl Action for Run {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, _context: &DrillContext<'_>) -> Outcome {
        pause_for(*self.0).await;
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let time = match plan.subjects {
            Some(_) => plan.choose(&["200ms", "700ms"]),
            None => plan.choose(&["200ms", "1s", "3s", "6s"]),
        };
        Some(json!(time))
    }
}

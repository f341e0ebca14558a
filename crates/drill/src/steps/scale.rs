//! Scales the `StatefulSet` of a release.

use super::prelude::*;
use crate::environment::Operation;
use lifeboat_model::internal::count;
use lifeboat_spec::internal::MAX_CLUSTER_NODES;

/// Set the number of pods, and wait until their servers run
///
/// As with `kubectl scale`, the routes and the peers of the meta group stay as they are.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scale {
    /// Number of pods
    #[schemars(range(min = 0, max = MAX_CLUSTER_NODES))]
    pods: At<u64>,
    /// Time limit [default: 5m]
    within: Option<Within>,
}

impl fmt::Display for Scale {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "scale to {}", count(*self.pods, "pod"))
    }
}

impl Scale {
    fn pods(&self) -> usize {
        usize::try_from(*self.pods).unwrap_or(usize::MAX)
    }
}

impl Action for Scale {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        self.pods.in_range(0..=MAX_CLUSTER_NODES, "pods")?;
        scope.scale(self.pods());
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context
            .change_release(
                "scale",
                &[],
                Operation::Scale(self.pods()),
                self.within.as_deref().copied(),
            )
            .await
    }
}

//! Rescues a meta group without a quorum.

use std::time::Duration;

use lifeboat_harness::Error as HarnessError;
use lifeboat_wait::{Probe, until};

use super::prelude::*;

/// Rescue a meta group that lost its quorum: make it smaller
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MetaRescue {
    /// Surviving node that receives the request
    node: At<NodeSelector>,
    /// New size of the quorum [default: 1]
    #[schemars(range(min = 0, max = MAX_QUORUM))]
    quorum: Option<At<u64>>,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

/// How long a server may need to notice that the meta leader is lost.
const NOTICED_WITHIN: Duration = Duration::from_secs(30);
/// The error code of a rescue that is not possible, such as while there is a leader.
const NOT_APPLIED: u32 = 10224;
const MAX_QUORUM: u64 = 15;

impl MetaRescue {
    fn quorum(&self) -> u64 {
        self.quorum.as_ref().map_or(1, |quorum| **quorum)
    }
}

impl fmt::Display for MetaRescue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quorum = self.quorum();
        write!(
            f,
            "rescue the meta group on {} with a quorum of {quorum}",
            self.node
        )
    }
}

impl Action for MetaRescue {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        if let Some(quorum) = &self.quorum {
            // Servers reject 0, which a drill can test.
            quorum.in_range(0..=MAX_QUORUM, "nodes")?;
        }
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.select(&self.node).await?;
        let quorum = usize::try_from(self.quorum()).unwrap_or(usize::MAX);
        let cluster = context.cluster();
        let rescued = until(NOTICED_WITHIN, || async {
            match cluster.meta_rescue(&node, quorum).await {
                Err(HarnessError::Rejected {
                    err_code: NOT_APPLIED,
                    description,
                    ..
                }) if !self.fails => Probe::Pending(description),
                response => Probe::Ready(response),
            }
        });
        let leader = rescued.await.map_err(failed)?;
        let leader = leader.map_err(StepError::of_admin_request)?;
        context.note(format!("{leader} is the meta leader"));
        Ok(())
    }

    fn must_fail(&self) -> bool {
        self.fails
    }
}

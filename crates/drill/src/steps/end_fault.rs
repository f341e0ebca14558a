//! Ends a standard fault.

use super::prelude::*;

/// Wait until the fault of `begin_fault` has hit, and the cluster has recovered
///
/// The drill is inconclusive if the fault has met no traffic.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EndFault {}

impl fmt::Display for EndFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("end the fault")
    }
}

impl Action for EndFault {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.expect_open_fault(true)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.end_fault().await
    }
}

//! Prepares a standard fault.

use super::prelude::*;
use crate::spec::Fault;

/// Let a standard fault hit the next messages of your clients
///
/// The step returns at once. Broken servers recover in the background, and `end_fault` waits for that.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BeginFault {
    /// The fault
    fault: Fault,
}

impl fmt::Display for BeginFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "begin the fault {}", self.fault)
    }
}

impl Action for BeginFault {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.expect_open_fault(false)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.begin_fault(self.fault);
        Ok(())
    }
}

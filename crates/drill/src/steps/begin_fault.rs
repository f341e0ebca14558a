//! Prepares a standard fault.

use super::prelude::*;
use crate::environment::FaultSettings;
use lifeboat_spec::internal::{Fault, Time};

const MAX_CALL: u64 = 1000;

/// Let a standard fault hit the next messages of your clients
///
/// The step does not wait for the messages. Servers and services recover in the background, and `end_fault` waits for that.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BeginFault {
    /// The fault
    fault: Fault,
    /// Application that crashes, or whose work is slow or fails [default: the first one]
    app: Option<At<String>>,
    /// Which call to a dependency the fault hits, counted from the next delivery [default: 1]
    #[schemars(range(min = 1, max = MAX_CALL))]
    call: Option<At<u64>>,
    /// Dependency of a `dependency-outage` [default: the one of the next call]
    dependency: Option<String>,
    /// Length of an `outage` or a `dependency-outage` [default: 3m, or 3s]
    #[serde(rename = "for")]
    length: Option<Time>,
}

impl fmt::Display for BeginFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "begin the fault {}", self.fault)?;
        self.call
            .iter()
            .try_for_each(|call| write!(f, " at call {}", **call))
    }
}

impl Action for BeginFault {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        if let Some(call) = &self.call {
            call.in_range(1..=MAX_CALL, "calls")?;
        }
        scope.service(self.fault, self.app.as_ref())?;
        scope.expect_open_fault(false)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let settings = FaultSettings {
            fault: self.fault,
            app: self.app.as_deref().cloned(),
            call: self.call.as_deref().copied().unwrap_or(1),
            dependency: self.dependency.clone(),
            length: self.length.as_deref().copied(),
        };
        context.begin_fault(settings).await
    }
}

//! Closes the connections of the applications.

use super::prelude::*;
use crate::environment::{Aim, Effect};
use lifeboat_spec::internal::{MessageKind, Time};

/// Close all connections of your clients, now or at a message
///
/// With `kind`, `stream` or `after`, the step returns at once, and the connections end before that message arrives.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DisconnectClients {
    /// Kind of the message [default: any]
    kind: Option<MessageKind>,
    /// Stream of the message [default: any]
    stream: Option<At<String>>,
    /// Number of such messages that pass first [default: 0]
    after: Option<u64>,
    /// How long new connections get no response [default: no time]
    #[serde(rename = "for")]
    outage: Option<Time>,
}

impl DisconnectClients {
    fn aim(&self) -> Option<Aim> {
        let waits = self.kind.is_some() || self.stream.is_some() || self.after.is_some();
        waits.then(|| Aim::after(self.after.unwrap_or(0), self.kind, self.stream.as_deref()))
    }
}

impl fmt::Display for DisconnectClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("disconnect the clients")?;
        self.aim()
            .iter()
            .try_for_each(|aim| write!(f, " at {aim}"))?;
        self.outage
            .iter()
            .try_for_each(|time| write!(f, " for {:?}", **time))
    }
}

impl Action for DisconnectClients {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let faults = context.apps.faults();
        let outage = self.outage.as_deref().copied().unwrap_or_default();
        match self.aim() {
            Some(aim) => faults.add(aim, Effect::Disconnect(outage)),
            None if context.has_service_failed() => {}
            None if context.apps.open_connections() == 0 => {
                return Err(not_run("no recorded client is connected"));
            }
            None => faults.disconnect(outage, &|event| context.record(event)),
        }
        Ok(())
    }
}

//! Delays a message between the applications and the servers.

use super::prelude::*;
use crate::environment::{Aim, Effect};
use lifeboat_spec::internal::{MessageKind, Time};

/// Delay the next message of a kind, and all that follows it on its connection
///
/// The step returns at once. The drill is inconclusive if no such message follows.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DelayMessage {
    /// Kind of the message
    kind: MessageKind,
    /// Length of the delay
    by: Time,
    /// Stream of the message [default: any]
    stream: Option<At<String>>,
    /// Number of such messages that pass first [default: 0]
    after: Option<u64>,
}

impl DelayMessage {
    fn aim(&self) -> Aim {
        Aim::after(
            self.after.unwrap_or(0),
            Some(self.kind),
            self.stream.as_deref(),
        )
    }
}

impl fmt::Display for DelayMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "delay {} by {:?}", self.aim(), *self.by)
    }
}

impl Action for DelayMessage {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context
            .apps
            .faults()
            .add(self.aim(), Effect::Delay(*self.by));
        Ok(())
    }
}

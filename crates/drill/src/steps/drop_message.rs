//! Drops messages between the applications and the servers.

use super::prelude::*;
use crate::environment::{Aim, Effect};
use lifeboat_spec::internal::MessageKind;

const MAX_MESSAGES: u64 = 1_000_000;

/// Drop the next message of a kind between your clients and the servers
///
/// The step returns at once. The drill is inconclusive if no such message follows.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DropMessage {
    /// Kind of the message
    kind: MessageKind,
    /// Stream of the message [default: any]
    stream: Option<At<String>>,
    /// Number of such messages that pass first [default: 0]
    after: Option<u64>,
    /// Number of messages to drop [default: 1]
    #[schemars(range(min = 1, max = MAX_MESSAGES))]
    messages: Option<At<u64>>,
}

impl DropMessage {
    fn aim(&self) -> Aim {
        Aim {
            messages: self.messages.as_deref().copied().unwrap_or(1),
            ..Aim::after(
                self.after.unwrap_or(0),
                Some(self.kind),
                self.stream.as_deref(),
            )
        }
    }
}

impl fmt::Display for DropMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "drop {}", self.aim())
    }
}

impl Action for DropMessage {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, _scope: &mut Scope) -> Result<()> {
        self.messages
            .iter()
            .try_for_each(|number| number.in_range(1..=MAX_MESSAGES, "messages").map(drop))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.apps.faults().add(self.aim(), Effect::Drop);
        Ok(())
    }
}

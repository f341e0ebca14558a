//! Waits until an application has done some work.

use super::prelude::*;
use lifeboat_model::internal::count;

const MAX_MESSAGES: u64 = 1_000_000;

/// Wait until an application has published and received more messages
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WaitApp {
    /// Application to wait for
    app: At<String>,
    /// Number of its messages that streams have to acknowledge from now on
    #[schemars(range(min = 1, max = MAX_MESSAGES))]
    published: Option<At<u64>>,
    /// Number of messages that it has to receive from now on
    #[schemars(range(min = 1, max = MAX_MESSAGES))]
    received: Option<At<u64>>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for WaitApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let goals = [("published", &self.published), ("received", &self.received)];
        let goals = goals.into_iter().filter_map(|(verb, number)| {
            Some(format!("{verb} {}", count(**number.as_ref()?, "message")))
        });
        let goals: Vec<_> = goals.collect();
        write!(f, "wait until app {} has {}", self.app, goals.join(" and "))
    }
}

impl Action for WaitApp {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.app(&self.app)?;
        if self.published.is_none() && self.received.is_none() {
            return Err(self
                .app
                .error("add `published` or `received`, with a number of messages"));
        }
        let mut numbers = self.published.iter().chain(&self.received);
        numbers.try_for_each(|number| number.in_range(1..=MAX_MESSAGES, "messages").map(drop))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let [published, received] = [&self.published, &self.received]
            .map(|number| number.as_deref().copied().unwrap_or_default());
        context
            .apps
            .wait_for(&self.app, published, received, *self.within)
            .await
    }
}

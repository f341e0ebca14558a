//! Deletes a stream.

use super::prelude::*;
use crate::history::Presence;
use lifeboat_engine::internal::backup;

/// Delete a stream, and wait until it is gone
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteStream {
    /// Stream to delete
    stream: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for DeleteStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "delete {}", self.stream)
    }
}

impl Action for DeleteStream {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream).map(drop)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        // A rejected request must not explain a loss.
        if !self.fails {
            let stream = (*self.stream).clone();
            context.record(Event::DeleteStarted { stream });
        }
        let connection = context.connection_to(&self.stream).await?;
        let deleted = backup::delete_stream(&connection, &self.stream, *self.within).await;
        deleted.map_err(failed)?;
        (context.intent.lock()).set_presence(&self.stream, Presence::Deleted);
        Ok(())
    }

    fn must_fail(&self) -> bool {
        self.fails
    }
}

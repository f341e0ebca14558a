//! Creates the missing streams and consumers, like a service at its start.

use super::prelude::*;
use crate::environment::create_if_missing;

/// Create the missing streams and consumers without their messages, as a service does when it starts
///
/// Use it between a loss and a restore, which then finds empty streams in its way. The lost messages still have to come back.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EnsureStreams {
    /// Time limit for each stream [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for EnsureStreams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("create the missing streams and consumers")
    }
}

impl Action for EnsureStreams {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        for stream in &context.setup.streams {
            if context.intent.lock().has_stream(&stream.name) {
                let connection = context.connection_to(&stream.name).await?;
                create_if_missing(context, &connection, stream, *self.within)
                    .await
                    .map_err(failed)?;
            }
        }
        Ok(())
    }
}

//! Creates a consumer.

use lifeboat_wait::{Probe, until};

use super::prelude::*;
use crate::environment::create_consumer;

/// Create a consumer of a stream, which has to be one of its `consumers`. It does not exist before this step
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateConsumer {
    /// Stream
    stream: At<String>,
    /// Consumer to create
    consumer: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for CreateConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "create consumer {} of {}", self.consumer, self.stream)
    }
}

impl Action for CreateConsumer {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        scope.create_consumer(&self.stream, &self.consumer)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let config = context
            .stream(&self.stream)?
            .consumer_config(&self.consumer);
        let connection = context.connection().await?;
        let existing = connection.consumer_config(&self.stream, &self.consumer);
        if existing.await.map_err(not_run)?.is_some() {
            return Err(not_run(format!("{} exists already", self.consumer)));
        }
        let created = until(*self.within, || async {
            match create_consumer(&connection, &self.stream, &config).await {
                Ok(created) => Probe::Ready(created),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        let created = created.await.map_err(|timed_out| {
            failed(format!("{} was not created: {timed_out}", self.consumer))
        })?;
        (context.intent()).create_consumer(&self.stream, &self.consumer, created);
        Ok(())
    }
}

//! Creates a consumer.

use super::prelude::*;
use crate::environment::add_consumer;
use crate::spec::Config;

/// Create a consumer of a stream, which has to be one of its `consumers`. It does not exist before this step
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateConsumer {
    /// Stream
    stream: At<String>,
    /// Consumer to create
    consumer: At<String>,
    /// Fields of the consumer configuration, as the server names them
    #[serde(default)]
    config: Config,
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
        scope.create_consumer(&self.stream, &self.consumer, &self.config)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let stream = context.stream(&self.stream)?;
        let connection = context.connection_to(&self.stream).await?;
        let existing = connection.consumer_config(&self.stream, &self.consumer);
        if existing.await.map_err(not_run)?.is_some() {
            return Err(not_run(format!("{} exists already", self.consumer)));
        }
        let created = add_consumer(context, &connection, (stream, &self.consumer), *self.within);
        created.await.map_err(failed)
    }
}

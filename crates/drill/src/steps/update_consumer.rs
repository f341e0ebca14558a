//! Updates the configuration of a consumer.

use serde_json::Map;

use super::prelude::*;
use crate::environment::ConsumerRequests;
use lifeboat_spec::internal::{Config, change_consumer_fields};

/// Update the configuration of a consumer
///
/// New filters are checked exactly for the messages after this step. An earlier message is due only if the old and the new filters match it.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdateConsumer {
    /// Stream
    stream: At<String>,
    /// Consumer to update
    consumer: At<String>,
    /// Fields to change, as the server names them
    config: Config,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for UpdateConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "update consumer {} of {}", self.consumer, self.stream)
    }
}

impl Action for UpdateConsumer {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        if self.config.is_empty() {
            return Err(self.consumer.error("`config` is empty"));
        }
        if self.fails {
            scope.consumers(&self.stream, std::slice::from_ref(&self.consumer))?;
            return change_consumer_fields(&mut Map::new(), &self.config);
        }
        scope.update_consumer(&self.stream, &self.consumer, &self.config)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        if self.fails {
            return context
                .provoke_refused_update(&self.stream, &self.consumer, &self.config)
                .await;
        }
        if context.stream(&self.stream).is_err() {
            return context
                .put_client_consumer(&self.stream, &self.consumer, &self.config)
                .await;
        }
        let requests = ConsumerRequests::new(context, &self.stream, &self.consumer, *self.within);
        requests.await?.update(&self.config).await
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let stream = ClusterPlan::STREAM;
        let (name, filters) = plan.change_filters()?;
        Some(json!({ "stream": stream, "consumer": name, "config": filters }))
    }
}

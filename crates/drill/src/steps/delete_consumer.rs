//! Deletes a consumer.

use super::prelude::*;
use crate::environment::{ConsumerRequests, provoke_refusal};

/// Delete a consumer
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteConsumer {
    /// Stream
    stream: At<String>,
    /// Consumer to delete
    consumer: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for DeleteConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "delete consumer {} of {}", self.consumer, self.stream)
    }
}

impl Action for DeleteConsumer {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        if self.fails {
            return self.consumer.check_name("consumer name");
        }
        scope.delete_consumer(&self.stream, &self.consumer)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        if self.fails {
            let connection = context.connection_to(&self.stream).await?;
            let consumer = connection.consumer(&self.stream, &self.consumer);
            return provoke_refusal(async || consumer.delete().await).await;
        }
        if context.stream(&self.stream).is_err() {
            return context
                .delete_client_consumer(&self.stream, &self.consumer)
                .await;
        }
        let requests = ConsumerRequests::new(context, &self.stream, &self.consumer, *self.within);
        requests.await?.delete().await
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let stream = ClusterPlan::STREAM;
        let name = plan.set_consumer_exists(false)?;
        Some(json!({ "stream": stream, "consumer": name }))
    }
}

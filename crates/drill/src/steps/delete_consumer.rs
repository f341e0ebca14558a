//! Deletes a consumer.

use super::prelude::*;
use crate::environment::ConsumerRequests;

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
}

impl fmt::Display for DeleteConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "delete consumer {} of {}", self.consumer, self.stream)
    }
}

impl Action for DeleteConsumer {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        scope.delete_consumer(&self.stream, &self.consumer)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        if context.stream(&self.stream).is_err() {
            return context
                .delete_client_consumer(&self.stream, &self.consumer)
                .await;
        }
        let requests = ConsumerRequests::new(context, &self.stream, &self.consumer, *self.within);
        requests.await?.delete().await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<String> {
        let stream = ClusterPlan::STREAM;
        let name = plan.set_consumer_exists(false)?;
        Some(format!(r#"{{ stream = "{stream}", consumer = "{name}" }}"#))
    }
}

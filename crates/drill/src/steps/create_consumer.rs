//! Creates a consumer.

use serde_json::Map;

use super::prelude::*;
use crate::environment::ConsumerRequests;
use lifeboat_spec::internal::{Config, change_consumer_fields};

/// Create a consumer, which does not exist before this step
///
/// The workload reads the consumer, unless the stream lists it as idle or external. After `delete_consumer`, it gets its former settings, changed by `config`. A lab can create only the consumers that its scenario declares.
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
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for CreateConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "create consumer {} of {}", self.consumer, self.stream)
    }
}

impl Action for CreateConsumer {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        if self.fails {
            self.consumer.check_name("consumer name")?;
            return change_consumer_fields(&mut Map::new(), &self.config);
        }
        scope.create_consumer(&self.stream, &self.consumer, &self.config)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        if self.fails {
            return context
                .provoke_refused_creation(&self.stream, &self.consumer, &self.config)
                .await;
        }
        if context.stream(&self.stream).is_err() {
            return context
                .put_client_consumer(&self.stream, &self.consumer, &self.config)
                .await;
        }
        let requests = ConsumerRequests::new(context, &self.stream, &self.consumer, *self.within);
        requests.await?.add(&self.config).await
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn fault(&self) -> Option<String> {
        let kinds = self
            .config
            .iter()
            .filter_map(|(field, value)| match field.as_str() {
                "filter_subjects" => Some("filters"),
                "deliver_policy" => value.as_str(),
                _ => None,
            });
        Some(Vec::from_iter(["create_consumer"].into_iter().chain(kinds)).join(" "))
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let stream = ClusterPlan::STREAM;
        if plan.choose(&[true, false])
            && let Some(name) = plan.set_consumer_exists(true)
        {
            return Some(json!({ "stream": stream, "consumer": name }));
        }
        let step = plan.steps().len();
        let (name, config) = plan.require_subjects()?.add_consumer(Some(step))?;
        Some(json!({ "stream": stream, "consumer": name, "config": config }))
    }
}

//! Changes the leader of a stream or consumer.

use super::prelude::*;
use crate::environment::provoke_refusal;

/// Make the leader of a stream, or of one of its consumers, step down
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StepDown {
    /// Stream to change
    stream: At<String>,
    /// Node that has to lead; leaders step down until it does [default: any other node]
    to: Option<At<NodeSelector>>,
    /// Consumer whose leader steps down instead
    consumer: Option<At<String>>,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for StepDown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(consumer) = &self.consumer {
            return write!(
                f,
                "make the leader of consumer {consumer} of {} step down",
                self.stream
            );
        }
        match &self.to {
            None => write!(f, "make the leader of {} step down", self.stream),
            Some(node) => write!(f, "make {node} the leader of {}", self.stream),
        }
    }
}

impl Action for StepDown {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        scope.consumers(&self.stream, self.consumer.as_slice())?;
        if let (Some(node), Some(_)) = (&self.to, &self.consumer) {
            return Err(node.error("the servers choose the leader of a consumer: remove `to`"));
        }
        self.to.as_ref().map_or(Ok(()), |node| scope.node(node))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        if self.fails {
            let connection = context.connection_to(&self.stream).await?;
            let preferred = match &self.to {
                Some(node) => context.select(node).await?,
                None => String::new(),
            };
            return provoke_refusal(async || match &self.consumer {
                Some(consumer) => {
                    connection
                        .consumer(&self.stream, consumer)
                        .step_down()
                        .await
                }
                None => connection.step_down(&self.stream, &preferred).await,
            })
            .await;
        }
        if let Some(consumer) = &self.consumer {
            return context.step_down_consumer(&self.stream, consumer).await;
        }
        let Some(node) = &self.to else {
            return context.step_down(&self.stream).await;
        };
        let node = context.select_and_name(node, None).await?;
        context.make_leader(&self.stream, node.name()).await
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn fault(&self) -> Option<String> {
        self.consumer
            .as_ref()
            .map(|_| String::from("step_down consumer"))
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_followers()?;
        if plan.choose(&[true, false])
            && let Some(name) = plan.pick_consumer()
        {
            let stream = ClusterPlan::STREAM;
            return Some(json!({ "stream": stream, "consumer": name }));
        }
        Some(json!({ "stream": ClusterPlan::STREAM }))
    }
}

//! Changes the leader of a stream.

use super::prelude::*;

/// Make the leader of a stream step down
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StepDown {
    /// Stream to change
    stream: At<String>,
    /// Node that has to lead; leaders step down until it does [default: any other node]
    to: Option<At<NodeSelector>>,
}

impl fmt::Display for StepDown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.to {
            None => write!(f, "make the leader of {} step down", self.stream),
            Some(node) => write!(f, "make {node} the leader of {}", self.stream),
        }
    }
}

impl Action for StepDown {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.replicated_stream(&self.stream, &self.stream)?;
        self.to.as_ref().map_or(Ok(()), |node| scope.node(node))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let Some(node) = &self.to else {
            return context.step_down(&self.stream).await;
        };
        let node = context.select_and_name(node, None).await?;
        context.make_leader(&self.stream, node.name()).await
    }

    fn draw(plan: &mut ClusterPlan) -> Option<String> {
        plan.require_followers()?;
        Some(format!(r#"{{ stream = "{}" }}"#, ClusterPlan::STREAM))
    }
}

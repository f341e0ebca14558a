//! Expects that a node accepts no messages.

use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use tokio::task::JoinSet;

use super::prelude::*;
use crate::environment::connect_as;
use lifeboat_spec::internal::Time;

const INTERVAL: Duration = Duration::from_millis(100);

/// Expect that a node acknowledges no message of its clients for some time
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExpectRejection {
    /// Node to publish to
    node: At<NodeSelector>,
    /// Stream to publish to
    stream: At<String>,
    /// How long to publish
    #[serde(rename = "for")]
    duration: Time,
}

impl fmt::Display for ExpectRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (node, stream, duration) = (&self.node, &self.stream, *self.duration);
        write!(
            f,
            "expect for {duration:?} that {node} rejects messages for {stream}"
        )
    }
}

impl Action for ExpectRejection {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)?;
        scope.published_stream(&self.stream)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.node(&self.node).await?;
        let publisher = &context.any_publisher(&self.stream)?;
        let url = node.client_url().map_err(not_run)?;
        let user = context.cluster().stream_credentials(&self.stream);
        let client = connect_as(user, vec![url]).await.map_err(not_run)?;
        let started = Instant::now();
        // Every attempt is recorded: a message that is acknowledged late has to be stored.
        let mut publishing = JoinSet::new();
        while started.elapsed() < *self.duration {
            let (publisher, client) = (publisher.clone(), client.clone());
            publishing.spawn(async move { publisher.publish(&client).await });
            pause_for(INTERVAL).await;
        }
        let outcomes = publishing.join_all().await;
        let (name, count) = (node.name(), outcomes.len());
        let accepted = outcomes.into_iter().filter(|accepted| *accepted).count();
        if accepted > 0 {
            return Err(failed(format!(
                "{name} acknowledged {accepted} of {count} messages"
            )));
        }
        context.note(format!("{name} acknowledged none of {count} messages"));
        Ok(())
    }
}

//! Creates a stream.

use super::prelude::*;
use crate::environment::{create_stream, provoke_refusal};
use lifeboat_model::internal::config::StreamConfig;

/// Create a stream of the scenario with its consumers. It does not exist before this step, and the workload waits for it
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateStream {
    /// Stream to create
    stream: At<String>,
    /// The stream exists from the start, and is created again without its messages after it was deleted or lost
    #[serde(default)]
    again: bool,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for CreateStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let again = if self.again { " again" } else { "" };
        write!(f, "create {}{again}", self.stream)
    }
}

impl Action for CreateStream {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        match (self.again, self.fails) {
            (false, false) => return scope.create_stream(&self.stream),
            (false, true) => return scope.refuse_stream(&self.stream),
            (true, true) => return scope.declared_stream(&self.stream).map(drop),
            (true, false) => {}
        }
        let stream = scope.declared_stream(&self.stream)?;
        if stream.has_standby {
            let message = "its standby would keep the old messages: use `promote`";
            return Err(self.stream.error(message));
        }
        let replicas = StreamConfig::of(&stream.config).stated_replicas();
        scope.set_replicas(&self.stream, replicas);
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        if self.fails {
            let connection = context.connection_to(&self.stream).await?;
            let config = &context.stream(&self.stream)?.config;
            return provoke_refusal(async || {
                connection.put_stream(&self.stream, config, true).await
            })
            .await;
        }
        let mut stream = context.stream(&self.stream)?.clone();
        let connection = context.connection_to(&self.stream).await?;
        if let Ok(Some(_)) = connection.stream_config(&stream.name).await {
            return Err(not_run(format!("{} exists already", stream.name)));
        }
        if self.again {
            // The first nodes may be gone.
            stream.nodes.clear();
            let intent = context.intent.lock();
            (stream.later_consumers).retain(|name| !intent.has_consumer(&self.stream, name));
        }
        let created = create_stream(context, &connection, (&stream, false), *self.within).await;
        created.map_err(failed)?;
        match stream.nodes.first() {
            Some(leader) => context.make_leader(&stream.name, leader).await,
            None => Ok(()),
        }
    }

    fn must_fail(&self) -> bool {
        self.fails
    }
}

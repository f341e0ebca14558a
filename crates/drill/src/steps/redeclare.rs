//! Creates the existing streams and consumers again, like a service at its start.

use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_client::internal::{Connection, RequestError};
use tokio::time::timeout;

use super::prelude::*;
use lifeboat_spec::internal::StreamSpec;

/// The meta leader carries out a request for a stream whose nodes are away, but no server responds.
const RESPONSE_WITHIN: Duration = Duration::from_secs(2);

/// Create the existing streams and consumers again with the same configurations, as many services do at each start
///
/// That must change nothing, also while a node is away. Each request is sent once, and a refusal is noted.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Redeclare {}

impl fmt::Display for Redeclare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("create the existing streams and consumers again")
    }
}

impl Action for Redeclare {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mut declarations = Vec::new();
        for stream in &context.setup.streams {
            if context.intent.lock().has_stream(&stream.name) {
                let connection = context.connection_to(&stream.name).await?;
                declarations.push(declare(context, connection, stream));
            }
        }
        join_all(declarations).await;
        Ok(())
    }
}

async fn declare(context: &DrillContext<'_>, connection: Connection, stream: &StreamSpec) {
    let name = &stream.name;
    let creation = connection.put_stream(name, &stream.config, true);
    note_outcome(context, &format!("stream {name}"), creation).await;

    let consumers = context.intent.lock().existing_consumers(stream);
    let creations = consumers.iter().map(async |(consumer, requested)| {
        let config = json!(requested);
        let creation = connection.create_consumer(name, &config);
        note_outcome(context, &format!("consumer {consumer} of {name}"), creation).await;
    });
    join_all(creations).await;
}

async fn note_outcome<T>(
    context: &DrillContext<'_>,
    target: &str,
    creation: impl Future<Output = std::result::Result<T, RequestError>>,
) {
    match timeout(RESPONSE_WITHIN, creation).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => context.note(format!("{target}: {error}")),
        Err(_) => context.note(format!("{target}: no response")),
    }
}

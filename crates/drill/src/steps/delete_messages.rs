//! Deletes single messages.

use std::cell::Cell;
use std::time::Duration;

use futures_util::StreamExt as _;
use lifeboat_wait::{Probe, until};

use super::prelude::*;
use crate::environment::provoke_refusal;
use lifeboat_client::internal::Connection;

const MAX_EVERY: u64 = 10_000_000;
const CONCURRENT_DELETES: usize = 32;
/// An election can happen meanwhile.
const DELETED_WITHIN: Duration = Duration::from_secs(30);

/// Delete every n-th message of a stream
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteMessages {
    /// Stream with the messages
    stream: At<String>,
    /// Delete one of this many messages
    #[schemars(range(min = 1, max = MAX_EVERY))]
    every: At<u64>,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for DeleteMessages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "delete one of {} messages of {}",
            self.every, self.stream
        )
    }
}

impl Action for DeleteMessages {
    const WEIGHT: usize = 2;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        self.every.in_range(1..=MAX_EVERY, "messages")?;
        scope.delete_messages(&self.stream)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let stream = &*self.stream;
        let connection = context.connection_to(stream).await?;
        let stored = connection.stored_sequences(stream).await.map_err(not_run)?;
        let every = usize::try_from(*self.every).unwrap_or(usize::MAX);
        let selected: Vec<u64> = stored.iter().skip(every - 1).step_by(every).collect();
        if selected.is_empty() {
            return Err(not_run(format!("{stream} has fewer than {every} messages")));
        }
        if self.fails {
            return provoke_refusal(async || connection.delete_message(stream, selected[0]).await)
                .await;
        }
        // The others would time out, too, and a stream can have thousands of them.
        let has_timed_out = Cell::new(false);
        let selected = selected.iter().take_while(|_| !has_timed_out.get());
        let mut deleting = futures_util::stream::iter(selected)
            .map(|sequence| async { (*sequence, delete(&connection, stream, *sequence).await) })
            .buffer_unordered(CONCURRENT_DELETES);
        let mut sequences = Vec::new();
        let mut outcome = Ok(());
        while let Some((sequence, deleted)) = deleting.next().await {
            if let Err(error) = deleted {
                has_timed_out.set(true);
                context.record(Event::DeletionTimedOut {
                    stream: stream.clone(),
                    first: sequence,
                    last: sequence,
                });
                outcome = Err(error);
            } else {
                sequences.push(sequence);
            }
        }
        sequences.sort_unstable();
        context.note(format!("deleted {} messages of {stream}", sequences.len()));
        context.record(Event::MessagesDeleted {
            stream: stream.clone(),
            sequences,
        });
        outcome
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_quorum()?;
        let every = plan.choose(&[2, 7, 50]);
        Some(json!({ "stream": ClusterPlan::STREAM, "every": every }))
    }
}

/// Deletes a message. The request is repeated until a server responds.
async fn delete(connection: &Connection, stream: &str, sequence: u64) -> Outcome {
    until(DELETED_WITHIN, || async {
        match connection.delete_message(stream, sequence).await {
            Ok(()) => Probe::Ready(Ok(())),
            // An earlier request, whose response was lost, has succeeded.
            Err(error) if error.is_message_not_found() => Probe::Ready(Ok(())),
            // A restarted server can deny the stream for a moment.
            Err(error) if error.is_rejection() && !error.is_stream_not_found() => {
                Probe::Ready(Err(failed(error)))
            }
            Err(error) => Probe::Pending(error.to_string()),
        }
    })
    .await
    .map_err(|timed_out| failed(format!("message {sequence} was not deleted: {timed_out}")))?
}

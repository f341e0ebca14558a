//! Purges a stream.

use futures_util::StreamExt as _;

use super::prelude::*;
use crate::history::ClientEvent;
use crate::model::StreamSource;
use lifeboat_engine::jetstream::{Connection, read_messages};

const MAX_KEPT: u64 = 10_000_000;

/// Purge a stream
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Purge {
    /// Stream to purge: one with publishers or with sources
    stream: At<String>,
    /// Number of newest messages to keep [default: 0]
    #[schemars(range(min = 1, max = MAX_KEPT))]
    keep: Option<At<u64>>,
}

impl fmt::Display for Purge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "purge {}", self.stream)?;
        match &self.keep {
            Some(keep) => write!(f, ", except for {keep} messages"),
            None => Ok(()),
        }
    }
}

impl Action for Purge {
    const WEIGHT: usize = 2;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        if let Some(keep) = &self.keep {
            keep.in_range(1..=MAX_KEPT, "messages")?;
        }
        if matches!(scope.stream(&self.stream)?.source, StreamSource::Sources(_)) {
            scope.effects.deletes_messages = true;
            return Ok(());
        }
        scope.delete_messages(&self.stream)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let stream = &*self.stream;
        let keep = self.keep.as_deref().copied().unwrap_or_default();
        let connection = context.connection_to(stream).await?;
        let before = connection.stream_info(stream).await.map_err(not_run)?.state;
        let below = match context.stream(stream)?.source.is_published() {
            true => None,
            false => Some(record_copies(context, &connection, stream, keep).await?),
        };
        let purge = async {
            match below {
                Some(below) => connection.purge_below(stream, below).await?,
                None => connection.purge_stream(stream, keep).await?,
            }
            connection.stream_info(stream).await
        };
        let after = purge.await.map_err(|error| {
            context.record(Event::DeletionTimedOut {
                stream: stream.clone(),
                first: before.first_seq,
                last: u64::MAX,
            });
            failed(error)
        })?;
        let after = after.state;
        context.record(Event::StreamPurged {
            stream: stream.clone(),
            below: after.first_seq,
        });
        // The reported first sequence is checked against the request. With gaps, the kept messages begin earlier.
        let kept = keep.min(before.messages);
        let first_kept = |last: u64| (last + 1).saturating_sub(kept).max(before.first_seq);
        let has_gaps = before.messages < (before.last_seq + 1).saturating_sub(before.first_seq);
        let min = match has_gaps {
            true => before.first_seq,
            false => first_kept(before.last_seq),
        };
        let max = first_kept(after.last_seq);
        context.note(format!("{stream} starts at sequence {}", after.first_seq));
        // Evictions and consumers can advance the first sequence between the requests.
        let evicts_messages = context.stream(stream)?.retention.removes_messages();
        let max = if evicts_messages { u64::MAX } else { max };
        if !(min..=max).contains(&after.first_seq) {
            return Err(failed(format!(
                "{stream} starts at sequence {} after the purge, expected {min} to {max}",
                after.first_seq
            )));
        }
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<String> {
        plan.require_quorum()?;
        let keep = plan.choose(&["", ", keep = 100"]);
        Some(format!(r#"{{ stream = "{}"{keep} }}"#, ClusterPlan::STREAM))
    }
}

/// Records the messages that a purge removes from a stream with sources. Returns the first sequence that it keeps.
async fn record_copies(
    context: &DrillContext<'_>,
    connection: &Connection,
    stream: &str,
    keep: u64,
) -> Outcome<u64> {
    let stored = connection.stored_sequences(stream).await.map_err(not_run)?;
    let mut sequences: Vec<u64> = stored.iter().collect();
    let kept = sequences.split_off(
        sequences
            .len()
            .saturating_sub(keep.try_into().unwrap_or(usize::MAX)),
    );
    let (mut ids, mut messages) = (
        Vec::new(),
        std::pin::pin!(read_messages(connection, stream, sequences)),
    );
    while let Some(message) = messages.next().await {
        match message {
            Ok(message) => ids.push(message.id().to_owned()),
            Err(error) if error.is_message_not_found() => {}
            Err(error) => return Err(not_run(error)),
        }
    }
    let (stream, what) = (stream.to_owned(), ClientEvent::CopiesPurged { ids });
    context.record(Event::Client { stream, what });
    Ok(kept.first().copied().unwrap_or(stored.last_seq + 1))
}

//! Purges a stream.

use futures_util::StreamExt as _;

use super::prelude::*;
use crate::environment::provoke_refusal;
use crate::history::{AppRemoval, ClientEvent};
use crate::model::StreamSource;
use lifeboat_client::internal::{Connection, RequestError, read_messages};
use lifeboat_model::internal::SubjectPattern;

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
    /// Purge only the subjects that match this filter; not for a stream with sources
    subject: Option<At<String>>,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for Purge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "purge {}", self.stream)?;
        if let Some(subject) = &self.subject {
            write!(f, " of {subject}")?;
        }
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
        if let Some(subject) = &self.subject {
            subject
                .parse::<SubjectPattern>()
                .map_err(|message| subject.error(message))?;
        } else if matches!(scope.stream(&self.stream)?.source, StreamSource::Sources(_)) {
            scope.effects.deletes_messages = true;
            return Ok(());
        }
        scope.delete_messages(&self.stream)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let stream = &*self.stream;
        let keep = self.keep.as_deref().copied().unwrap_or_default();
        let connection = context.connection_to(stream).await?;
        if self.fails {
            let filter = self.subject.as_ref().map_or(">", |filter| filter.as_str());
            return provoke_refusal(async || connection.purge_subject(stream, filter, keep).await)
                .await;
        }
        if let Some(filter) = &self.subject {
            return self.purge_subject(context, &connection, filter).await;
        }
        let before = connection.stream_info(stream).await.map_err(not_run)?.state;
        let below = match context.any_stream(stream)?.source.is_published() {
            true => None,
            false => Some(record_copies(context, &connection, stream, keep).await?),
        };
        let oldest_kept = find_oldest_kept(&connection, stream, keep).await?;
        let purged = match below {
            Some(below) => connection.purge_below(stream, below).await,
            None => connection.purge_stream(stream, keep).await,
        };
        let after = match purged {
            Ok(()) => connection.stream_info(stream).await,
            Err(error) if error.is_rejection() => return Err(failed(error)),
            Err(error) => Err(error),
        };
        let after = after.map_err(|error| {
            context.record(Event::DeletionTimedOut {
                stream: stream.clone(),
                first: before.first_seq,
                last: u64::MAX,
            });
            failed(error)
        })?;
        let after = after.state;
        // Without new messages, it is known which ones had to stay. The purge does not explain their absence.
        let oldest_kept = oldest_kept.filter(|_| after.last_seq == before.last_seq);
        context.record(Event::StreamPurged {
            stream: stream.clone(),
            below: after.first_seq.min(oldest_kept.unwrap_or(u64::MAX)),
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
        let evicts_messages = context.any_stream(stream)?.retention.removes_messages();
        let max = if evicts_messages { u64::MAX } else { max };
        if !(min..=max).contains(&after.first_seq) {
            return Err(failed(format!(
                "{stream} starts at sequence {} after the purge, expected {min} to {max}",
                after.first_seq
            )));
        }
        Ok(())
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn fault(&self) -> Option<String> {
        self.subject.as_ref().map(|_| String::from("purge subject"))
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_quorum()?;
        if let Some(subjects) = &mut plan.subjects {
            let filter = subjects.filter();
            let filter = plan.choose(&[true, true, false]).then_some(filter);
            let keep = plan.choose(&[None, None, Some(1), Some(5)]);
            return Some(json!({ "stream": ClusterPlan::STREAM, "subject": filter, "keep": keep }));
        }
        let keep = plan.choose(&[None, Some(100)]);
        Some(json!({ "stream": ClusterPlan::STREAM, "keep": keep }))
    }
}

impl Purge {
    async fn purge_subject(
        &self,
        context: &DrillContext<'_>,
        connection: &Connection,
        filter: &str,
    ) -> Outcome {
        let stream = (*self.stream).clone();
        let keep = self.keep.as_deref().copied();
        let sent_at_us = context.recorder.history.now_us();
        let response = connection
            .purge_subject(&stream, filter, keep.unwrap_or(0))
            .await;
        if !response.as_ref().is_err_and(RequestError::is_rejection) {
            let what = ClientEvent::Removed(AppRemoval {
                stream: stream.clone(),
                filter: Some(filter.to_owned()),
                first: 0,
                last: u64::MAX,
                is_rollup: false,
                certain_until_us: response.is_ok().then_some(sent_at_us),
                keep,
            });
            context.record(Event::Client { stream, what });
        }
        response.map_err(failed)
    }
}

/// Returns the sequence of the oldest message that a purge would have to keep now.
async fn find_oldest_kept(
    connection: &Connection,
    stream: &str,
    keep: u64,
) -> Outcome<Option<u64>> {
    if keep == 0 {
        return Ok(None);
    }
    let stored = connection.stored_sequences(stream).await.map_err(not_run)?;
    let purged = stored
        .iter()
        .count()
        .saturating_sub(keep.try_into().unwrap_or(usize::MAX));
    Ok(stored.iter().nth(purged))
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

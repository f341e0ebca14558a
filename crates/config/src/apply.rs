//! Applies a plan to a server, and reports what was done even if an error stops it.

use std::time::Duration;

use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_wait::{Probe, until};
use parking_lot::Mutex;
use serde_json::{Map, Value};

use super::error::{ConfigFilesError, Result};
use super::plan::{Action, Plan, Step};
use lifeboat_client::internal::{Connection, Load, RequestError};

/// How long requests are repeated while there is no leader. An election takes up to nine seconds, and can fail.
const COMPLETED_WITHIN: Duration = Duration::from_secs(30);
/// The fields by which streams, or the consumers of a queue, depend on each other.
const SHARED_FIELDS: [&str; 6] = [
    "subjects",
    "max_bytes",
    "num_replicas",
    "sources",
    "filter_subject",
    "filter_subjects",
];

/// The result of applying a plan.
#[derive(Debug, Default)]
pub struct ApplySummary {
    /// The number of streams and consumers that were created.
    pub created: usize,
    /// The number of streams and consumers that were updated.
    pub updated: usize,
    /// The number of streams and consumers that already matched.
    pub unchanged: usize,
    /// The updates that the server rejected, and the fields that it set to other values.
    pub findings: Findings,
}

/// Applies a plan. Calls `on_done` for each stream and consumer that was created or updated.
///
/// If the server rejects the update of a consumer, the other steps continue, because most fields of a consumer are
/// immutable.
///
/// # Errors
/// [`ConfigFilesError::PartiallyApplied`] with the completed and the remaining steps.
pub async fn apply(
    connection: &Connection,
    plan: &Plan,
    on_done: &(dyn Fn(&Step) + Sync),
) -> Result<ApplySummary> {
    let changes = plan
        .steps
        .iter()
        .filter(|step| step.action != Action::Unchanged);
    let changes: Vec<_> = changes.collect();
    let mut summary = ApplySummary {
        unchanged: plan.steps.len() - changes.len(),
        ..ApplySummary::default()
    };
    let (mut completed, mut answered, mut failure) = (Vec::new(), 0, None);
    let mut remaining = Vec::new();
    for stage in changes.chunk_by(|step, next| are_independent(step, next)) {
        let mut responses = connection.pipeline(Load::Change);
        for step in stage {
            responses.push(
                0,
                async move { (*step, apply_step(connection, step).await) },
            );
        }
        while let Some((step, response)) = responses.next_in_order().await {
            answered += 1;
            match response {
                Ok(live) => {
                    summary.add_change(step, &live);
                    on_done(step);
                    completed.push(step.target());
                }
                Err(error) if is_rejected_update(step, &error) => {
                    summary.add_rejection(step, &error)
                }
                Err(_) if failure.is_some() => remaining.push(step.target()),
                Err(error) => {
                    responses.cancel_waiting();
                    failure = Some((step, error));
                }
            }
        }
        if let Some((step, error)) = failure {
            remaining.extend(changes[answered..].iter().map(|step| step.target()));
            return Err(partially_applied(step, error, &completed, &remaining));
        }
    }
    Ok(summary)
}

/// Whether two steps that follow each other can be sent together. A consumer needs its stream, and a copy its upstream. An update can
/// free the subjects or the room that the next stream takes.
fn are_independent(step: &Step, next: &Step) -> bool {
    let is_plain = |step: &Step| match &step.action {
        Action::Update { changes } => !changes
            .iter()
            .any(|change| SHARED_FIELDS.contains(&&*change.field)),
        Action::Create | Action::Unchanged => {
            let is_reserving = StreamConfig::of(&step.config).max_bytes().is_some();
            step.consumer.is_some() || !(is_reserving || StreamConfig::of(&step.config).is_copy())
        }
    };
    step.consumer.is_some() == next.consumer.is_some() && is_plain(step) && is_plain(next)
}

impl ApplySummary {
    fn add_change(&mut self, step: &Step, live: &Map<String, Value>) {
        match step.action {
            Action::Create => self.created += 1,
            Action::Update { .. } => self.updated += 1,
            Action::Unchanged => self.unchanged += 1,
        }
        for text in step.deviations(live) {
            let finding = Finding::new(topics::CONFIG_NOT_APPLIED, text);
            self.findings.push(finding.of_stream(&step.stream));
        }
    }

    fn add_rejection(&mut self, step: &Step, error: &RequestError) {
        let text = format!(
            "{} differs, but the server rejected the update: {error}",
            step.target()
        );
        let finding = Finding::new(topics::UPDATE_REJECTED, text);
        self.findings.push(finding.of_stream(&step.stream));
    }
}

/// Applies one step. Returns the resulting configuration on the server.
async fn apply_step(
    connection: &Connection,
    step: &Step,
) -> Result<Map<String, Value>, RequestError> {
    let last_error = Mutex::new(None);
    let sent = until(COMPLETED_WITHIN, || async {
        match send_step(connection, step).await {
            // There may be no leader at the moment. The server may have applied the change nevertheless.
            Err(error) if error.is_transient() => {
                let text = error.to_string();
                *last_error.lock() = Some(error);
                Probe::Pending(text)
            }
            result => Probe::Ready(result),
        }
    });
    let sent = sent.await;
    match (sent, last_error.into_inner()) {
        // Some versions reject the repetition of a request that created the stream.
        (Ok(Err(rejected)), Some(_)) => match live_config(connection, step).await {
            Ok(Some(live)) if step.deviations(&live).is_empty() => Ok(live),
            Ok(_) | Err(_) => Err(rejected),
        },
        (Ok(result), _) => result,
        (Err(_), Some(error)) => Err(error),
        (Err(timed_out), None) => Err(RequestError::TimedOut {
            subject: step.target(),
            within: timed_out.waited,
        }),
    }
}

async fn live_config(
    connection: &Connection,
    step: &Step,
) -> Result<Option<Map<String, Value>>, RequestError> {
    match &step.consumer {
        None => connection.stream_config(&step.stream).await,
        Some(name) => connection.consumer_config(&step.stream, name).await,
    }
}

async fn send_step(
    connection: &Connection,
    step: &Step,
) -> Result<Map<String, Value>, RequestError> {
    let is_new = step.action == Action::Create;
    let config = &step.config;
    match &step.consumer {
        None => connection.put_stream(&step.stream, config, is_new).await,
        Some(name) => {
            let stream = &step.stream;
            connection.put_consumer(stream, name, config, is_new).await
        }
    }
}

fn is_rejected_update(step: &Step, error: &RequestError) -> bool {
    step.consumer.is_some()
        && matches!(step.action, Action::Update { .. })
        && matches!(error, RequestError::Rejected { .. })
}

fn partially_applied(
    step: &Step,
    source: RequestError,
    completed: &[String],
    remaining: &[String],
) -> ConfigFilesError {
    let verb = match step.action {
        Action::Create => "creating",
        Action::Update { .. } | Action::Unchanged => "updating",
    };
    let list = |names: &[String]| match names {
        [] => String::from("none"),
        names => names.join(", "),
    };
    let is_unknown = matches!(
        source,
        RequestError::TimedOut { .. } | RequestError::Disconnected { .. }
    );
    let unknown = if is_unknown {
        " (the server may have applied the change)"
    } else {
        ""
    };
    ConfigFilesError::PartiallyApplied {
        doing: format!("{verb} {}", step.target()),
        source,
        progress: format!(
            "{unknown}; completed: {}; remaining: {}",
            list(completed),
            list(remaining)
        ),
    }
}

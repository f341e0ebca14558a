//! Applies a plan to a server, and reports what was done even if an error stops it.

use std::time::Duration;

use lifeboat_archive::internal::model::finding::{Finding, Findings, topics};
use lifeboat_wait::{Probe, until};
use parking_lot::Mutex;
use serde_json::{Map, Value};

use super::error::{ConfigFilesError, Result};
use super::plan::{Action, Plan, Step};
use crate::jetstream::{Connection, RequestError};

/// How long requests are repeated while there is no leader. An election takes up to nine seconds, and can fail.
const COMPLETED_WITHIN: Duration = Duration::from_secs(30);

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
    let mut summary = ApplySummary::default();
    let mut completed = Vec::new();
    for (index, step) in plan.steps.iter().enumerate() {
        let count = match step.action {
            Action::Unchanged => {
                summary.unchanged += 1;
                continue;
            }
            Action::Create => &mut summary.created,
            Action::Update { .. } => &mut summary.updated,
        };
        match apply_step(connection, step).await {
            Ok(live) => {
                *count += 1;
                for text in step.deviations(&live) {
                    let finding = Finding::new(topics::CONFIG_NOT_APPLIED, text);
                    summary.findings.push(finding.of_stream(&step.stream));
                }
                on_done(step);
                completed.push(step.target());
            }
            Err(error) if is_rejected_update(step, &error) => {
                let text = format!(
                    "{} differs, but the server rejected the update: {error}",
                    step.target()
                );
                let finding = Finding::new(topics::UPDATE_REJECTED, text);
                summary.findings.push(finding.of_stream(&step.stream));
            }
            Err(source) => return Err(partially_applied(plan, index, &completed, source)),
        }
    }
    Ok(summary)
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
    plan: &Plan,
    index: usize,
    completed: &[String],
    source: RequestError,
) -> ConfigFilesError {
    let step = &plan.steps[index];
    let verb = match step.action {
        Action::Create => "creating",
        Action::Update { .. } | Action::Unchanged => "updating",
    };
    let later = plan.steps[index + 1..].iter();
    let remaining: Vec<String> = later
        .filter(|step| step.action != Action::Unchanged)
        .map(Step::target)
        .collect();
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
            list(&remaining)
        ),
    }
}

//! Checks the permissions of the user before a restore changes anything. Servers report a missing permission only
//! when a request is sent, and a restore that fails halfway leaves a partial stream or none at all.

use super::restore_plan::{Action, RestorePlan};
use crate::backup::error::{BackupError, Result};
use crate::backup::subject_guard::placeholder_of;
use crate::jetstream::{Connection, RequestError};

/// Adds the requests that the server would deny to the obstacles of each plan.
pub(crate) async fn check_permissions(
    connection: &Connection,
    plans: Vec<&mut RestorePlan>,
) -> Result<()> {
    let required = plans.iter().map(|plan| required_subjects(connection, plan));
    let required: Vec<Vec<String>> = required.collect();
    let denied = connection.denied_subjects(required.iter().flatten()).await;
    let denied = denied.map_err(BackupError::request("checking permissions"))?;
    for (plan, subjects) in plans.into_iter().zip(required) {
        let subjects = subjects.into_iter();
        let subjects = subjects.filter(|subject| denied.contains(subject));
        let errors = subjects.map(|subject| RequestError::PublishDenied(subject).to_string());
        plan.obstacles.extend(errors);
    }
    Ok(())
}

/// Returns the subjects to which the restore of a stream publishes.
fn required_subjects(connection: &Connection, plan: &RestorePlan) -> Vec<String> {
    if !plan.sends_messages() || plan.action == Action::NameInUse {
        return Vec::new();
    }
    let stream = &plan.stream;
    let mut calls = ["INFO", "RESTORE", "UPDATE", "SNAPSHOT"]
        .map(|call| format!("STREAM.{call}.{stream}"))
        .to_vec();
    let consumers = plan.consumers.iter();
    let consumers = consumers.filter(|consumer| consumer.is_durable());
    calls.extend(consumers.map(|consumer| format!("CONSUMER.INFO.{stream}.{}", consumer.name)));
    if plan.existing.is_some() {
        calls.push(format!("STREAM.DELETE.{stream}"));
    }
    if plan.action == Action::Replace {
        let placeholder = placeholder_of(stream);
        let requests = ["CREATE", "INFO", "DELETE"];
        calls.extend(requests.map(|call| format!("STREAM.{call}.{placeholder}")));
    }
    let calls = calls.iter().map(|call| connection.api_subject(call));
    let chunks = format!("$JS.SNAPSHOT.RESTORE.{stream}.0");
    calls.chain([chunks]).collect()
}

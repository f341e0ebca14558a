//! Checks the permissions of the user before a restore changes anything. Servers report a missing permission only
//! when a request is sent, and a restore that fails halfway leaves a partial stream or none at all.

use std::collections::BTreeSet;

use super::missing_permissions::MissingPermissions;
use super::restore_plan::{Action, RestorePlan};
use crate::backup::error::{BackupError, Result};
use crate::backup::options::RestoreOptions;
use crate::backup::subject_guard::placeholder_of;
use crate::jetstream::{Connection, chunk_subjects, draw_subject};
use lifeboat_archive::model::count;

/// Adds an obstacle to each plan with requests that the server would deny. Returns what all plans lack together.
pub(crate) async fn check_permissions(
    connection: &Connection,
    plans: Vec<&mut RestorePlan>,
    options: &RestoreOptions,
) -> Result<Option<MissingPermissions>> {
    let required: Vec<_> = plans
        .iter()
        .map(|plan| required_subjects(connection, plan, options))
        .collect();
    let denied = find_denied(connection, &required.concat()).await?;
    let mut all_denied = BTreeSet::new();
    for (plan, mut subjects) in plans.into_iter().zip(required) {
        subjects.retain(|subject| denied.contains(subject));
        plan.denied_subjects.extend(subjects);
        // A denied request can be the cause of the other obstacles.
        plan.obstacles
            .splice(..0, describe_denied(&plan.denied_subjects));
        all_denied.extend(plan.denied_subjects.iter().cloned());
    }
    Ok(MissingPermissions::of(connection, all_denied))
}

impl RestorePlan {
    /// Returns the permissions that the user of the planning connection lacks for this restore.
    pub fn missing_permissions(&self, connection: &Connection) -> Option<MissingPermissions> {
        MissingPermissions::of(connection, self.denied_subjects.clone())
    }
}

/// Returns the patterns for which the server denies a random subject.
async fn find_denied(connection: &Connection, patterns: &[String]) -> Result<BTreeSet<String>> {
    let subjects: Vec<_> = patterns
        .iter()
        .map(|pattern| draw_subject(pattern))
        .collect();
    let denied = connection.denied_subjects(&subjects).await;
    let denied = denied.map_err(BackupError::request("checking permissions"))?;
    Ok(patterns
        .iter()
        .zip(&subjects)
        .filter(|(_, subject)| denied.contains(*subject))
        .map(|(pattern, _)| pattern.clone())
        .collect())
}

fn describe_denied(subjects: &BTreeSet<String>) -> Option<String> {
    let first = subjects.first()?;
    let others = match subjects.len() - 1 {
        0 => String::new(),
        others => format!(" and {}", count(others as u64, "other subject")),
    };
    Some(format!(
        "the user lacks the permission to publish to {first}{others}"
    ))
}

/// Returns the patterns of the subjects without which the restore of a stream fails.
fn required_subjects(
    connection: &Connection,
    plan: &RestorePlan,
    options: &RestoreOptions,
) -> Vec<String> {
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
    if plan.replicas() > 1 && options.every_replica {
        calls.push(format!("STREAM.LEADER.STEPDOWN.{stream}"));
    }
    if plan.existing.is_some() {
        calls.push(format!("STREAM.DELETE.{stream}"));
    }
    if plan.action == Action::Replace {
        let placeholder = placeholder_of(stream);
        let requests = ["CREATE", "INFO", "DELETE"];
        calls.extend(requests.map(|call| format!("STREAM.{call}.{placeholder}")));
    }
    let calls = calls
        .iter()
        .map(|call| connection.permission_for(&connection.api_subject(call)));
    let acknowledgements = format!("$JS.SNAPSHOT.ACK.{stream}.*.*.*");
    calls
        .chain([chunk_subjects(stream), acknowledgements])
        .collect()
}

//! Checks the permissions of the user before a restore changes anything. Servers report a missing permission only
//! when a request is sent, and a restore that fails halfway leaves a partial stream or none at all.

use std::collections::BTreeSet;

use super::missing_permissions::MissingPermissions;
use super::restore_plan::{Action, RestorePlan};
use super::stream_limits::DEFAULT_MAX_CONSUMERS;
use super::upload_form::SizeLimit;
use super::waivers::Waivers;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::RestoreOptions;
use crate::backup::subject_guard::placeholder_of;
use lifeboat_client::internal::{Connection, chunk_subjects, draw_subject};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::topics;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Restore,
    Update,
    Snapshot,
    StepDown,
    ConsumerInfo,
    /// It gives the replicas one creation time.
    Declaration,
}

struct Permission {
    pattern: String,
    purpose: Purpose,
}

/// Adds an obstacle to each plan with requests that the server would deny. Returns what all plans lack together.
pub(crate) async fn check_permissions(
    connection: &Connection,
    plans: Vec<&mut RestorePlan>,
    options: &RestoreOptions,
) -> Result<Option<MissingPermissions>> {
    let required: Vec<_> = plans
        .iter()
        .map(|plan| required_permissions(connection, plan, options))
        .collect();
    let patterns = required.iter().flatten();
    let patterns: Vec<_> = patterns.map(|needed| needed.pattern.clone()).collect();
    let denied = find_denied(connection, &patterns).await?;
    let mut all_denied = BTreeSet::new();
    for (plan, mut lacking) in plans.into_iter().zip(required) {
        lacking.retain(|permission| denied.contains(&permission.pattern));
        let is_waived = plan.denied_subjects.is_empty()
            && (lacking.iter()).all(|permission| plan.can_do_without(permission.purpose));
        let patterns = lacking.iter().map(|permission| permission.pattern.clone());
        plan.denied_subjects.extend(patterns);
        if is_waived {
            plan.waive(&lacking);
        } else {
            // A denied request can be the cause of the other obstacles.
            let others = std::mem::take(&mut plan.findings);
            plan.findings.add_all(
                topics::PERMISSION_DENIED,
                describe_denied(&plan.denied_subjects),
            );
            plan.findings.extend(others);
        }
        all_denied.extend(plan.denied_subjects.iter().cloned());
    }
    Ok(MissingPermissions::of(connection, all_denied))
}

impl RestorePlan {
    /// Returns the permissions that the user of the planning connection lacks for this restore.
    pub fn missing_permissions(&self, connection: &Connection) -> Option<MissingPermissions> {
        MissingPermissions::of(connection, self.denied_subjects.clone())
    }

    /// Only a restore that deletes nothing can go unchecked.
    fn can_do_without(&self, purpose: Purpose) -> bool {
        let is_harmless = match purpose {
            Purpose::Declaration => return true,
            Purpose::Restore => false,
            Purpose::Update => !self.needs_temporary_settings(),
            Purpose::Snapshot => true,
            Purpose::StepDown => !self.has_sources_on_one_replica(),
            Purpose::ConsumerInfo => {
                !self.settings().is_interest() || !self.needs_temporary_settings()
            }
        };
        is_harmless && self.action == Action::Create && !self.has_placeholder && !self.frees_name
    }

    /// Whether a server would reject the final settings, or lose messages by them, while it loads the stream.
    fn needs_temporary_settings(&self) -> bool {
        let mut sources = self.settings().sources().iter();
        (self.settings().is_interest() && self.consumers.len() > 1)
            || (self.has_default_consumer_limit && self.consumers.len() > DEFAULT_MAX_CONSUMERS)
            || self.upload.form.limit == SizeLimit::Lifted
            || self.delays_max_age
            || self.delays_first_sequence
            || self.has_sources_on_one_replica()
            || sources.any(|source| self.sources.has_start(source))
    }

    fn waive(&mut self, lacking: &[Permission]) {
        let denied = |purpose| {
            let mut permissions = lacking.iter();
            let permission = permissions.find(|permission| permission.purpose == purpose);
            permission.map(|permission| permission.pattern.clone())
        };
        // An update to interest retention removes all messages, unless the consumers are known to exist by then.
        let is_update_unsafe =
            self.settings().is_interest() && denied(Purpose::ConsumerInfo).is_some();
        self.waivers = Waivers {
            update: denied(Purpose::Update).is_some() || is_update_unsafe,
            snapshot: denied(Purpose::Snapshot),
            step_down: denied(Purpose::StepDown),
            consumer_info: denied(Purpose::ConsumerInfo),
            declaration: denied(Purpose::Declaration),
        };
        self.findings
            .add_all(topics::UNEQUAL_REPLICAS, self.waivers.describe_replicas());
        self.findings
            .add_all(topics::NOT_COMPARED, self.waivers.describe());
        if self.waivers.update {
            self.findings.add(topics::INTERRUPTED_RESTORE, String::from(
                "with these permissions, a failed or killed restore can leave a partial stream that looks complete; delete it before the next attempt",
            ));
        }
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

/// Returns the permissions that the restore of a stream uses.
fn required_permissions(
    connection: &Connection,
    plan: &RestorePlan,
    options: &RestoreOptions,
) -> Vec<Permission> {
    if !plan.sends_messages() || plan.action == Action::NameInUse {
        return Vec::new();
    }
    let stream = &plan.stream;
    let call = |name: &str, purpose| Permission {
        pattern: connection.permission_for(&connection.api_subject(name)),
        purpose,
    };
    let own = |name: &str, purpose| call(&format!("STREAM.{name}.{stream}"), purpose);
    let mut permissions = vec![
        own("INFO", Purpose::Restore),
        own("RESTORE", Purpose::Restore),
        own("UPDATE", Purpose::Update),
        own("SNAPSHOT", Purpose::Snapshot),
        Permission {
            pattern: chunk_subjects(stream),
            purpose: Purpose::Restore,
        },
        Permission {
            pattern: format!("$JS.SNAPSHOT.ACK.{stream}.*.*.*"),
            purpose: Purpose::Snapshot,
        },
    ];
    for consumer in plan.consumers.iter().filter(|saved| saved.is_durable()) {
        let name = format!("CONSUMER.INFO.{stream}.{}", consumer.name);
        permissions.push(call(&name, Purpose::ConsumerInfo));
    }
    if plan.replicas() > 1 && options.every_replica {
        permissions.push(own("LEADER.STEPDOWN", Purpose::StepDown));
    }
    if plan.shares_creation_time() {
        permissions.push(own("CREATE", Purpose::Declaration));
    }
    if plan.existing.is_some() {
        permissions.push(own("DELETE", Purpose::Restore));
    }
    if plan.action == Action::Replace {
        let placeholder = placeholder_of(stream);
        let names = ["CREATE", "INFO", "DELETE"].map(|name| format!("STREAM.{name}.{placeholder}"));
        permissions.extend(names.map(|name| call(&name, Purpose::Restore)));
    }
    permissions
}

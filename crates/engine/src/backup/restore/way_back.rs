//! Puts a replaced stream back after the restore of its successor has failed.
//!
//! The plan has checked that this works, but servers have limits that no client can see. So the stream is sent whatever
//! a new plan says, and in simpler forms if the server rejects it. Its messages are the same in every form.

use std::future::pending;
use std::path::Path;

use futures_util::FutureExt as _;
use serde_json::{Map, Value};

use super::upload_source::UploadSource;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::{IfExists, RestoreOptions};
use crate::backup::overrides::Overrides;
use crate::backup::plan::plan_stream::plan_stream;
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::restore_job::RestoreJob;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::subject_guard::SubjectGuard;
use lifeboat_archive::internal::Consumer;
use lifeboat_model::internal::config::StreamConfig;

/// How often the unchanged stream is sent, because a rejection can be temporary.
const UNCHANGED_ATTEMPTS: u32 = 2;
/// The fields that say where a stream is, and what its consumers and publishers expect of it.
const BASIC_FIELDS: [&str; 7] = [
    "name",
    "subjects",
    "storage",
    "num_replicas",
    "placement",
    "retention",
    "max_bytes",
];

/// What a stream gives up, so that a server accepts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Concession {
    /// For the stream and its consumers, so that a block archive can be sent.
    FileStorage,
    /// One replica, on any server.
    SingleReplica,
    /// Only [`BASIC_FIELDS`].
    BasicConfig,
    NoConsumers,
}

/// The cause of a rejection is unknown, so each concession is tried alone, and then all together.
const FORMS: [&[Concession]; 5] = [
    &[Concession::FileStorage],
    &[Concession::SingleReplica],
    &[Concession::BasicConfig],
    &[Concession::NoConsumers],
    &[
        Concession::FileStorage,
        Concession::SingleReplica,
        Concession::BasicConfig,
        Concession::NoConsumers,
    ],
];

/// A form in which a saved stream can be sent.
#[derive(Debug, Clone, PartialEq)]
struct Form {
    config: Map<String, Value>,
    has_consumers: bool,
    has_consumers_in_memory: bool,
}

impl Form {
    fn with(&self, concessions: &[Concession]) -> Self {
        let mut form = self.clone();
        for concession in concessions {
            form.concede(*concession);
        }
        form
    }

    fn concede(&mut self, concession: Concession) {
        let config = &mut self.config;
        match concession {
            Concession::FileStorage => {
                config.insert(String::from("storage"), Value::from("file"));
                self.has_consumers_in_memory = false;
            }
            Concession::SingleReplica => {
                config.insert(String::from("num_replicas"), Value::from(1));
                config.shift_remove("placement");
            }
            Concession::BasicConfig => config.retain(|field, _| BASIC_FIELDS.contains(&&**field)),
            Concession::NoConsumers => {
                // Without consumers, an interest stream would remove all messages.
                if self.has_consumers && StreamConfig::of(config).is_interest() {
                    config.insert(String::from("retention"), Value::from("limits"));
                }
                self.has_consumers = false;
            }
        }
    }

    /// Describes how another form differs from this one.
    fn differences(&self, other: &Self) -> Vec<String> {
        let is_set = |value: &Value| {
            let defaults = [Value::Null, false.into(), 0.into(), (-1).into(), "".into()];
            !defaults.contains(value) && value.as_object().is_none_or(|fields| !fields.is_empty())
        };
        let mut differences = Vec::new();
        let mut dropped = Vec::new();
        for (field, before) in self.config.iter().filter(|(_, value)| is_set(value)) {
            match other.config.get(field) {
                Some(after) if after == before => {}
                Some(after) => differences.push(format!("its {field} is {after}, not {before}")),
                None => dropped.push(field.as_str()),
            }
        }
        if !dropped.is_empty() {
            differences.push(format!("it has the default {}", dropped.join(", ")));
        }
        if self.has_consumers && !other.has_consumers {
            differences.push(String::from("it has no consumers"));
        } else if self.has_consumers_in_memory && !other.has_consumers_in_memory {
            differences.push(String::from("its consumers in memory have file storage"));
        }
        differences
    }
}

/// Whether the server has rejected the stream, so that another form can help. A timeout shows nothing of the kind.
fn is_rejected(failure: &BackupError) -> bool {
    matches!(failure, BackupError::Request { source, .. }
        if source.is_rejection() || source.lacks_storage())
        || matches!(
            failure,
            BackupError::ContentMismatch { .. } | BackupError::ConsumerMissing { .. }
        )
}

impl RestoreJob<'_> {
    /// Restores the saved stream to its free name. Returns how it differs from what it was, in sentences.
    pub async fn put_back(
        &self,
        directory: &Path,
        guard: &SubjectGuard<'_>,
    ) -> Result<Vec<String>> {
        let backup = StreamBackup::open(directory).await?;
        let original = Form {
            config: backup.config()?.clone(),
            has_consumers: !backup.consumers.is_empty(),
            has_consumers_in_memory: backup.consumers.iter().any(Consumer::is_in_memory),
        };
        let mut attempt = 1;
        let failure = loop {
            match self.upload_form(&backup, &original, &original, guard).await {
                Err(failure @ BackupError::Request { .. }) if attempt < UNCHANGED_ATTEMPTS => {
                    self.progress.note(&format!("{failure}; trying again"));
                    attempt += 1;
                }
                Err(failure) if is_rejected(&failure) => break failure,
                // A server stores a message archive while it arrives, so a slow disk can end its upload in many ways.
                Err(failure @ BackupError::Request { .. }) if original.has_consumers_in_memory => {
                    break failure;
                }
                result => return result,
            }
        };
        let mut forms = FORMS.map(|concessions| original.with(concessions)).to_vec();
        forms.retain(|form| *form != original);
        forms.dedup();
        for form in &forms {
            let differences = original.differences(form).join(", and ");
            let note = format!("{failure}; trying a form in which {differences}");
            self.progress.note(&note);
            match self.upload_form(&backup, &original, form, guard).await {
                Err(error) if is_rejected(&error) => {}
                result => return result,
            }
        }
        Err(failure)
    }

    /// Returns how the restored stream differs from the `original` form.
    async fn upload_form(
        &self,
        backup: &StreamBackup,
        original: &Form,
        form: &Form,
        guard: &SubjectGuard<'_>,
    ) -> Result<Vec<String>> {
        let options = RestoreOptions {
            overrides: Overrides {
                config: Some(form.config.clone()),
                ..Overrides::default()
            },
            if_exists: IfExists::Fail,
            tuning: self.options.tuning,
            every_replica: self.options.every_replica,
            ..RestoreOptions::default()
        };
        let mut backup = backup.clone();
        if !form.has_consumers_in_memory {
            for consumer in &mut backup.consumers {
                consumer.config.shift_remove("mem_storage");
            }
        }
        let backup = &backup;
        let plan = self.plan_form(backup, form, &options).await?;
        let job = RestoreJob {
            backup,
            plan: &plan,
            options: &options,
            stop: pending().boxed().shared(),
            ..*self
        };
        let source = UploadSource::prepare(&job).await?;
        let comparison = job.upload(source, Some(guard)).await?;
        // The plan can have chosen file storage too.
        let mut restored = form.clone();
        let storage = Value::from(plan.settings().storage().name());
        restored.config.insert(String::from("storage"), storage);
        let mut differences = original.differences(&restored);
        differences.extend(comparison.misplaced_consumers);
        differences.extend(comparison.missing_limit);
        Ok(differences)
    }

    async fn plan_form(
        &self,
        backup: &StreamBackup,
        form: &Form,
        options: &RestoreOptions,
    ) -> Result<RestorePlan> {
        let target = TargetAccount::fetch_again(self.connection).await?;
        let mut plan = plan_stream(&target, backup, options).await?;
        if plan.action != Action::Create {
            return Err(BackupError::StreamExists(plan.stream));
        }
        if !form.has_consumers && !plan.consumers.is_empty() {
            plan.consumers.clear();
            plan.rewrite_for_consumers();
        }
        Ok(plan)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_what_a_form_gives_up() {
        let config = json!({
            "name": "JOBS", "storage": "memory", "num_replicas": 3, "retention": "interest",
            "max_age": 5, "max_msgs": -1, "sealed": false,
        });
        let original = Form {
            config: config.as_object().unwrap().clone(),
            has_consumers: true,
            has_consumers_in_memory: false,
        };
        assert_eq!(original.differences(&original), [""; 0]);
        let simplest = original.with(FORMS[4]);
        assert_eq!(
            original.differences(&simplest),
            [
                r#"its storage is "file", not "memory""#,
                "its num_replicas is 1, not 3",
                r#"its retention is "limits", not "interest""#,
                "it has the default max_age",
                "it has no consumers",
            ]
        );
    }
}

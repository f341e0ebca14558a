//! Restores a stream.

use serde_json::Map;

use super::prelude::*;
use crate::environment::{NamedBackup, ProgressChecker, restore_options};
use lifeboat_engine::internal::backup::restore_stream;
use lifeboat_spec::internal::{
    Config, ExistingStream, MAX_REPLICAS, Place, config_fields, fields_of,
};

/// Restore a stream from a backup
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// Backup to restore
    backup: At<String>,
    /// Number of replicas [default: as in the backup]
    #[schemars(range(min = 1, max = lifeboat_spec::internal::MAX_REPLICAS))]
    replicas: Option<At<u64>>,
    /// Fields of the stream configuration to change
    #[serde(default)]
    config: Config,
    /// What to do if the stream exists
    #[serde(default)]
    if_exists: ExistingStream,
    /// The restore has to report its progress
    #[serde(default)]
    reports_progress: bool,
    /// The restore has to fail
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for Restore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "restore backup `{}`", self.backup)?;
        write_changes(f, self.replicas.as_ref(), &self.config)?;
        self.if_exists.fmt(f)
    }
}

impl Action for Restore {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        if self.fails {
            scope.restore(&self.backup)?;
            return config_fields(&self.config, Place::Restore).map(drop);
        }
        check_changes(scope, &self.backup, self.replicas.as_ref(), &self.config)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let NamedBackup { stream, path } = context.backups.get(&self.backup)?;
        let replicas = self.replicas.as_deref().copied();
        if !self.fails {
            let fields = changed_fields(replicas, &self.config);
            context.record_restore_start(&stream, &self.backup, fields);
        }
        let options = restore_options(replicas, fields_of(&self.config), self.if_exists);
        let connection = context.connection_to(&stream).await?;
        let never = std::future::pending();
        let progress = ProgressChecker::default();
        let restored = restore_stream(&connection, &path, &options, &progress, never).await;
        context.record_notes(&progress);
        context.record_restore(&self.backup, &restored?);
        context.check_progress(self.reports_progress, &progress)
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let backup = plan.back_up()?;
        Some(json!({ "backup": backup, "if_exists": "replace" }))
    }
}

/// Checks that a backup exists, and that it can be restored with these changes.
pub(super) fn check_changes(
    scope: &mut Scope,
    backup: &At<String>,
    replicas: Option<&At<u64>>,
    config: &Config,
) -> Result<()> {
    let stream = scope.restore(backup)?;
    if let Some(replicas) = replicas {
        replicas.in_range(1..=MAX_REPLICAS, "replicas")?;
    }
    scope.restore_replicas(&stream, backup, replicas.map(|replicas| **replicas));
    scope.change_config(&stream, config, Place::Restore)
}

/// The fields of the configuration that a restore sets.
pub(super) fn changed_fields(replicas: Option<u64>, config: &Config) -> Map<String, Value> {
    let mut fields = fields_of(config);
    fields.extend(replicas.map(|count| (String::from("num_replicas"), Value::from(count))));
    fields
}

pub(super) fn write_changes(
    f: &mut fmt::Formatter<'_>,
    replicas: Option<&At<u64>>,
    config: &Config,
) -> fmt::Result {
    if let Some(replicas) = replicas {
        write!(f, " with {replicas} replicas")?;
    }
    if config.is_empty() {
        return Ok(());
    }
    let fields: Vec<_> = config.keys().map(|key| key.as_str()).collect();
    write!(f, ", changing {}", fields.join(", "))
}

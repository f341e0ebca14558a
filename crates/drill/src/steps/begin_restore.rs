//! Starts a restore in the background.

use super::begin_backup::SLOW_CHUNK;
use super::prelude::*;
use super::restore::{changed_fields, check_changes, write_changes};
use crate::environment::{NamedBackup, Transfer, TransferResult, restore_options};
use lifeboat_client::internal::RestoreTuning;
use lifeboat_engine::internal::backup::restore_stream;
use lifeboat_spec::internal::{Config, ExistingStream, fields_of};

/// Start a restore that runs while later steps run
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BeginRestore {
    /// Backup to restore
    backup: At<String>,
    /// Number of replicas [default: as in the backup]
    #[schemars(range(min = 1, max = lifeboat_spec::internal::MAX_REPLICAS))]
    replicas: Option<At<u64>>,
    /// Fields of the stream configuration to change
    #[serde(default)]
    config: Config,
    /// Transfer small chunks, one at a time
    #[serde(default)]
    slow: bool,
}

impl fmt::Display for BeginRestore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start to restore backup `{}`", self.backup)?;
        write_changes(f, self.replicas.as_ref(), &self.config)
    }
}

impl Action for BeginRestore {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.start_transfer(&self.backup)?;
        check_changes(scope, &self.backup, self.replicas.as_ref(), &self.config)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let NamedBackup { stream, path } = context.backups.get(&self.backup)?;
        let connection = context.connection_to(&stream).await?;
        let replicas = self.replicas.as_deref().copied();
        let mut options = restore_options(replicas, fields_of(&self.config), ExistingStream::Fail);
        if self.slow {
            options.tuning = Some(RestoreTuning {
                chunk_bytes: SLOW_CHUNK,
                in_flight: 1,
            });
        }
        let fields = changed_fields(replicas, &self.config);
        context.record_restore_start(&stream, &self.backup, fields);
        let transfer = Transfer::start("sending", |progress| async move {
            let never = std::future::pending();
            let summary = restore_stream(&connection, &path, &options, &progress, never);
            Ok(TransferResult::Restored(Box::new(summary.await?)))
        });
        context.backups.add_transfer(&self.backup, transfer.await?);
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let backup = plan.back_up()?;
        let stream = ClusterPlan::STREAM;
        let deleted = plan.add("delete_stream", json!({ "stream": stream }));
        plan.need_each_other(deleted);
        plan.begin_transfer(&backup, "end_restore");
        Some(json!({ "backup": backup, "slow": true }))
    }
}

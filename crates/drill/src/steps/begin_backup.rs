//! Starts a backup in the background.

use std::sync::Arc;

use super::prelude::*;
use crate::environment::{Transfer, TransferResult};
use lifeboat_client::internal::SnapshotOptions;
use lifeboat_engine::internal::backup::{BackupOptions, back_up_stream};

/// The chunk size of slow transfers. Together with latency it decides how long they take.
pub(super) const SLOW_CHUNK: usize = 16 << 10;

/// Start a backup that runs while later steps run
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BeginBackup {
    /// Stream to back up
    stream: At<String>,
    /// Name of the backup
    #[serde(rename = "as")]
    name: At<String>,
    /// Transfer small chunks, one at a time
    #[serde(default)]
    slow: bool,
}

impl fmt::Display for BeginBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start to back up {}", self.stream)
    }
}

impl Action for BeginBackup {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.add_backup(&self.name, Some(&self.stream))?;
        scope.start_transfer(&self.name)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let connection = context.connection_to(&self.stream).await?;
        let mut options = BackupOptions::default();
        if self.slow {
            options.snapshot = SnapshotOptions {
                chunk_bytes: Some(SLOW_CHUNK),
                window_bytes: Some(SLOW_CHUNK),
                ..options.snapshot
            };
        }
        let (target, stream) = (context.artifacts.backup(&self.name), (*self.stream).clone());
        context.intent.lock().save(&self.name);
        let transfer = Transfer::start("receiving", |progress| async move {
            let progress = Arc::new(progress);
            let summary = back_up_stream(&connection, &stream, &target, options, progress);
            Ok(TransferResult::BackedUp(Box::new(summary.await?)))
        });
        context.backups.add_transfer(&self.name, transfer.await?);
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let backup = plan.name_backup()?;
        plan.begin_transfer(&backup, "end_backup");
        let stream = ClusterPlan::STREAM;
        Some(json!({ "stream": stream, "as": backup, "slow": true }))
    }
}

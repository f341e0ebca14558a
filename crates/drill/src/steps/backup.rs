//! Backs up a stream.

use std::sync::Arc;

use super::prelude::*;
use crate::environment::ProgressChecker;
use lifeboat_engine::internal::backup::{BackupOptions, back_up_stream};

/// Back up a stream
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    /// Stream to back up
    stream: At<String>,
    /// Name of the backup
    #[serde(rename = "as")]
    name: At<String>,
    /// Consumers that can't be saved, because they have no leader
    #[serde(default)]
    missing: Vec<At<String>>,
    /// The backup has to report its progress
    #[serde(default)]
    reports_progress: bool,
    /// The backup has to fail
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "back up {}", self.stream)
    }
}

impl Action for Backup {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.add_backup(&self.name, Some(&self.stream))?;
        scope.consumers(&self.stream, &self.missing)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let target = context.artifacts.backup(&self.name);
        let connection = context.connection_to(&self.stream).await?;
        let options = BackupOptions::default();
        let progress = Arc::new(ProgressChecker::default());
        let reports = Arc::clone(&progress);
        let backed_up = back_up_stream(&connection, &self.stream, &target, options, reports).await;
        context.record_notes(&progress);
        let summary = backed_up?;
        if self.fails {
            return Ok(());
        }
        let missing = self.missing.iter().map(|consumer| consumer.as_str());
        context
            .record_backup(&self.name, &missing.collect(), &summary)
            .await?;
        context.check_progress(self.reports_progress, &progress)
    }

    fn must_fail(&self) -> bool {
        self.fails
    }
}
